//! Compiled Lua 5.1 functions, in the format of `lua_dump`.
//!
//! Only output of this process's own compiler is read here: scripts cannot load bytecode.

mod instrument;
mod stateless;

pub(crate) use instrument::{COMPARE, CONCAT, VARARG};

/// Bytes before the main function.
const HEADER: usize = 12;
/// An operand from this value on names a constant instead of a register.
const FIRST_CONSTANT: u32 = 256;
/// A jump's distance is stored with this added.
const JUMP_BIAS: u32 = (1 << 17) - 1;

/// Type tags of constants.
const BOOLEAN: u8 = 1;
const NUMBER: u8 = 3;
const STRING: u8 = 4;

/// The opcodes that are inspected or inserted.
mod op {
    pub(super) const MOVE: u32 = 0;
    pub(super) const LOADK: u32 = 1;
    pub(super) const LOADBOOL: u32 = 2;
    pub(super) const LOADNIL: u32 = 3;
    pub(super) const GETUPVAL: u32 = 4;
    pub(super) const GETGLOBAL: u32 = 5;
    pub(super) const GETTABLE: u32 = 6;
    pub(super) const SETUPVAL: u32 = 8;
    pub(super) const SETTABLE: u32 = 9;
    pub(super) const NEWTABLE: u32 = 10;
    /// The first and the last of the arithmetic opcodes.
    pub(super) const ADD: u32 = 12;
    pub(super) const UNM: u32 = 18;
    pub(super) const CONCAT: u32 = 21;
    pub(super) const JMP: u32 = 22;
    pub(super) const LT: u32 = 24;
    pub(super) const LE: u32 = 25;
    pub(super) const TEST: u32 = 26;
    pub(super) const CALL: u32 = 28;
    pub(super) const RETURN: u32 = 30;
    pub(super) const FORLOOP: u32 = 31;
    pub(super) const FORPREP: u32 = 32;
    pub(super) const SETLIST: u32 = 34;
    pub(super) const CLOSURE: u32 = 36;
    pub(super) const VARARG: u32 = 37;
}

/// From the lowest bit: the opcode in 6 bits, A in 8, C in 9, B in 9. Bx is B and C together.
#[derive(Clone, Copy)]
struct Instruction(u32);

impl Instruction {
    fn abc(op: u32, a: u32, b: u32, c: u32) -> Self {
        Self::abx(op, a, b << 9 | c)
    }

    fn abx(op: u32, a: u32, bx: u32) -> Self {
        Self(op | a << 6 | bx << 14)
    }

    fn op(self) -> u32 {
        self.0 & 0x3f
    }

    fn a(self) -> u32 {
        self.0 >> 6 & 0xff
    }

    fn b(self) -> u32 {
        self.0 >> 23
    }

    fn c(self) -> u32 {
        self.0 >> 14 & 0x1ff
    }

    fn bx(self) -> u32 {
        self.0 >> 14
    }
}

/// A compiled chunk.
pub(crate) struct Chunk<'a> {
    header: &'a [u8],
    main: Prototype<'a>,
}

/// One function. Strings include their terminating zero.
struct Prototype<'a> {
    source: &'a [u8],
    /// The first and last line.
    span: [u32; 2],
    upvalues: u8,
    /// The number of parameters and the vararg flags.
    parameters: [u8; 2],
    registers: u8,
    code: Vec<Instruction>,
    /// The type tag and the value.
    constants: Vec<(u8, &'a [u8])>,
    children: Vec<Prototype<'a>>,
    /// The line of each instruction.
    lines: Vec<u32>,
    /// The name of each local variable, and the range of instructions in which it is in scope.
    locals: Vec<(&'a [u8], [u32; 2])>,
    upvalue_names: Vec<&'a [u8]>,
}

impl<'a> Chunk<'a> {
    /// Reads a dump that has its debug information.
    pub(crate) fn read(dump: &'a [u8]) -> mlua::Result<Self> {
        let mut reader = Reader(dump);
        let chunk = reader.take(HEADER).and_then(|header| Some(Self { header, main: reader.prototype()? }));
        chunk.ok_or_else(|| mlua::Error::runtime("the compiled script is malformed"))
    }

    /// The dump of the chunk.
    pub(crate) fn write(&self) -> Vec<u8> {
        let mut writer = Writer(self.header.to_vec());
        writer.prototype(&self.main);
        writer.0
    }
}

impl Prototype<'_> {
    /// Each instruction, with the words after it that are its operands and are not executed.
    fn instructions(&self) -> impl Iterator<Item = (Instruction, &[Instruction])> {
        let mut rest = &self.code[..];
        std::iter::from_fn(move || {
            let (&instruction, after) = rest.split_first()?;
            let count = match instruction.op() {
                op::SETLIST => usize::from(instruction.c() == 0),
                op::CLOSURE => self.children.get(instruction.bx() as usize)?.upvalues.into(),
                _ => 0,
            };
            let (operands, after) = after.split_at_checked(count)?;
            rest = after;
            Some((instruction, operands))
        })
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn byte(&mut self) -> Option<u8> {
        self.array().map(u8::from_ne_bytes)
    }

    fn int(&mut self) -> Option<u32> {
        self.array().map(u32::from_ne_bytes)
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = usize::from_ne_bytes(self.array()?);
        self.take(length)
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.int()?).map(|_| item(self)).collect()
    }

    fn constant(&mut self) -> Option<(u8, &'a [u8])> {
        let tag = self.byte()?;
        let value = match tag {
            BOOLEAN => self.take(1),
            NUMBER => self.take(size_of::<f64>()),
            STRING => self.string(),
            _ => self.take(0),
        };
        Some((tag, value?))
    }

    /// The compiler nests functions at most 200 deep.
    fn prototype(&mut self) -> Option<Prototype<'a>> {
        Some(Prototype {
            source: self.string()?,
            span: [self.int()?, self.int()?],
            upvalues: self.byte()?,
            parameters: self.array()?,
            registers: self.byte()?,
            code: self.list(|reader| reader.int().map(Instruction))?,
            constants: self.list(Self::constant)?,
            children: self.list(Self::prototype)?,
            lines: self.list(Self::int)?,
            locals: self.list(|reader| Some((reader.string()?, [reader.int()?, reader.int()?])))?,
            upvalue_names: self.list(Self::string)?,
        })
    }
}

struct Writer(Vec<u8>);

impl Writer {
    fn ints(&mut self, values: &[u32]) {
        self.0.extend(values.iter().flat_map(|value| value.to_ne_bytes()));
    }

    fn string(&mut self, text: &[u8]) {
        self.0.extend(text.len().to_ne_bytes());
        self.0.extend(text);
    }

    fn list<T>(&mut self, items: &[T], mut item: impl FnMut(&mut Self, &T)) {
        self.ints(&[items.len() as u32]);
        items.iter().for_each(|each| item(self, each));
    }

    fn prototype(&mut self, function: &Prototype<'_>) {
        self.string(function.source);
        self.ints(&function.span);
        self.0.extend([
            function.upvalues,
            function.parameters[0],
            function.parameters[1],
            function.registers,
        ]);
        self.list(&function.code, |writer, instruction| writer.ints(&[instruction.0]));
        self.list(&function.constants, |writer, &(tag, value)| {
            writer.0.push(tag);
            if tag == STRING { writer.string(value) } else { writer.0.extend(value) }
        });
        self.list(&function.children, Self::prototype);
        self.list(&function.lines, |writer, line| writer.ints(&[*line]));
        self.list(&function.locals, |writer, (name, scope)| {
            writer.string(name);
            writer.ints(scope);
        });
        self.list(&function.upvalue_names, |writer, name| writer.string(name));
    }
}
