//! What the manual tells people to type works as typed, and the manual names every verb and route.

use std::fs;
use std::path::Path;

use gatewayd::http::routes::routes;

use crate::daemon::{Daemon, program};
use crate::tool::Tool;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// `PATH` with the program and the tests' Python in front.
fn path() -> String {
    format!("PATH={}:{ROOT}/.venv/bin:/usr/sbin:/usr/bin", Path::new(program()).parent().unwrap().display())
}

/// Follows a page with network, mounts and processes of its own, where the default ports and folders are free.
fn follow(page: &str) {
    let script = r#"mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /var/lib && ip link set lo up &&
        cd /run && ln -s "$0/examples" && python "$0/tests/program/manual/transcript.py" "$0/$1""#;
    let arguments = ["-i", &path(), "unshare", "-rnmp", "--kill-child", "sh", "-c", script, ROOT, page];
    Tool::start(&Daemon::new("manual", ""), "env", &arguments).succeed();
}

#[test]
fn the_readme_works_as_typed() {
    follow("README.md");
}

#[test]
fn the_tour_works_as_typed() {
    follow("docs/tour.md");
}

#[test]
fn the_quick_start_works_as_typed() {
    follow("examples/quick-start/README.md");
}

#[test]
fn the_tls_example_works_as_typed() {
    follow("examples/tls/README.md");
}

#[test]
fn a_board_takes_setup_files_as_people_write_them() {
    let script = format!("{ROOT}/tests/board/setup_files.py");
    Tool::start(&Daemon::new("setup-files", ""), "env", &[&path(), "python", &script]).succeed();
}

#[test]
fn every_verb_and_route_has_its_line() {
    let pages = fs::read_dir(format!("{ROOT}/docs")).unwrap();
    let manual: String = pages.filter_map(|page| fs::read_to_string(page.unwrap().path()).ok()).collect();
    let help = Tool::start(&Daemon::new("verbs", ""), program(), &["--help"]).succeed();
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let verbs: Vec<_> = listed.map_while(|line| line.split_whitespace().next()).collect();
    assert!(verbs.len() > 20, "{help}");

    let is_named =
        |verb| manual.contains(&format!("gatewayd {verb}")) || manual.contains(&format!("`{verb}"));
    let mut missing: Vec<_> = verbs.into_iter().filter(|verb| !is_named(*verb)).collect();
    let paths = routes().map(|route| route.path.trim_start_matches("/api/v1"));
    missing.extend(paths.filter(|path| !manual.contains(path)));
    assert!(missing.is_empty(), "no page under docs/ names {missing:?}");
}
