//! The outcomes of trials as markdown tables.

use std::collections::BTreeMap;

use super::oracle::Violation;
use crate::disk::Damage;
use crate::trace::show;

#[derive(Debug)]
pub struct Outcome {
    pub file: &'static str,
    pub damage: Damage,
    pub has_receipt: bool,
    pub is_excused: bool,
    pub lost_bytes: u64,
    pub violations: Vec<Violation>,
}

/// Prints its outcomes when it is dropped, so that a failing test shows them too.
#[derive(Debug, Default)]
pub struct Table(pub Vec<Outcome>);

impl Drop for Table {
    fn drop(&mut self) {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for outcome in &self.0 {
            groups.entry((outcome.file, outcome.damage)).or_default().push(outcome);
        }

        show(format_args!(
            "| file | damage | trials | with a receipt | with a loss | largest loss, KiB | newest record | failed |"
        ));
        show(format_args!("|---|---|--:|--:|--:|--:|--:|---|"));
        for ((file, damage), outcomes) in groups {
            show(format_args!("| `{file}` | {damage:?} | {} |", cells(&outcomes)));
        }
        show(format_args!("| all | | {} |", cells(&Vec::from_iter(&self.0))));
    }
}

fn cells(outcomes: &[&Outcome]) -> String {
    let count = |is_counted: fn(&Outcome) -> bool| outcomes.iter().filter(|one| is_counted(one)).count();
    let mut violations: BTreeMap<_, u32> = BTreeMap::new();
    for violation in outcomes.iter().flat_map(|one| &one.violations) {
        *violations.entry(violation).or_default() += 1;
    }

    format!(
        "{} | {} | {} | {} | {} | {}{}",
        outcomes.len(),
        count(|one| one.has_receipt),
        count(|one| one.lost_bytes > 0),
        outcomes.iter().map(|one| one.lost_bytes.div_ceil(1024)).max().unwrap_or(0),
        count(|one| one.is_excused),
        count(|one| !one.violations.is_empty()),
        if violations.is_empty() { String::new() } else { format!(" {violations:?}") },
    )
}
