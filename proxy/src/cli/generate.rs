//! `raft-proxy generate`: shell completions and man pages, derived from the command line's definition.

use std::fs;
use std::path::PathBuf;

use clap::{ArgMatches, Command, value_parser};
use clap_complete::Shell;

use super::failure::Failure;
use super::flags::operand;

/// The subcommand's definition.
pub(super) fn command() -> Command {
    let shell = operand("shell", "SHELL", "The shell").value_parser(value_parser!(Shell));
    let dir = operand("dir", "DIR", "The directory").value_parser(value_parser!(PathBuf));
    Command::new("generate")
        .about("Generate shell completions or man pages")
        .subcommand_required(true)
        .subcommand(Command::new("completions").about("Print a completion script").arg(shell))
        .subcommand(Command::new("man").about("Write a man page for each command").arg(dir))
}

/// Generates the requested files for `program`.
pub(super) fn run(args: &ArgMatches, mut program: Command) -> Result<(), Failure> {
    let missing = || Failure::Usage("no command; see raft-proxy generate --help".to_owned());
    match args.subcommand() {
        Some(("completions", args)) => {
            let shell = *args.get_one::<Shell>("shell").ok_or_else(missing)?;
            // The generator panics if a write fails, so it writes to memory.
            let (name, mut script) = (program.get_name().to_owned(), Vec::new());
            clap_complete::generate(shell, &mut program, name, &mut script);
            // clap_complete 4.6 spells a program name with a hyphen in two ways, which breaks Bash's subcommands.
            print!("{}", String::from_utf8_lossy(&script).replace("raft__subcmd__proxy", "raft__proxy"));
            Ok(())
        }
        Some(("man", args)) => {
            let dir = args.get_one::<PathBuf>("dir").ok_or_else(missing)?;
            fs::create_dir_all(dir)
                .and_then(|()| clap_mangen::generate_to(program, dir))
                .map_err(Failure::because(dir.display()))
        }
        _ => Err(missing()),
    }
}
