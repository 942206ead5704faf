//! LOLWUT: a picture, and the version.

use adapter::Reply;

use crate::local_commands::handshake::REDIS_VERSION;

const RAFT: &str = r"
            |\
            | \
            |  \
      ______|___\______
      \_o_____o_____o_/
  ~~~~~~~~~~~~~~~~~~~~~~~~~

";

/// `LOLWUT [VERSION version [arg ...]]`: there is one picture.
pub(super) fn lolwut(_args: &[&[u8]]) -> Reply {
    Reply::Verbatim(format!("{RAFT}Redis ver. {REDIS_VERSION}\n").into())
}
