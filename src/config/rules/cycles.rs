//! Finds rules whose output comes back to them, through routes and other rules.

use super::topics::{Topics, inputs, outputs};
use crate::Config;

/// For each rule on a cycle, the names of the rules on the shortest way from it back to itself.
pub(super) fn cycles(config: &Config) -> Vec<Vec<&str>> {
    let names: Vec<&str> = config.rules.keys().map(String::as_str).collect();
    let read: Vec<Vec<Topics>> = config.rules.values().map(|rule| inputs(config, rule)).collect();
    let readers: Vec<Vec<usize>> = (config.rules.iter().zip(&read))
        .map(|((name, rule), own)| {
            let template = rule.output_topic();
            let written: Vec<Topics> = own.iter().map(|input| outputs(name, &template, input)).collect();
            let is_written =
                |input: &Topics| written.iter().any(|output| output.intersection(input).is_some());
            (0..names.len()).filter(|other| read[*other].iter().any(is_written)).collect()
        })
        .collect();
    let ways = (0..names.len()).filter_map(|first| way_back(&readers, first));
    ways.map(|way| way.into_iter().map(|at| names[at]).collect()).collect()
}

/// A breadth-first search. The way begins with `first` and does not repeat it.
fn way_back(readers: &[Vec<usize>], first: usize) -> Option<Vec<usize>> {
    let mut is_reached = vec![false; readers.len()];
    let mut ways = std::collections::VecDeque::from([vec![first]]);
    while let Some(way) = ways.pop_front() {
        for &next in &readers[*way.last()?] {
            if next == first {
                return Some(way);
            }
            if !is_reached[next] {
                is_reached[next] = true;
                ways.push_back([&way[..], &[next]].concat());
            }
        }
    }
    None
}
