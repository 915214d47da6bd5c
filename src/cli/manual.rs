//! Manual pages, made from the table of verbs: gatewayd(8), and gatewayd-VERB(8) for each verb at every
//! depth; and gateway.toml(5).

use std::fs;
use std::io;
use std::path::Path;

use clap_mangen::Man;

use crate::{parser, settings_page};
use gatewayd_host::terminal::{Exit, Io};

/// The last sections of every page.
const CLOSING: &str = "\
.SH EXIT STATUS
0 success, 1 failure, 2 wrong usage, 3 no gateway answers, 78 bad configuration.
.SH SEE ALSO
.BR gatewayd (8),
.BR gateway.toml (5)
";

/// Writes the pages into `folder`, which is made if need be.
///
/// # Errors
/// Writing to the terminal failed.
pub(super) fn write(folder: &Path, io: &mut Io<'_>) -> io::Result<Exit> {
    match pages(folder) {
        Ok(count) => {
            writeln!(io.out, "{count} pages in {}", folder.display())?;
            Ok(Exit::Ok)
        }
        Err(error) => {
            writeln!(io.err, "{}: {error}", folder.display())?;
            Ok(Exit::Failed)
        }
    }
}

fn pages(folder: &Path) -> io::Result<usize> {
    fs::create_dir_all(folder)?;
    let mut command = parser::command().disable_help_subcommand(true);
    command.build();
    fs::write(folder.join("gateway.toml.5"), settings_page::page())?;
    Ok(1 + verb_pages(folder, &command, "gatewayd")?)
}

/// Writes the page of a verb and those of the verbs below it. Returns how many.
fn verb_pages(folder: &Path, command: &clap::Command, name: &str) -> io::Result<usize> {
    let source = concat!("gatewayd ", env!("CARGO_PKG_VERSION"));
    let mut page = Vec::new();
    let man = Man::new(command.clone().after_help(None::<&str>));
    man.title(name).section("8").source(source).manual("gatewayd").render(&mut page)?;
    page.extend_from_slice(CLOSING.as_bytes());
    fs::write(folder.join(format!("{name}.8")), page)?;
    let below = command
        .get_subcommands()
        .map(|verb| verb_pages(folder, verb, &format!("{name}-{}", verb.get_name())));
    Ok(1 + below.sum::<io::Result<usize>>()?)
}

/// The completion script for a shell.
pub(super) fn completions(shell: &str) -> Vec<u8> {
    let shell = match shell {
        "zsh" => clap_complete::Shell::Zsh,
        "fish" => clap_complete::Shell::Fish,
        _ => clap_complete::Shell::Bash,
    };
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut parser::command(), "gatewayd", &mut text);
    text
}
