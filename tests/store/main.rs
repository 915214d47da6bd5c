//! The files on flash by themselves: the row log and the series store under faults, damage and power cuts.

mod log_backlog;
mod log_basics;
mod log_copy;
mod log_cost;
mod log_damage;
mod log_faults;
mod log_files;
mod log_full;
mod log_outage;
mod log_power;
mod log_starts;
mod redb_pages;
mod series;
mod series_copy;
mod series_counters;
mod series_damage;
mod series_kept;
mod series_limits;
mod series_model;
mod series_queries;
mod series_room;
mod series_staging;
mod series_streams;
mod series_support;
mod series_sweeps;
mod shadow;
