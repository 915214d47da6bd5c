//! What is made from the tables of verbs and routes: `docs/api.md`, and the manual pages.

use std::fs;
use std::process::Command;

use gatewayd::http::routes::routes;

use crate::daemon::{Daemon, program};

const INTRODUCTION: &str = "# Verbs and HTTP routes

`gatewayd VERB --help` and `man gatewayd-VERB` explain a verb's options. `gatewayd openapi` describes the parameters and
documents of every route. [Security](security.md) explains the roles; `user` is any login, under the ACL.
`UPDATE_GOLDEN=1 cargo test --test program http::reference` writes this page from the code.
";

/// The words and the help text of every verb below `words`.
fn verbs(words: &str) -> Vec<(String, String)> {
    let output = Command::new(program()).args(words.split_whitespace()).arg("--help").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let Some((_, list)) = help.split_once("Commands:\n") else {
        return vec![(words.trim().to_owned(), help)];
    };
    let names = list.lines().map_while(|line| line.split_whitespace().next());
    names.flat_map(|name| verbs(&format!("{words} {name}"))).collect()
}

#[test]
fn the_reference_lists_every_verb_and_route() {
    let mut made = format!("{INTRODUCTION}\n## Verbs\n\n| verb | purpose |\n|---|---|\n");
    made.extend(
        verbs("")
            .iter()
            .map(|(verb, help)| format!("| `gatewayd {verb}` | {} |\n", help.lines().next().unwrap())),
    );
    made.push_str("\n## Routes\n\n| route | access | purpose |\n|---|---|---|\n");
    let mut routes: Vec<_> = routes().collect();
    routes.sort_by_key(|route| route.path);
    made.extend(routes.iter().map(|route| {
        let access = format!("{:?}", route.access).to_lowercase();
        format!("| `{} {}` | {access} | {} |\n", route.method, route.path, route.summary)
    }));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write("docs/api.md", &made).unwrap();
    }
    assert!(
        fs::read_to_string("docs/api.md").unwrap() == made,
        "docs/api.md is out of date: use UPDATE_GOLDEN=1"
    );
}

#[test]
fn every_option_of_every_verb_is_on_its_manual_page() {
    let scratch = Daemon::new("manual-options", "");
    assert!(scratch.command(&["manual", scratch.folder().to_str().unwrap()]).status.success());
    for (verb, help) in verbs("") {
        let page =
            fs::read_to_string(scratch.folder().join(format!("gatewayd-{}.8", verb.replace(' ', "-"))));
        let page = page.unwrap().replace('\\', "");
        for option in help
            .lines()
            .filter_map(|line| line.split_whitespace().next())
            .filter(|word| word.starts_with("--"))
        {
            assert!(page.contains(option), "{verb} {option}");
        }
    }
}
