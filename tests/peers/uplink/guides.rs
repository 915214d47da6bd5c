//! The configurations on the manual's pages about uplinks.

use std::fs;

use super::verb;
use crate::authority::Authority;
use crate::daemon::Daemon;

const PAGES: [&str; 6] = [
    "reference/uplink.md",
    "guides/forward-to-rabbitmq.md",
    "guides/forward-to-aws-iot.md",
    "guides/forward-to-azure.md",
    "guides/metered-line.md",
    "guides/many-gateways.md",
];

#[test]
fn every_configuration_passes_check_config() {
    let daemon = Daemon::new("uplink-guides", "");
    let folder = daemon.folder().display().to_string();
    let authority = Authority::new(&daemon.folder().join("certs"));
    daemon.write_users(&["north"], "");
    for page in PAGES {
        let text = fs::read_to_string(format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let blocks: Vec<_> =
            text.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
        assert!(!blocks.is_empty(), "{page}");
        for block in blocks {
            for name in block.split('"').filter_map(|quoted| quoted.strip_prefix("/etc/gateway/")) {
                let file = daemon.folder().join(name);
                match name.split_once('.') {
                    Some((_, kind @ ("pem" | "key"))) => {
                        fs::copy(authority.path(&format!("ca.{kind}")), file).unwrap();
                    }
                    Some(_) => fs::write(file, "secret\n").unwrap(),
                    None => {}
                }
            }
            fs::write(daemon.config(), block.replace("/etc/gateway", &folder)).unwrap();
            verb(&daemon, "check-config").unwrap_or_else(|told| panic!("{page}:\n{block}\n{told}"));
        }
    }
}
