//! Encodes commands as RESP arrays.

/// Encoded commands.
#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    pub(crate) bytes: Vec<u8>,
    pub(crate) count: usize,
}

impl Pipeline {
    pub(crate) fn of(args: &[&[u8]]) -> Self {
        Self::of_all(&[args])
    }

    pub(crate) fn of_all<A: AsRef<[u8]>>(commands: &[impl AsRef<[A]>]) -> Self {
        let mut pipeline = Self::default();
        commands.iter().for_each(|args| pipeline.encode(args.as_ref()));
        pipeline
    }

    pub(crate) fn push(&mut self, args: &[&[u8]]) {
        self.encode(args);
    }

    fn encode(&mut self, args: &[impl AsRef<[u8]>]) {
        self.start(args.len());
        args.iter().for_each(|arg| put_argument(&mut self.bytes, arg.as_ref()));
    }

    /// Starts a command whose arguments the caller appends.
    pub(crate) fn start(&mut self, args: usize) {
        put_length(&mut self.bytes, b'*', args);
        self.count += 1;
    }

    pub(crate) fn select(&mut self, database: u8) {
        self.push(&[b"SELECT", itoa::Buffer::new().format(database).as_bytes()]);
    }
}

fn put_length(out: &mut Vec<u8>, mark: u8, len: usize) {
    out.push(mark);
    out.extend_from_slice(itoa::Buffer::new().format(len).as_bytes());
    out.extend_from_slice(b"\r\n");
}

pub(crate) fn put_argument(out: &mut Vec<u8>, arg: &[u8]) {
    put_length(out, b'$', arg.len());
    out.extend_from_slice(arg);
    out.extend_from_slice(b"\r\n");
}
