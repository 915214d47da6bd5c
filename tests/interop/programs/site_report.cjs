// The status report of a made-up site, for the console's test and its benchmark.

/** The report of a healthy site, unless `fields` say otherwise. */
exports.report = (id, fields = {}) => ({
  id, run: "00000000000000a1", sequence: 1, interval_s: 3600, time_ms: Date.now(), clock_trusted: true, uptime_s: 86_400,
  version: "0.6.0", config_hash: "5d41402abc4b2a76", trial: null, labels: {},
  problems_open: 0, problems_critical: 0, alarms_open: 0, problems: [], alarms: [],
  spool_messages: 0, spool_bytes: 0, spool_fill: 0, lost_messages: 0, lost_unacknowledged: 0,
  uplinks: [{ name: "central", state: "running", waiting_messages: 0, oldest_age_ms: null }],
  ...fields,
});

exports.withProblem = (what, critical) => ({
  problems_open: 1, problems_critical: Number(critical), problems: [{ name: "bus_down", about: "cellar", critical, since_ms: Date.now(), what }],
});

exports.withAlarm = text => ({
  alarms_open: 1,
  alarms: [{ rule: "warm", topic: "sensors/fridge/milk", state: "raised", severity: "warning", acknowledged: false, since_ms: Date.now(), text }],
});
