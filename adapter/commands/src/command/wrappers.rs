//! Finds the keys of commands that wrap another command.

use super::{acl, once, resolve, revision, scripting, server};

/// The indices of the keys in a wrapper's call. The call need not be valid, so it may be nested to any depth.
pub(super) fn keys(args: &[&[u8]]) -> Vec<usize> {
    let (mut keys, mut at) = (Vec::new(), 0);
    while let Some(call) = args.get(at..)
        && let Ok(spec) = resolve(call)
    {
        at += match spec.name {
            revision::IF => {
                let (conditions, inner) = revision::split_if(call, 0);
                keys.extend((at + 1..).step_by(2).take(conditions.len()));
                inner
            }
            once::ONCE | acl::AS => 3,
            scripting::SCRIPT => 2,
            server::READ => server::call_of_read(call).map_or(call.len(), |(inner, _)| inner),
            _ => {
                keys.extend(spec.key_indices(call).into_iter().map(|index| at + index));
                break;
            }
        };
    }
    keys
}
