//! Wraps the instructions whose time depends on the size of their operands with calls to [`meters`](crate::meters).
//!
//! The original instructions stay, with their registers and lines, so results and error messages do not change. The
//! inserted ones count towards the instruction limit: only old log entries have them, so they never change.

use super::{Chunk, FIRST_CONSTANT, Instruction, JUMP_BIAS, Prototype, STRING, op};

/// The global that is called with the result of `..`. No identifier can spell these names.
pub(crate) const CONCAT: &str = "(concat)";
/// The global that is called with the operands of `<`, `<=`, `>` and `>=`, unless it is `false`.
pub(crate) const COMPARE: &str = "(compare)";
/// The global that is called with `...` before all of it is passed on.
pub(crate) const VARARG: &str = "(vararg)";
/// The three names as NUL-terminated Lua constants.
const NAMES: [&[u8]; 3] = [b"(concat)\0", b"(compare)\0", b"(vararg)\0"];

/// Registers that a call to a meter takes, above those of the function.
const EXTRA_REGISTERS: u8 = 3;
/// Lua's limits for one function.
const MAX_REGISTERS: u8 = 250;
const MAX_BX: u32 = (1 << 18) - 1;

impl Chunk<'_> {
    /// Instruments every function that has room for it within Lua's limits on registers, constants and jumps.
    pub(crate) fn instrument(&mut self) {
        let mut functions = vec![&mut self.main];
        while let Some(function) = functions.pop() {
            if let Some(rewritten) = Rewritten::of(function) {
                rewritten.replace(function);
            }
            functions.extend(&mut function.children);
        }
    }
}

/// The new code of a function.
#[derive(Default)]
struct Rewritten {
    code: Vec<Instruction>,
    lines: Vec<u32>,
    /// The new position of each old one, and of the end.
    moved: Vec<u32>,
}

impl Rewritten {
    /// `None` if the function needs no meter or has no room for one.
    fn of(function: &Prototype<'_>) -> Option<Self> {
        let first_name = u32::try_from(function.constants.len()).ok()?;
        if function.registers > MAX_REGISTERS - EXTRA_REGISTERS || first_name + NAMES.len() as u32 > MAX_BX {
            return None;
        }
        let (mut new, mut jumps) = (Self::default(), Vec::new());
        for (instruction, operands) in function.instructions() {
            let old = new.moved.len();
            if matches!(instruction.op(), op::JMP | op::FORLOOP | op::FORPREP) {
                jumps.push((
                    new.code.len(),
                    (old + 1 + instruction.bx() as usize).checked_sub(JUMP_BIAS as usize)?,
                ));
            }
            new.moved.extend((new.code.len() as u32..).take(1 + operands.len()));
            new.push(instruction, function.registers.into(), first_name);
            new.code.extend(operands);
            new.lines.resize(new.code.len(), *function.lines.get(old)?);
        }
        new.moved.push(new.code.len() as u32);
        for (from, old_target) in jumps {
            let distance = (new.moved.get(old_target)? + JUMP_BIAS).checked_sub(from as u32 + 1);
            let jump = &mut new.code[from];
            *jump = Instruction::abx(jump.op(), jump.a(), distance.filter(|distance| *distance <= MAX_BX)?);
        }
        (new.code.len() > function.code.len()).then_some(new)
    }

    /// Adds an instruction and its call to a meter, if it needs one. Registers from `free` on are unused.
    fn push(&mut self, instruction: Instruction, free: u32, first_name: u32) {
        let [concat, compare, vararg] =
            [0, 1, 2].map(|at| Instruction::abx(op::GETGLOBAL, free, first_name + at));
        let argument = |at: u32, register| Instruction::abc(op::MOVE, free + at, register, 0);
        let call = |count: Option<u32>| Instruction::abc(op::CALL, free, count.map_or(0, |n| n + 1), 1);
        match instruction.op() {
            op::CONCAT => {
                self.code.extend([instruction, concat, argument(1, instruction.a()), call(Some(1))])
            }
            // A comparison with a constant reads no more than the constant.
            op::LT | op::LE if instruction.b().max(instruction.c()) < FIRST_CONSTANT => self.code.extend([
                compare,
                Instruction::abc(op::TEST, free, 0, 0),
                Instruction::abx(op::JMP, 0, JUMP_BIAS + 3),
                argument(1, instruction.b()),
                argument(2, instruction.c()),
                call(Some(2)),
                instruction,
            ]),
            op::VARARG if instruction.b() == 0 => {
                self.code.extend([
                    vararg,
                    Instruction::abc(op::VARARG, free + 1, 0, 0),
                    call(None),
                    instruction,
                ]);
            }
            _ => self.code.push(instruction),
        }
    }

    fn replace(self, function: &mut Prototype<'_>) {
        for position in function.locals.iter_mut().flat_map(|(_, scope)| scope) {
            *position = self.moved.get(*position as usize).copied().unwrap_or(self.code.len() as u32);
        }
        function.constants.extend(NAMES.map(|name| (STRING, name)));
        function.registers += EXTRA_REGISTERS;
        (function.code, function.lines) = (self.code, self.lines);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_instrumented_only_within_the_register_and_constant_limits() {
        let lua = mlua::Lua::new();
        let dump = lua.load("local a = 'a' return a .. a").into_function().unwrap().dump(false);
        lua.globals().set(CONCAT, lua.load("metered = true").into_function().unwrap()).unwrap();
        let is_metered = |registers: u8, constants: usize| {
            let mut chunk = Chunk::read(&dump).unwrap();
            chunk.main.registers = registers;
            chunk.main.constants.resize(constants, (0, b""));
            lua.globals().set("metered", false).unwrap();
            assert_eq!(crate::meters::instrumented(&lua, chunk).unwrap().call::<String>(()).unwrap(), "aa");
            lua.globals().get::<bool>("metered").unwrap()
        };
        for (step, fits) in [(0, true), (1, true), (2, false)] {
            assert_eq!(is_metered(MAX_REGISTERS - EXTRA_REGISTERS - 1 + step, 1), fits);
            assert_eq!(is_metered(9, MAX_BX as usize - NAMES.len() - 1 + usize::from(step)), fits);
        }
    }
}
