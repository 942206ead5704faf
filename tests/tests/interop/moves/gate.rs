//! A TCP relay that holds one connection at a chosen point, so that a kill happens exactly there.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use tests::ports;

/// Where a move is held.
#[derive(Clone, Copy)]
pub(super) enum Point {
    /// Before the last byte of the last of these texts, which pass in this order, in either direction.
    Texts(&'static [&'static str]),
    /// Once a connection has carried this many bytes in one direction.
    Bytes(usize),
    /// Not in the gate, but at the first node's failpoint with the step's name.
    Failpoint,
}

/// A held connection. It continues if this is sent, and is closed if this is dropped.
pub(super) type Held = Sender<()>;

pub(super) struct Gate {
    pub(super) port: u16,
    pub(super) held: Receiver<Held>,
    point: Arc<Mutex<Option<Point>>>,
    listener: TcpListener,
}

impl Gate {
    pub(super) fn to(upstream: u16) -> Self {
        let (port, point, (holds, held)) = (ports::free(), Arc::default(), channel());
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let gate = Self { port, held, point: Arc::clone(&point), listener: listener.try_clone().unwrap() };
        spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let Ok(server) = TcpStream::connect(("127.0.0.1", upstream)) else { continue };
                for ends in [[&client, &server], [&server, &client]] {
                    let [from, to] = ends.map(|end| end.try_clone().unwrap());
                    let (point, holds) = (Arc::clone(&point), holds.clone());
                    // Any error means that one end has gone.
                    spawn(move || (pass(&from, &to, &point, &holds), to.shutdown(Shutdown::Both)));
                }
            }
        });
        gate
    }

    pub(super) fn hold_at(&self, point: Point) {
        *self.point.lock().unwrap() = Some(point);
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        // This ends the thread that accepts connections.
        let _ = socket2::SockRef::from(&self.listener).shutdown(Shutdown::Both);
    }
}

fn pass(
    mut from: &TcpStream,
    mut to: &TcpStream,
    point: &Mutex<Option<Point>>,
    holds: &Sender<Held>,
) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (mut buffer, mut seen) = (vec![0; 1 << 16], Vec::new());
    while let size @ 1.. = from.read(&mut buffer)? {
        let stop = find(&mut point.lock().unwrap(), &mut seen, &buffer[..size]);
        let (before, after) = buffer[..size].split_at(stop.unwrap_or(size));
        to.write_all(before)?;
        if stop.is_some() {
            let (held, released) = channel();
            if holds.send(held).is_err() || released.recv().is_err() {
                break;
            }
            to.write_all(after)?;
        }
    }
    Ok(())
}

/// Advances `point` through `bytes`, which follow those that were `seen`. Returns where it is reached.
fn find(point: &mut Option<Point>, seen: &mut Vec<u8>, bytes: &[u8]) -> Option<usize> {
    for (at, byte) in bytes.iter().enumerate() {
        let next = point.as_mut()?;
        seen.push(*byte);
        match *next {
            Point::Texts([text, rest @ ..]) if seen.ends_with(text.as_bytes()) => *next = Point::Texts(rest),
            Point::Bytes(count) if seen.len() == count => *next = Point::Texts(&[]),
            _ => continue,
        }
        if matches!(next, Point::Texts([])) {
            return point.take().map(|_| at);
        }
    }
    None
}
