//! The console in Debian's Chromium, driven by `page.cjs`. `PAGE_SCREENSHOTS=FOLDER` keeps a picture of each view.

use std::process::Command;

use super::{get, with_users};
use crate::daemon::{Daemon, free_address};

const BYTES_MAX: usize = 100 * 1024;

#[test]
fn it_is_one_small_file_that_loads_nothing_from_elsewhere() {
    let daemon = Daemon::started("page-file", "");
    let page = get(&daemon, "/");
    assert_eq!((page.status, page.content_type.as_str()), (200, "text/html; charset=utf-8"));
    assert!(page.body.len() <= BYTES_MAX, "{} bytes", page.body.len());
    for word in ["src=\"", "@import", "url(", "<script src", "https://"] {
        assert!(!page.body.contains(word), "{word}");
    }
    let head = crate::http::curl(&daemon, "/", &["--dump-header", "-", "--output", "/dev/null"]);
    assert!(
        head.body.to_lowercase().contains("content-security-policy: default-src 'none'"),
        "{}",
        head.body
    );
}

#[test]
fn a_browser_does_every_task_on_a_desktop_and_a_phone() {
    let mut daemon = Daemon::new("page-browser", "");
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=g -keyout own.key -out own.pem";
    assert!(
        Command::new("openssl")
            .args(request.split(' '))
            .current_dir(daemon.folder())
            .output()
            .unwrap()
            .status
            .success()
    );
    let auth = with_users(&daemon, &["ada", "vera"], "user ada\ntopic #\nqueue *\n");
    let (https, nobody) = (free_address(), free_address());
    daemon.configure(&format!(
        "{auth}admins = ['ada']\n[limits]\nqueues_max = 10100\n\
         [gateway]\nid = 'plant-7'\n[tls.own]\ncert = 'own.pem'\nkey = 'own.key'\n\
         [listener.https]\nkind = 'http'\nbind = '{https}'\ntls = 'own'\n[uplink.cloud]\nurl = 'amqp://{nobody}'\n"
    ));
    daemon.start_listening();
    let output = Command::new("timeout")
        .args(["600", "node", "tests/program/http/page.cjs"])
        .args([format!("https://{https}"), daemon.mqtt().to_string(), daemon.amqp().to_string()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
