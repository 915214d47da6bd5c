//! Compares what has truly happened with the pages, in both directions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::Value;

/// The warnings that harmless episodes may raise. They must end by themselves.
const PASSING_WARNINGS: [&str; 7] = [
    "minor_loss",
    "queue_filling",
    "spool_filling",
    "uplink_troubled",
    "uplink_behind",
    "route_malformed",
    // The remote broker does not accept the report of a loss.
    "messages_parked",
];

/// A serious loss or a stoppage.
#[derive(Debug)]
pub struct Incident {
    pub problem: &'static str,
    /// `None` if the clients cannot know the name, as after damage.
    pub about: Option<String>,
    /// The ages of the site at which a page is neither early nor late.
    pub due: RangeInclusive<Duration>,
}

impl Incident {
    fn is_loss(&self) -> bool {
        self.problem == "loss"
    }

    fn explains(&self, page: &Page) -> bool {
        page.problem == self.problem
            && page.is_critical == self.is_loss()
            && self.due.contains(&page.at)
            && (page.about == "*" || self.about.as_ref().is_none_or(|about| *about == page.about))
    }
}

#[derive(Debug)]
struct Page {
    at: Duration,
    problem: String,
    about: String,
    is_critical: bool,
}

#[derive(Default)]
pub struct Oracle {
    pub incidents: Vec<Incident>,
    pages: Vec<Page>,
    /// By problem and subject, whether the alarm is critical.
    open_alarms: BTreeMap<(String, String), bool>,
    wrong_check_days: u32,
}

impl Oracle {
    pub fn note_alarm(&mut self, at: Duration, alarm: &Value) {
        let [problem, about] = ["problem", "about"].map(|key| alarm[key].as_str().unwrap_or("").to_owned());
        if alarm["state"] == "raised" {
            let is_critical = alarm["critical"] == true;
            self.open_alarms.insert((problem.clone(), about.clone()), is_critical);
            self.pages.push(Page { at, problem, about, is_critical });
        } else {
            self.open_alarms.remove(&(problem, about));
        }
    }

    /// Takes the daily result of `status --check`, which must fail from the first serious loss on.
    pub fn note_check(&mut self, passes: bool) {
        self.wrong_check_days += u32::from(passes == self.has_losses());
    }

    fn has_losses(&self) -> bool {
        self.incidents.iter().any(Incident::is_loss)
    }

    /// All that is wrong. `problems` are the names that `status` lists at the end.
    pub fn findings(&self, problems: &[String]) -> Vec<String> {
        let mut findings = Vec::new();
        for incident in &self.incidents {
            let count = self.pages.iter().filter(|page| incident.explains(page)).count();
            // Damage has a receipt for each thing that it has hit.
            if count == 0 || count > 1 && incident.about.is_some() {
                findings.push(format!("{count} pages for {incident:?}"));
            }
        }
        for page in &self.pages {
            let is_passing = !page.is_critical && PASSING_WARNINGS.contains(&&*page.problem);
            if !is_passing && !self.incidents.iter().any(|incident| incident.explains(page)) {
                findings.push(format!("no fault is behind {page:?}"));
            }
        }
        if self.wrong_check_days > 0 {
            findings.push(format!("status --check was wrong on {} days", self.wrong_check_days));
        }

        let may_stay = |problem: &str| problem == "loss" && self.has_losses();
        for ((problem, about), is_critical) in &self.open_alarms {
            if !(*is_critical && may_stay(problem)) {
                findings.push(format!("the alarm {problem}:{about} has not ended"));
            }
        }
        let lasting = problems.iter().filter(|problem| !may_stay(problem));
        findings.extend(lasting.map(|problem| format!("status still lists {problem}")));
        findings
    }
}
