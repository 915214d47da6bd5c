//! Queries in their released shapes, which lack `time_avg` as a variant and moved times as an error.

use gatewayd::series::{
    Aggregate, Format, Function, Query, QueryError, SeriesStore, Snapshot, Source, Writer, run,
};
use gatewayd::store::StoreError;
use gatewayd_test_support::driver::{Setup, World};

/// Gives the snapshots of a store, and notes the functions that it is asked for.
struct Noting<'s>(&'s SeriesStore, Vec<Function>);

impl Source for Noting<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.1.extend(query.aggregates.iter().map(|aggregate| aggregate.function));
        self.0.snapshot(query)
    }
}

#[test]
fn a_query_with_time_avg_runs_on_a_source_of_its_caller() {
    let mut world = World::new(Setup { series: true, ..Setup::default() });
    let first_ms = world.now.wall.0.cast_signed();
    world.send("device", "CONNECT client=device clean=1 keep_alive=0");
    world.send("device", "PUBLISH topic=sensors/a qos=1 id=1 payload=10");
    world.pass(std::time::Duration::from_mins(15));
    world.send("device", "PUBLISH topic=sensors/a qos=1 id=2 payload=2");

    let query = Query {
        collection: "readings".into(),
        until: Some(first_ms + 3_600_000),
        aggregates: ["time_avg", "p99"].map(|name| Aggregate::parse(name, None).unwrap()).into(),
        ..Query::default()
    };
    let mut source = Noting(world.workers.series_store(), Vec::new());
    let mut text = Vec::new();
    let mut out = |piece| {
        text.extend(piece);
        true
    };
    let mut writer = Writer::new(Format::JsonLines, &query, &mut out);
    run(&query, &mut source, &mut writer).unwrap();
    writer.finish();
    assert_eq!(source.1, [Function::Percentile(0), Function::Percentile(99)]);

    let row: serde_json::Value = serde_json::from_slice(&text).unwrap();
    assert!((row["time_avg"].as_f64().unwrap() - 4.0).abs() < 0.01 && row["p99"] == 10, "{row}");
}

#[test]
fn moved_times_are_an_error_of_the_store_with_their_own_text() {
    let released = QueryError::from(gatewayd_series::QueryError::TimesMoved);
    assert!(matches!(released, QueryError::Store(StoreError::Io(_))));
    assert_eq!(
        released.to_string(),
        "the times of readings were corrected while the query read them; ask again"
    );
}
