//! Kiwi's request size limit. Kiwi reparses an incomplete request from the start after every socket read, and resets
//! the connection once it has parsed a million arguments in total.

use bytes::Bytes;

/// The average bytes per socket read. The maximum is 4096.
const READ: usize = 4000;
/// The maximum number of parsed arguments, summed over all reads.
const PARSED: usize = 1_000_000;
/// The maximum number of arguments in a request.
const ARGS: usize = 65_536;

/// Whether Kiwi would reset the connection on this request.
pub(crate) fn is_too_long(args: &[Bytes]) -> bool {
    let reads = args.iter().map(encoded).sum::<usize>().div_ceil(READ);
    let (mut end, mut parsed) = (0, 0);
    for arg in args {
        end += encoded(arg);
        parsed += 1 + reads - end.div_ceil(READ);
    }
    args.len() > ARGS || parsed > PARSED
}

/// The length of an argument on the wire.
fn encoded(arg: &Bytes) -> usize {
    let digits = arg.len().checked_ilog10().unwrap_or(0) as usize + 1;
    digits + arg.len() + b"$\r\n\r\n".len()
}
