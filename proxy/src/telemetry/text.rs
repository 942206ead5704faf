//! Bytes as unambiguous text.

use icu_properties::props::{
    BinaryProperty, DefaultIgnorableCodePoint, EnumeratedProperty, GeneralCategory, GeneralCategoryGroup,
};

/// Escapes backslashes, invalid UTF-8, and control and invisible characters, as `redis-cli` reads them in double quotes.
pub(crate) fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if is_visible(character) && character != '\\' {
                text.push(character);
            } else {
                text.extend(character.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii().map(char::from));
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

fn is_visible(character: char) -> bool {
    let blank = GeneralCategoryGroup::Other.union(GeneralCategoryGroup::Separator);
    character == ' '
        || !(blank.contains(GeneralCategory::for_char(character))
            || DefaultIgnorableCodePoint::for_char(character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_kept_and_everything_invisible_is_escaped() {
        for kept in ["", "<b>\"a\"</b> O'Neil ''", "grüße 键 नमस्ते"] {
            assert_eq!(printable(kept.as_bytes()), kept);
        }
        assert_eq!(printable(b"a\r\n\0\xff\\xff"), r"a\r\n\x00\xff\\xff");
        assert_eq!(printable("a\u{202e}b\u{200b}".as_bytes()), r"a\xe2\x80\xaeb\xe2\x80\x8b");
        assert_eq!(printable("\u{a0}\u{3164}".as_bytes()), r"\xc2\xa0\xe3\x85\xa4");
    }

    #[test]
    fn quoted_text_parses_to_the_same_bytes() {
        for bytes in (0..=u16::MAX).map(u16::to_be_bytes) {
            let mut line = format!("\"{}\"", printable(&bytes).replace('"', "\\\"")).into_bytes();
            let mut words = Vec::new();
            assert_eq!(crate::resp::inline::split(&mut line, 0, &mut words), Ok(()));
            assert_eq!((words, &line[..2]), (vec![(0, 2)], &bytes[..]));
        }
    }
}
