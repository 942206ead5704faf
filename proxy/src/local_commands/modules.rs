//! The built-in types that are modules in Redis. Tools detect them by these names.

use adapter::Reply;
use adapter::command::Group;

/// The name, the version whose replies are followed, and the commands of each.
pub(super) const MODULES: [(&str, i64, Group); 3] =
    [("ReJSON", 20803, Group::Json), ("bf", 20802, Group::Bloom), ("vectorset", 1, Group::VectorSet)];

/// `MODULE LIST`
pub(super) fn list() -> Reply {
    let entry = |(name, version, _): (&str, i64, Group)| {
        let fields = [
            ("name", Reply::bulk(name.as_bytes())),
            ("ver", Reply::Integer(version)),
            ("path", Reply::bulk(b"")),
            ("args", Reply::Array(Vec::new())),
        ];
        Reply::Map(fields.map(|(field, value)| (Reply::bulk(field.as_bytes()), value)).into())
    };
    Reply::Array(MODULES.map(entry).into())
}
