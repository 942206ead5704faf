//! RDB files around each size limit of the reader.

use adapter_commands::command::generic::rdb::crc64;
use adapter_commands::command::generic::rdb::long_string::COMPRESSED_STEP;
use adapter_commands::command::generic::rdb::writer::{put_length, put_string};

use super::input::{CHECKSUM_STEP, FIRST_ALLOCATION};
use super::output::COMMAND_ARGS;
use super::*;

fn file(records: &[u8]) -> Vec<u8> {
    let body = [b"REDIS0011", records, &[END]].concat();
    [&body[..], &crc64::checksum(&body).to_le_bytes()].concat()
}

/// The arguments after the key, for each command that recreates a value.
fn arguments(kind: u8, value: &[u8]) -> Vec<Vec<Bytes>> {
    let file = file(&[&[kind, 1, b'k'], value].concat());
    Commands::new(&file[..]).map(|command| command.unwrap().1.split_off(2)).collect()
}

/// Encodes a string as LZF literals.
fn compressed(text: &[u8]) -> Vec<u8> {
    let literals: Vec<u8> = text.chunks(32).flat_map(|run| [&[run.len() as u8 - 1], run].concat()).collect();
    let mut value = vec![0xc3];
    put_length(&mut value, literals.len() as u64);
    put_length(&mut value, text.len() as u64);
    value.extend_from_slice(&literals);
    value
}

#[test]
fn strings_around_each_read_size_are_read_exactly() {
    // The header, type, key and length precede the string.
    let first_checksum = CHECKSUM_STEP - 14;
    // 32 bytes take 33 as LZF literals, so this string ends exactly at a read of compressed input.
    let whole_steps = COMPRESSED_STEP as usize * 32 * 9;
    assert!(whole_steps > COMMAND_BYTES);
    for limit in [first_checksum, FIRST_ALLOCATION, COMMAND_BYTES, whole_steps] {
        for len in limit - 1..=limit + 1 {
            let (text, mut plain): (Vec<u8>, _) = ((0..len).map(|n| (n % 251) as u8).collect(), Vec::new());
            put_string(&mut plain, &text);
            let chunks = arguments(types::STRING, &plain).concat();
            assert!(chunks.iter().eq(text.chunks(COMMAND_BYTES)), "{len}");
            assert!(arguments(types::STRING, &compressed(&text)).concat().concat() == text, "{len}");
        }
    }
}

#[test]
fn a_collection_is_split_at_the_limits_of_a_command() {
    let check = |elements: Vec<Vec<u8>>, is_split: bool| {
        let mut value = Vec::new();
        put_length(&mut value, elements.len() as u64);
        elements.iter().for_each(|element| put_string(&mut value, element));
        let commands = arguments(types::LIST, &value);
        assert_eq!(commands.len(), 1 + usize::from(is_split));
        assert!(commands.concat() == elements);
    };
    for args in COMMAND_ARGS - 1..=COMMAND_ARGS + 1 {
        check((2..args).map(|n| n.to_string().into_bytes()).collect(), args > COMMAND_ARGS);
    }
    for len in COMMAND_BYTES - 1..=COMMAND_BYTES + 1 {
        check(vec![vec![b'a'; len], vec![b'b']], len >= COMMAND_BYTES);
    }
}

#[test]
fn aux_fields_and_warnings_are_kept_up_to_the_limit() {
    let kept = |records: &[u8]| {
        let file = file(records);
        let mut commands = Commands::new(&file[..]);
        assert!(commands.next().is_none());
        [commands.aux.len(), commands.ignored().len()]
    };
    for n in MAX_KEPT - 1..=MAX_KEPT + 1 {
        let mut large = vec![AUX, 1, b'a'];
        put_string(&mut large, &vec![b'v'; n - 1]);
        assert_eq!(kept(&large), [usize::from(n <= MAX_KEPT), 0]);
        let mut records = Vec::new();
        for number in 0..n as u64 {
            records.push(AUX);
            put_string(&mut records, number.to_string().as_bytes());
            records.extend([0, MODULE_AUX]);
            put_length(&mut records, number << 10);
            put_length(&mut records, module::END);
        }
        // One further warning says that there are more.
        assert_eq!(kept(&records), [n.min(MAX_KEPT), n]);
    }
}

#[test]
fn databases_and_strings_above_their_limits_are_unsupported() {
    for (limit, start) in [(u64::from(MAX_DATABASES) - 1, &[SELECT][..]), (MAX_STRING, &[types::STRING, 0])] {
        for n in limit - 1..=limit + 1 {
            let mut records = start.to_vec();
            put_length(&mut records, n);
            let error = Commands::new(&file(&records)[..]).find_map(Result::err);
            assert_eq!(matches!(error, Some(Error::Unsupported(_))), n > limit, "{n}: {error:?}");
        }
    }
}

#[test]
fn a_quoted_key_is_truncated_above_the_limit() {
    for len in SHOWN_KEY - 1..=SHOWN_KEY + 1 {
        let text = shown(&vec![b'k'; len]);
        assert_eq!((text.matches('k').count(), text.ends_with("...")), (len.min(SHOWN_KEY), len > SHOWN_KEY));
    }
}

#[test]
fn the_types_of_dragonfly_are_loaded_or_skipped() {
    let records: &[&[u8]] = &[
        b"\xdc\x03\0\0\0\x07\0\0\0\x1e\x01j\x07{\"a\":1}",
        b"\x1f\x01h\x02\x01f\x01v\xc0\xff\x01g\x01w\xc0\x05",
        b"\x20\x01s\x03\x01a\xc0\xff\x01b\xc0\x05\x01c\x0a4000000000",
        b"\x21\x011\x00doubles-doubles-\0\x01\x09\x01\x07\x02ab",
        b"\x22\x012\x00doubles-doubles-\0\x01\x09\x01\x07\x03\x02ab\x01c",
        b"\x23\x013\x02\x01\x09counter1counter2",
        b"\x24\x014\0\x01\x01\x01a-double\x01\x01x\x05\x04abcd",
        b"\x25\x015\x02\x14\x01\x01\0\0\x01\x02\x02ab",
        b"\xdc\x01\0\0\0\0\x01k\x01v",
    ];
    let saved = [b"REDIS0009", &records.concat()[..], &[END], &[0; 8]].concat();
    let mut commands = Commands::new(&saved[..]).skipping_unsupported();
    let lines: Vec<_> =
        commands.by_ref().map(|command| String::from_utf8(command.unwrap().1.join(&b' ')).unwrap()).collect();
    assert_eq!(
        lines,
        [
            r#"JSON.SET j $ {"a":1}"#,
            "HSET h f v g w",
            "HPEXPIREAT h 1675209605000 FIELDS 1 g",
            "SADD s a",
            "DEL s",
            "SET k v"
        ]
    );
    assert!(
        commands.take_skipped().iter().map(|skipped| &skipped.key).eq(["s", "1", "2", "3", "4", "5"].iter())
    );
    assert_eq!(commands.ignored().len(), 1);
    let error = |file: &[u8]| Commands::new(file).find_map(Result::err).unwrap().to_string();
    assert!(
        error(&saved).contains("key \"s\" of database 0 is a set or sorted set with members that expire")
    );
    assert!(error(&file(records[1])).contains("unknown type or opcode 31"));
    assert!(
        (0..saved.len()).all(|len| Commands::new(&saved[..len]).skipping_unsupported().any(|it| it.is_err()))
    );
}
