//! Requests to Kiwi.

use adapter_pager::Pager;
use bytes::{BufMut, Bytes, BytesMut};

use super::limits::{SAFE_ARGS, SAFE_BYTES};

/// A request under construction.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    args: usize,
    payload: usize,
    body: BytesMut,
}

impl Request {
    /// Starts with these arguments, the command name first.
    pub(crate) fn new(args: &[&[u8]]) -> Self {
        let mut request = Self::default();
        args.iter().for_each(|arg| request.push(arg));
        request
    }

    /// The request for a pager's next page.
    pub(crate) fn page(pager: &Pager) -> Self {
        Self::new(&pager.request().iter().map(|arg| &arg[..]).collect::<Vec<_>>())
    }

    /// Adds an argument.
    pub(crate) fn push(&mut self, arg: &[u8]) {
        self.args += 1;
        self.payload += arg.len();
        let mut digits = itoa::Buffer::new();
        self.body.reserve(arg.len() + 16);
        self.body.put_u8(b'$');
        self.body.put_slice(digits.format(arg.len()).as_bytes());
        self.body.put_slice(b"\r\n");
        self.body.put_slice(arg);
        self.body.put_slice(b"\r\n");
    }

    /// Its size on a scale from 1 to `full`, which is a request at either limit.
    pub(crate) fn share_of(&self, full: usize) -> usize {
        (self.args * full / SAFE_ARGS).max(self.payload * full / SAFE_BYTES).clamp(1, full)
    }

    /// Encodes the request as RESP.
    pub(crate) fn encode(self) -> Bytes {
        let mut digits = itoa::Buffer::new();
        let mut out = BytesMut::with_capacity(self.body.len() + 16);
        out.put_u8(b'*');
        out.put_slice(digits.format(self.args).as_bytes());
        out.put_slice(b"\r\n");
        out.put_slice(&self.body);
        out.freeze()
    }
}

/// Packs arguments into as few requests of one kind as the limits allow.
#[derive(Debug)]
pub(crate) struct RequestPacker {
    begin: Vec<Vec<u8>>,
    full: Vec<Request>,
    open: Option<Request>,
}

impl RequestPacker {
    /// Every request starts with these arguments.
    pub(crate) fn new(begin: &[&[u8]]) -> Self {
        Self { begin: begin.iter().map(|arg| arg.to_vec()).collect(), full: Vec::new(), open: None }
    }

    /// Adds arguments that must stay in one request.
    pub(crate) fn push(&mut self, args: &[&[u8]]) {
        if !self.fits(args) {
            self.close();
        }
        let request = self
            .open
            .get_or_insert_with(|| Request::new(&self.begin.iter().map(Vec::as_slice).collect::<Vec<_>>()));
        args.iter().for_each(|arg| request.push(arg));
    }

    /// Whether these arguments still fit into the open request.
    pub(crate) fn fits(&self, args: &[&[u8]]) -> bool {
        let bytes: usize = args.iter().map(|arg| arg.len()).sum();
        self.open
            .as_ref()
            .is_none_or(|open| open.args + args.len() <= SAFE_ARGS && open.payload + bytes <= SAFE_BYTES)
    }

    /// Closes the open request; what follows starts a new one.
    pub(crate) fn close(&mut self) {
        self.full.extend(self.open.take());
    }

    pub(crate) fn finish(mut self) -> Vec<Request> {
        self.close();
        self.full
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_request_is_an_array_of_bulk_strings() {
        assert_eq!(Request::new(&[b"GET", b"a\r\n"]).encode(), "*2\r\n$3\r\nGET\r\n$3\r\na\r\n\r\n");
    }

    #[test]
    fn requests_stay_small() {
        let mut filling = RequestPacker::new(&[b"SADD", b"k"]);
        for n in 0..10_000_u32 {
            filling.push(&[&n.to_be_bytes()]);
        }
        let requests = filling.finish();
        assert_eq!(requests.iter().map(|request| request.args - 2).sum::<usize>(), 10_000);
        assert!(requests.iter().all(|request| request.args <= SAFE_ARGS));
    }

    #[test]
    fn a_request_is_split_beyond_either_limit() {
        let requests = |lengths: &[usize]| {
            let mut packer = RequestPacker::new(&[b"DEL"]);
            lengths.iter().for_each(|len| packer.push(&[&vec![0; *len]]));
            let requests = packer.finish();
            assert_eq!(requests.iter().map(|request| request.args - 1).sum::<usize>(), lengths.len());
            requests.len()
        };
        assert_eq!(around(SAFE_ARGS).map(|args| requests(&vec![1; args - 1])), [1, 1, 2]);
        assert_eq!(around(SAFE_BYTES).map(|bytes| requests(&[bytes - 4, 1])), [1, 1, 2]);
    }

    #[test]
    fn a_request_takes_the_full_share_from_either_limit() {
        assert_eq!(
            around(SAFE_ARGS).map(|count| Request::new(&vec![&b""[..]; count]).share_of(16)),
            [15, 16, 16]
        );
        assert_eq!(around(SAFE_BYTES).map(|len| Request::new(&[&vec![0; len]]).share_of(16)), [15, 16, 16]);
    }
}
