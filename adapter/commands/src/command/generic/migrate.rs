//! Key extraction for MIGRATE. The proxy executes the command.

use crate::command::arg::is;

/// The keys of `MIGRATE host port key|"" database timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password]
/// [KEYS key …]`.
pub(in crate::command) fn keys(args: &[&[u8]]) -> Vec<usize> {
    let mut index = 6;
    while let Some(word) = args.get(index) {
        index += match word {
            word if is(word, "keys") => {
                // A key argument together with `KEYS` is an error.
                return if args[3].is_empty() { (index + 1..args.len()).collect() } else { Vec::new() };
            }
            word if is(word, "auth") => 2,
            word if is(word, "auth2") => 3,
            _ => 1,
        };
    }
    if args.len() > 3 { vec![3] } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::keys;

    #[test]
    fn keys_are_found_as_redis_finds_them() {
        for (call, expected) in [
            ("migrate h 1 k 0 9", &[3][..]),
            ("migrate h 1 k 0 9 copy replace auth keys", &[3]),
            ("migrate h 1  0 9 auth2 keys keys keys a b", &[10, 11]),
            ("migrate h 1  0 9 keys", &[]),
            ("migrate h 1 k 0 9 keys a", &[]),
            ("migrate h 1", &[]),
        ] {
            let args: Vec<_> = call.split(' ').map(str::as_bytes).collect();
            assert_eq!(keys(&args), expected, "{call}");
        }
    }
}
