//! `RAFT.ONCE`: each command is retried until it gets a reply, and some are duplicated afterwards.

use adapter::Reply;
use adapter::command::revision::EXEC;
use checker::Verdict;
use checker::failure::Failure;
use checker::once::{self, Call, Form, OnceOperation, Step};
use rand::RngExt;

use super::Workload;
use crate::workload::client::{Client, Command, numbers, numbers_of_each, text};

/// Longer than a run, and shorter than the largest step of a clock.
const SESSION_SECONDS: u32 = 600;

#[derive(Default)]
pub(super) struct Once {
    session: Option<String>,
}

impl Workload for Once {
    type Call = Call;
    type Reply = Vec<Vec<i64>>;
    const NAME: &str = "once";

    async fn call(&mut self, client: &mut Client, step: u32) -> OnceOperation {
        if self.session.is_none() {
            let open = Command::Write(format!("RAFT.SESSION OPEN {SESSION_SECONDS}"));
            self.session = client.insist((String::new(), ()), open, text).await.reply().cloned();
        }
        let (key, call) = (client.current_key("once"), draw(client, step));
        let commands = call.steps.iter().map(|step| step.command(&key));
        let inner: String = match call.form {
            Form::Alone => commands.collect(),
            _ => {
                let queued = commands.map(|words| format!(" 0 {} {words}", words.split(' ').count()));
                format!("{EXEC} 0{}", queued.collect::<String>())
            }
        };
        let session = self.session.as_deref().unwrap_or_default();
        let (command, form) =
            (Command::Write(format!("RAFT.ONCE {session} {} {inner}", step + 1)), call.form);
        let parse = |reply: &Reply| match form {
            Form::Alone => numbers(reply).map(|only| vec![only]),
            _ => numbers_of_each(reply),
        };
        let first = client.insist((key.clone(), call.clone()), command.clone(), parse).await;
        if client.random.random_ratio(1, 6) {
            let again = client.insist((key, call), command, parse).await;
            if again.outcome != first.outcome {
                let why = format!("one command has two replies:\n  {}\n  {}", first.line(), again.line());
                client.cluster.trace.fail(Failure::Broken(why));
            }
        }
        first
    }

    async fn look(client: &mut Client, key: String) -> OnceOperation {
        let steps = [Step::Counter, Step::Queue, Step::Slot];
        let read = Command::read(steps.map(|step| step.command(&key)).join("; "));
        client
            .insist((key, Call { form: Form::Transaction, steps: steps.into() }), read, numbers_of_each)
            .await
    }

    fn check(history: &[OnceOperation]) -> Verdict {
        once::check(history)
    }
}

fn draw(client: &mut Client, step: u32) -> Call {
    let (element, random) = (client.unique(step), &mut client.random);
    let (form, count) = if random.random_ratio(1, 4) {
        (Form::Transaction, random.random_range(2..5))
    } else {
        (Form::Alone, 1)
    };
    let step = |place| match random.random_range(0..10) {
        0..3 => Step::Incr,
        3..5 => Step::Push(element + place),
        5..7 => Step::Pop,
        7..9 => Step::Swap(element + place),
        _ => Step::Take,
    };
    Call { form, steps: (0..count).map(step).collect() }
}
