use super::*;

const RIGHT: &[u8] = b"correct horse";

fn passphrase(bytes: &[u8]) -> Passphrase {
    Passphrase::new(bytes.to_vec())
}

fn sealed(content: &[u8], passphrase: &Passphrase) -> Vec<u8> {
    let mut file = Vec::new();
    let mut output = seal(&mut file, Some(passphrase)).unwrap();
    output.write_all(content).unwrap();
    output.finish().unwrap();
    file
}

fn read(input: impl Read + Send + 'static, passphrase: &Passphrase) -> Result<Vec<u8>, String> {
    let mut content = Vec::new();
    let mut reader = open(input, Some(passphrase)).map_err(|error| error.to_string())?;
    reader.read_to_end(&mut content).map_err(|error| error.to_string())?;
    Ok(content)
}

fn opened(file: &[u8], passphrase: &Passphrase) -> Result<Vec<u8>, String> {
    read(Cursor::new(file.to_vec()), passphrase)
}

#[test]
fn a_file_is_decrypted_only_with_its_passphrase() {
    let content: Vec<u8> = (0..200_000_u32).map(|number| number as u8).collect();
    let file = sealed(&content, &passphrase(RIGHT));
    // The crate's own identity, to check the stanza.
    let mut identity = age::scrypt::Identity::new("correct horse".into());
    identity.set_max_work_factor(17);
    assert_eq!(age::decrypt(&identity, &file).unwrap(), content);
    assert_eq!(opened(&file, &passphrase(RIGHT)).unwrap(), content);
    assert_eq!(opened(&file, &passphrase(b"Correct horse")).unwrap_err(), "the passphrase is wrong");
    assert!(matches!(open(Cursor::new(file), None), Err(AgeError::Encrypted)));
    assert!(matches!(open(Cursor::new(content), Some(&passphrase(RIGHT))), Err(AgeError::NotEncrypted)));
}

/// Written by age 1.x with `--passphrase`.
#[test]
fn a_file_of_the_age_tool_is_decrypted() {
    assert_eq!(opened(include_bytes!("hello.age"), &passphrase(RIGHT)).unwrap(), b"hello from age\n");
}

/// Written by `raft-proxy backup` before it used the `age` crate. It has two chunks.
#[test]
fn an_old_backup_is_decrypted_with_a_passphrase_that_is_not_utf8() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"\xef\xbb\xbfcaf\xe9\r\n").unwrap();
    let passphrase = Passphrase::read(file.path()).unwrap();
    assert!(passphrase.has_byte_order_mark());
    let backup = opened(include_bytes!("old-backup.age"), &passphrase).unwrap();
    assert!(backup.len() > CHUNK);
    adapter::snapshot::survey(&backup[..]).unwrap();
}

#[test]
fn files_with_a_shared_key_have_one_header_and_different_payloads() {
    let passphrase = passphrase(RIGHT);
    let key = SharedKey::new(&passphrase).unwrap();
    for length in [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK] {
        let content: Vec<u8> = (0..length).map(|number| (number % 251) as u8).collect();
        let [first, second] = [(); 2].map(|()| key.seal(&content).unwrap());
        assert_eq!(opened(&first, &passphrase).unwrap(), content, "{length} bytes");
        let header = memmem::find(&first, HEADER_END).unwrap();
        assert_eq!(first[..header], second[..header]);
        assert_ne!(first.last_chunk::<16>(), second.last_chunk::<16>());
    }
}

#[test]
fn truncation_corruption_and_reordering_are_detected() {
    const SEALED: usize = CHUNK + 16;
    let passphrase = passphrase(RIGHT);
    let file = sealed(&vec![7; 3 * CHUNK], &passphrase);
    let start = file.len() - 3 * SEALED;
    let fails = |file: &[u8], reason: &str| {
        let error = opened(file, &passphrase).unwrap_err();
        assert!(error.contains(reason), "{error}");
    };
    fails(&file[..start + 2 * SEALED], "truncated after chunk 2");
    fails(&file[..start + SEALED + 9], "at chunk 2");
    fails(&file[..start], "truncated after chunk 0");
    (VERSION.len()..start).for_each(|length| fails(&file[..length], "header"));
    fails(&[&file[..], &file[start..start + SEALED]].concat(), "at chunk 4");
    let mut swapped = file.clone();
    swapped[start..start + 2 * SEALED].rotate_left(SEALED);
    fails(&swapped, "at chunk 1");
    let mut changed = file.clone();
    changed[start + 2 * SEALED + 5] ^= 1;
    fails(&changed, "at chunk 3");
    let mac = memmem::find(&file, HEADER_END).unwrap() + 10;
    let mut header = file;
    header[mac] = if header[mac] == b'A' { b'B' } else { b'A' };
    fails(&header, "header");
}

#[test]
fn a_read_error_is_not_reported_as_corruption() {
    struct Failing;
    impl Read for Failing {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::new(ErrorKind::UnexpectedEof, "the download failed"))
        }
    }
    let passphrase = passphrase(RIGHT);
    let mut file = sealed(&vec![7; 2 * CHUNK], &passphrase);
    file.truncate(CHUNK);
    assert_eq!(read(Cursor::new(file).chain(Failing), &passphrase).unwrap_err(), "the download failed");
}

#[test]
fn costly_endless_and_foreign_headers_are_rejected() {
    let passphrase = passphrase(RIGHT);
    let with_stanza = |stanza: &str| {
        let (body, mac) = ("A".repeat(43), "A".repeat(43));
        let file = format!("age-encryption.org/v1\n-> {stanza}\n{body}\n--- {mac}\n{}", "n".repeat(32));
        opened(file.as_bytes(), &passphrase).unwrap_err()
    };
    let salt = "A".repeat(22);
    assert!(with_stanza(&format!("scrypt {salt} 21")).contains("2^21 rounds"));
    assert!(with_stanza(&format!("scrypt {salt} 0")).contains("header"));
    assert!(with_stanza("X25519 AAAA").contains("encrypted with a key"));
    for start in ["-> ", "-> a\n\n--- "] {
        let endless = Cursor::new([VERSION, start.as_bytes()].concat()).chain(io::repeat(b'a'));
        assert!(read(endless, &passphrase).unwrap_err().contains("header"));
    }
}

#[test]
fn a_passphrase_file_is_rejected_only_above_the_limit() {
    let (file, max) = (tempfile::NamedTempFile::new().unwrap(), passphrase::MAX_BYTES as usize);
    for length in max - 1..=max + 1 {
        std::fs::write(&file, "x".repeat(length)).unwrap();
        assert_eq!(Passphrase::read(file.path()).is_ok(), length <= max);
    }
}

#[test]
fn a_header_is_parsed_only_up_to_the_limit() {
    let max = MAX_HEADER as usize;
    for (length, error) in [(max - 1, "with a key"), (max, "with a key"), (max + 1, "header")] {
        let mut file = [VERSION, b"-> "].concat();
        file.resize(length - HEADER_END.len() - 1, b'a');
        file.extend(format!("\n\n--- {}\n{}", "A".repeat(43), "n".repeat(32)).bytes());
        assert!(opened(&file, &passphrase(RIGHT)).unwrap_err().contains(error), "{length}");
    }
}
