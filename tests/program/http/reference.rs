//! What is made from the tables of verbs and routes: `docs/reference/api.md`, and the manual pages.

use std::fs;
use std::process::Command;

use gatewayd_http::routes::{Access, Route, routes};

use crate::daemon::{Daemon, program};
use crate::support::verbs::run;

const INTRODUCTION: &str = r#"# Subcommands and HTTP routes

<!-- Generated from src/cli and src/http. -->

This page lists every subcommand of `gatewayd` and every route (endpoint) of its HTTP API. Most subcommands call one
route, so a script can use either. With the default configuration, these lines store a reading and read it both ways:

```sh
curl -d '{"value": 21.5}' 'http://127.0.0.1:8380/api/v1/publish?topic=sensors/hall'
gatewayd query readings --since 1h
curl 'http://127.0.0.1:8380/api/v1/collections/readings/query?since=1h'
```

For a subcommand's options and examples, run `gatewayd help SUBCOMMAND` or `man gatewayd-SUBCOMMAND`. For the routes'
parameters and JSON schemas, run `gatewayd openapi`.

Each route needs the [role](security.md#roles) that the tables give. `user` means any login, subject to the ACL, and
`public` needs no login. Once the gateway has users, log in with `curl -u NAME`.

A client that sends `Accept-Encoding: gzip`, as `curl --compressed` does, gets most answers to `GET` compressed from
1 KiB on. The exceptions are `tail`, InfluxDB's routes, and [answers that may hold a secret](security.md#secrets-and-payloads).
Only two queries of readings are compressed at once, so check `Content-Encoding`. The console's page has an `ETag`, and
`If-None-Match` gets the status 304 until the program changes the page.

[The glossary](../glossary.md) explains the terms in the tables.

## Subcommands that call a route
"#;

/// The words and the help text of every verb below `words`.
fn verbs(words: &str) -> Vec<(String, String)> {
    let output = Command::new(program()).args(words.split_whitespace()).arg("--help").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let Some((_, list)) = help.split_once("Commands:\n") else {
        return vec![(words.trim().to_owned(), help)];
    };
    let names = list.lines().map_while(|line| line.split_whitespace().next());
    names.filter(|name| *name != "help").flat_map(|name| verbs(&format!("{words} {name}"))).collect()
}

#[test]
fn the_reference_lists_every_verb_and_route() {
    let cells = |route: &Route| {
        // The console's page is served without a login, so that it can show its login form.
        let access = if route.path == "/" { Access::Public } else { route.access };
        let access = format!("{access:?}").to_lowercase();
        format!("| `{} {}` | {access} | {} |\n", route.method, route.path, route.summary)
    };
    let mut routes: Vec<_> = routes().collect();
    routes.sort_by_key(|route| route.path);
    let (mut pairs, mut others) = (String::new(), String::new());
    for (verb, help) in verbs("") {
        // A verb and its route have the same summary.
        let summary = help.lines().next().unwrap();
        match routes.iter().position(|route| route.summary == summary) {
            Some(at) => pairs += &format!("| `{verb}` {}", cells(routes.remove(at))),
            None => others += &format!("| `{verb}` | {summary} |\n"),
        }
    }
    let made = format!(
        "{INTRODUCTION}\n| subcommand | route | role | purpose |\n|---|---|---|---|\n{pairs}\n\
         ## Other subcommands\n\n| subcommand | purpose |\n|---|---|\n{others}\n\
         ## Other routes\n\n| route | role | purpose |\n|---|---|---|\n{}",
        routes.into_iter().map(cells).collect::<String>()
    );
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write("docs/reference/api.md", &made).unwrap();
    }
    assert!(
        fs::read_to_string("docs/reference/api.md").unwrap() == made,
        "docs/reference/api.md is out of date: use UPDATE_GOLDEN=1"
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

#[test]
fn manual_pages_are_written_for_every_verb() {
    let scratch = Daemon::new("manual", "");
    let folder = scratch.folder().join("man8");
    let (code, out, err) = run(&scratch, &["manual", folder.to_str().unwrap()]);
    assert_eq!((code, err.as_str()), (Some(0), ""));
    let count = fs::read_dir(&folder).unwrap().count();
    assert_eq!(out, format!("{count} pages in {}\n", folder.display()));
    let page = fs::read_to_string(folder.join("gatewayd.8")).unwrap();
    for expected in [".TH gatewayd 8", "check\\-config", "78 bad configuration"] {
        assert!(page.contains(expected), "{expected} is not in\n{page}");
    }
    let page = fs::read_to_string(folder.join("gateway.toml.5")).unwrap();
    for expected in [
        ".TH GATEWAY.TOML 5",
        ".SH [limits]\n",
        ".SH [queue.NAME]\n",
        ".BR inflight_max \" = 20\"\n",
        "Takes 1 to 65535.\n",
        "Takes 17MiB to 2GiB.\n",
        "Takes \\(dqdrop_oldest\\(dq or \\(dqreject\\(dq.\n",
    ] {
        assert!(page.contains(expected), "{expected} is not in\n{page}");
    }
    let page = fs::read_to_string(folder.join("gatewayd-queue.8")).unwrap();
    assert!(page.contains(".TH gatewayd-queue 8") && page.contains("peek"), "{page}");
}
