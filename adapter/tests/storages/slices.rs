//! The slices in which replicas are compared.

use adapter::Keyspace;
use adapter::keyspace::KeyspaceMut;
use adapter::memory::MemoryKeyspace;
use adapter::snapshot::{
    MAX_NAME_BYTES, MAX_SLICE_KEYS, MAX_SLICE_WEIGHT, Slice, SliceStart, digest_keyspace,
};

/// The number of keys in each slice, after checking that the slices add up to the whole content.
fn lengths(keys: usize, value_bytes: u64) -> Vec<usize> {
    let mut keyspace = MemoryKeyspace::new(0);
    for key in 0..keys {
        keyspace.select([0, 3, u8::MAX][key % 3]);
        keyspace.string_put(&key.to_le_bytes(), &vec![1; value_bytes as usize], None).unwrap();
    }
    let read = |from| Slice::of(&keyspace, from).unwrap();
    let slices: Vec<_> =
        std::iter::successors(Some(read(SliceStart::default())), |last| last.next.map(read)).collect();
    let sum = slices.iter().map(Slice::digest).fold(0, u64::wrapping_add);
    assert_eq!(sum, digest_keyspace(&keyspace).unwrap().0 as u64);
    slices.iter().map(|slice| slice.keys.len()).collect()
}

#[test]
fn slices_cover_every_key_once_on_both_sides_of_their_limits() {
    assert_eq!(lengths(0, 0), [0]);
    assert_eq!(lengths(MAX_SLICE_KEYS - 1, 1), [MAX_SLICE_KEYS - 1]);
    assert_eq!(lengths(MAX_SLICE_KEYS, 1), [MAX_SLICE_KEYS]);
    assert_eq!(lengths(MAX_SLICE_KEYS + 1, 1), [MAX_SLICE_KEYS, 1]);
    assert_eq!(lengths(2, MAX_SLICE_WEIGHT - 1), [2]);
    assert_eq!(lengths(2, MAX_SLICE_WEIGHT), [1, 1]);
    assert_eq!(lengths(2, MAX_SLICE_WEIGHT + 1), [1, 1]);
}

#[test]
fn names_are_truncated_beyond_the_limit() {
    for len in MAX_NAME_BYTES - 1..=MAX_NAME_BYTES + 1 {
        let mut keyspace = MemoryKeyspace::new(0);
        keyspace.string_put(&vec![1; len], b"", None).unwrap();
        assert_eq!(
            Slice::of(&keyspace, SliceStart::default()).unwrap().keys[0].name,
            vec![1; len.min(MAX_NAME_BYTES)]
        );
    }
}
