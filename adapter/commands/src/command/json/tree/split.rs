//! Turning compact text into items and nodes, in one pass. The text is the output of the writer, so it is not validated.

use adapter_api::error::Outcome;

use super::{END, MAX_INLINE, Node, REFERENCE};
use crate::command::json::records::{Records, corrupt};

/// The items of an array or object, and the number of values in its text. Creates the nodes that they refer to.
pub(super) fn items(records: &mut Records<'_>, text: &[u8]) -> Outcome<(Vec<u8>, usize)> {
    let mut splitter = Splitter { records, text, at: 0, values: 1, children: Vec::new() };
    splitter.read_children()?;
    Ok((splitter.items_from(0), splitter.values))
}

/// The length of the string at the start of a text, with its quotes.
pub(super) fn string_len(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(found) = text.get(at..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        if text[at + found] == b'"' {
            return at + found + 1;
        }
        at += found + 2;
    }
    text.len()
}

struct Splitter<'s, 'a> {
    records: &'s mut Records<'a>,
    text: &'s [u8],
    at: usize,
    values: usize,
    /// The children so far of all open containers: the text that stays in each item, and the node that follows it.
    children: Vec<(&'s [u8], Option<u64>)>,
}

impl Splitter<'_, '_> {
    fn peek(&self) -> Outcome<u8> {
        self.text.get(self.at).copied().ok_or_else(corrupt)
    }

    /// Reads an array or object, and pushes its children.
    fn read_children(&mut self) -> Outcome<()> {
        let is_object = self.peek()? == b'{';
        self.at += 1;
        while !matches!(self.peek()?, b']' | b'}') {
            let start = self.at;
            if is_object {
                self.at += string_len(&self.text[start..]) + 1;
            }
            let value = self.at;
            let node = self.read_value()?;
            self.children.push((&self.text[start..if node.is_some() { value } else { self.at }], node));
            self.at += usize::from(self.peek()? == b',');
        }
        self.at += 1;
        Ok(())
    }

    /// Reads a value, and returns its id if it has become a node.
    fn read_value(&mut self) -> Outcome<Option<u64>> {
        let (start, first_child, mut node) = (self.at, self.children.len(), None);
        self.values += 1;
        match self.peek()? {
            open @ (b'[' | b'{') => {
                self.read_children()?;
                if self.at - start > MAX_INLINE {
                    let items = self.items_from(first_child);
                    node = Some(Node::create(self.records, open == b'{', &items)?);
                }
                self.children.truncate(first_child);
            }
            b'"' => self.at += string_len(&self.text[start..]),
            _ => {
                self.at +=
                    self.text[start..].iter().take_while(|byte| !matches!(byte, b',' | b']' | b'}')).count()
            }
        }
        Ok(node)
    }

    fn items_from(&self, first_child: usize) -> Vec<u8> {
        let mut items = Vec::new();
        for (text, node) in &self.children[first_child..] {
            items.extend_from_slice(text);
            if let Some(id) = node {
                items.push(REFERENCE);
                items.extend_from_slice(itoa::Buffer::new().format(*id).as_bytes());
            }
            items.push(END);
        }
        items
    }
}
