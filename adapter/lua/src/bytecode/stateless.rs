//! Recognizes libraries whose functions cannot remember anything from one call to the next.
//!
//! Such a library can stay loaded. Any other is run again for each call, because a node that has restarted would
//! lack its state. Loading counts towards the instruction limit, so changing the rule needs a new cluster version.

use super::{Chunk, FIRST_CONSTANT, Instruction, Prototype, STRING, op};

/// What a register of the library's top level holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Held {
    /// Nil, a boolean, a number, a string or a function of the library.
    Immutable,
    Table,
    Redis,
    RegisterFunction,
}

impl Chunk<'_> {
    /// Whether the top level only defines constants and functions and registers functions, and no function assigns to
    /// a top-level variable or refers to one that holds a table.
    pub(crate) fn is_stateless(&self) -> bool {
        let main = &self.main;
        let (mut held, mut captured) = ([Held::Immutable; 512], Vec::new());
        for (instruction, operands) in main.instructions() {
            let [a, b] = [instruction.a(), instruction.b()].map(|register| register as usize);
            let field = instruction.c().checked_sub(FIRST_CONSTANT).and_then(|index| main.string(index));
            match instruction.op() {
                op::MOVE => held[a] = held[b],
                op::LOADK | op::ADD..=op::UNM => held[a] = Held::Immutable,
                op::LOADBOOL if instruction.c() == 0 => held[a] = Held::Immutable,
                op::LOADNIL if a <= b => held[a..=b].fill(Held::Immutable),
                op::NEWTABLE => held[a] = Held::Table,
                op::SETTABLE | op::SETLIST if held[a] == Held::Table => {}
                op::GETGLOBAL if matches!(main.string(instruction.bx()), Some(b"redis" | b"server")) => {
                    held[a] = Held::Redis;
                }
                op::GETTABLE if held[b] == Held::Redis && field == Some(b"register_function") => {
                    held[a] = Held::RegisterFunction;
                }
                op::CALL if held[a] == Held::RegisterFunction && instruction.c() == 1 => {}
                op::CLOSURE if !main.child_assigns(instruction, &vec![true; operands.len()]) => {
                    held[a] = Held::Immutable;
                    captured.extend(operands.iter().map(|operand| operand.b() as usize));
                }
                // No function has run yet, so they all see the final values.
                op::RETURN => return captured.iter().all(|register| held[*register] == Held::Immutable),
                _ => return false,
            }
        }
        false
    }
}

impl Prototype<'_> {
    fn string(&self, index: u32) -> Option<&[u8]> {
        let (_, value) = self.constants.get(index as usize).filter(|(tag, _)| *tag == STRING)?;
        value.strip_suffix(b"\0")
    }

    /// Whether the function that `closure` creates, or one inside it, assigns to an upvalue marked in `top_level`.
    fn child_assigns(&self, closure: Instruction, top_level: &[bool]) -> bool {
        let Some(child) = self.children.get(closure.bx() as usize) else { return true };
        let is_top_level = |access: &Instruction| top_level.get(access.b() as usize) != Some(&false);
        child.instructions().any(|(instruction, operands)| match instruction.op() {
            op::SETUPVAL => is_top_level(&instruction),
            op::CLOSURE => {
                let inherits = |operand: &Instruction| operand.op() == op::GETUPVAL && is_top_level(operand);
                child.child_assigns(instruction, &operands.iter().map(inherits).collect::<Vec<_>>())
            }
            _ => false,
        })
    }
}
