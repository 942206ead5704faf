//! Output that fits the terminal. Without one, and without `COLUMNS`, nothing is wrapped.

use clap::ArgMatches;
use serde::Serialize;
use std::io::Write;
use tabled::settings::peaker::Priority;
use tabled::settings::{Style, Width};
use tabled::{Table, Tabled};

use super::failure::Failure;

fn width() -> Option<usize> {
    let of_terminal = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| width.0.into());
    of_terminal.or_else(|| std::env::var("COLUMNS").ok()?.parse().ok()).filter(|width| *width > 0)
}

pub(super) fn print_table(rows: impl IntoIterator<Item: Tabled>) {
    let mut table = Table::new(rows);
    table.with(Style::sharp());
    if let Some(width) = width() {
        table.with(Width::wrap(width).keep_words(true).priority(Priority::max(true)));
    }
    println!("{table}");
}

pub(super) fn json(value: &impl Serialize) -> Result<String, Failure> {
    serde_json::to_string_pretty(value).map_err(Failure::because("cannot write JSON"))
}

/// Continuation lines are indented.
pub(super) fn print_wrapped(text: &impl ToString) {
    let (width, mut line) = (width().unwrap_or(usize::MAX), String::new());
    for word in text.to_string().split_inclusive(' ') {
        if !line.is_empty() && line.chars().count() + word.trim_end().chars().count() > width {
            println!("{}", std::mem::replace(&mut line, "  ".to_owned()).trim_end());
        }
        line += word;
    }
    println!("{line}");
}

/// Asks a question, unless `--yes` was given. Fails unless the answer is yes.
pub(super) fn confirm(args: &ArgMatches, question: &str) -> Result<(), Failure> {
    if args.get_flag("yes") {
        return Ok(());
    }
    print!("{question} [y/N] ");
    let mut answer = String::new();
    let read = std::io::stdout().flush().and_then(|()| std::io::stdin().read_line(&mut answer));
    read.map_err(Failure::because("cannot read the answer"))?;
    match &*answer.trim().to_ascii_lowercase() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Failed("not confirmed; pass --yes to skip the prompt".to_owned())),
    }
}
