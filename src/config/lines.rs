//! The checks of an uplink that writes line protocol, and the routes as a text that such an uplink keeps.

use std::io;
use std::path::{Path, PathBuf};

use gatewayd_base::topic::{filters_overlap, is_related};
use gatewayd_ingest::route::{PayloadFormat, Route};
use gatewayd_series::DATABASE_TOPICS;
use toml::de::DeValue;

use super::findings::{Findings, key_path};
use super::form::quoted;
use super::ingest::BUILT_IN_ROUTE;
use super::table::{Entry, entries};
use super::uplink::{Body, Drain};
use super::{Config, ConfigSource};

/// Begins a comment with a filter that the built-in route leaves to another route.
const EXCEPT: &str = "# except ";

/// The names that fields have at the far end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FieldNames {
    Export,
    InfluxQl,
}

impl Config {
    /// The tables `[ingest.NAME]` as TOML, without the keys that have their defaults. Each route has its `topics`, so
    /// that the text means the same in every release. What the built-in route leaves to others is in comments.
    #[must_use]
    pub fn show_routes(&self) -> String {
        let assignments =
            |route: &Route| entries(route).iter().filter_map(Entry::assignment).collect::<Vec<_>>();
        let defaults = assignments(&Route::default());
        // To a spool, an empty text means that the routes are unknown.
        let mut text = String::from(if self.routes.is_empty() { "\n" } else { "" });
        for route in &self.routes {
            text += &format!("[{}]\n", key_path(&["ingest", &route.name]));
            text.extend(assignments(route).into_iter().filter(|line| !defaults.contains(line)));
            let except = route.filters.iter().flat_map(|filter| &filter.except);
            text.extend(except.map(|filter| format!("{EXCEPT}{}\n", quoted(filter))));
        }
        text
    }

    /// The configuration that has exactly the routes of [`Config::show_routes`], and the defaults of all else.
    #[must_use]
    pub fn of_routes(text: &str) -> Option<Self> {
        // A spool of 0.12.0 may hold this character unescaped in a string, which a file may not.
        let text = text.replace('\u{feff}', "\\uFEFF");
        let mut config = Self::load(None, &OnlyText(&text)).ok()?;
        let has_built_in = text.lines().any(|line| line == format!("[ingest.{BUILT_IN_ROUTE}]"));
        config.routes.retain(|route| has_built_in || route.name != BUILT_IN_ROUTE);
        for line in text.lines().filter_map(|line| line.strip_prefix(EXCEPT)) {
            let route = config.routes.iter_mut().find(|route| route.name == BUILT_IN_ROUTE)?;
            let filter = DeValue::parse(line).ok()?.get_ref().as_str()?.to_owned();
            route.filters.first_mut()?.except.push(filter);
        }
        Some(config)
    }
}

/// One file without drop-ins.
struct OnlyText<'t>(&'t str);

impl ConfigSource for OnlyText<'_> {
    fn read(&self, _: &Path) -> io::Result<Vec<u8>> {
        Ok(self.0.into())
    }

    fn list(&self, _: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }
}

pub(super) fn check(config: &mut Config, findings: &mut Findings) {
    let has_births = config.routes.iter().any(|route| route.format == PayloadFormat::SparkplugB);
    for uplink in config.uplinks.values_mut() {
        let key = |name| key_path(&["uplink", &uplink.name, name]);
        let is_influxql = uplink.field_names == FieldNames::InfluxQl;
        if uplink.body != Body::LineProtocol {
            if is_influxql {
                findings.refuse(&key("field_names"), "needs body = \"line-protocol\"");
            }
            continue;
        }
        // A rewrite must follow its point, and data of Sparkplug their birth.
        let has_rewrites = uplink.filters().any(|filter| may_be_rewritten(&config.routes, filter));
        if (is_influxql || has_births || has_rewrites) && !findings.is_written(&key("drain")) {
            uplink.drain = Drain::Fifo;
        }
        for url in &mut uplink.urls {
            url.path = without_precision(&url.path);
        }
    }
}

/// Whether a message of these topics can overwrite a point: by a route with `replace`, as a revised summary does, or as
/// a write to a database.
fn may_be_rewritten(routes: &[Route], filter: &str) -> bool {
    let mut replacing = routes.iter().filter(|route| route.replace).flat_map(|route| &route.filters);
    filter == "#"
        || filter.starts_with(DATABASE_TOPICS)
        || replacing.any(|taken| is_related(filters_overlap, &taken.plain, filter))
}

/// The times of the lines are nanoseconds, which is the default of every server.
fn without_precision(path: &str) -> String {
    let Some((front, query)) = path.split_once('?') else { return path.to_owned() };
    let is_kept =
        |pair: &&str| !pair.starts_with("precision=") || matches!(*pair, "precision=n" | "precision=ns");
    let kept: Vec<&str> = query.split('&').filter(is_kept).collect();
    if kept.is_empty() { front.to_owned() } else { format!("{front}?{}", kept.join("&")) }
}
