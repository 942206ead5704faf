//! A scripted RESP server on a free local port.

use std::io::{BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use super::value::{Value, read_value};

/// A timeout that no passing test reaches.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Serves one command at a time, and returns the address. `reply` gets each command with its arguments joined by
/// spaces. It returns the raw reply, or `None` to close the connection.
pub(crate) fn serve(reply: impl FnMut(&str) -> Option<String> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let reply = &Mutex::new(reply);
        std::thread::scope(|scope| {
            for stream in listener.incoming().map_while(Result::ok) {
                scope.spawn(move || answer(&stream, |command| reply.lock().unwrap()(command)));
            }
        });
    });
    address
}

fn answer(mut stream: &TcpStream, reply: impl Fn(&str) -> Option<String>) {
    let mut input = BufReader::new(stream);
    while let Ok(command) = read_value(&mut input, 0) {
        let args: Vec<String> = command.items().iter().map(Value::text).collect();
        if reply(&args.join(" ")).is_none_or(|reply| stream.write_all(reply.as_bytes()).is_err()) {
            break;
        }
    }
}
