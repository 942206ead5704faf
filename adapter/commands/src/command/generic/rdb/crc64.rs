//! The CRC-64 of RDB files and `DUMP` payloads.

use crc_fast::{CrcAlgorithm, Digest};

/// The checksum of `bytes`.
pub fn checksum(bytes: &[u8]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc64Redis, bytes)
}

/// Continues a checksum.
pub fn update(crc: u64, bytes: &[u8]) -> u64 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc64Redis, crc);
    digest.update(bytes);
    digest.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_are_those_of_redis_and_continue_at_any_byte() {
        assert_eq!(checksum(b""), 0);
        assert_eq!(checksum(b"123456789"), 0xe9c6_d914_c4b8_d9ca);
        let text = b"This is a test of the emergency broadcast system.".repeat(20);
        for (head, tail) in (0..=text.len()).map(|at| text.split_at(at)) {
            assert_eq!(update(checksum(head), tail), checksum(&text));
        }
    }
}
