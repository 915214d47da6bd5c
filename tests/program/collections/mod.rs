//! Collections on the real program: five publishes and three queries as the article has them, by Mosquitto's own
//! client; SIGKILL between the acknowledgement and the query; routes, tags, bad input, deletion, exports, every option of
//! a query on the command line and over HTTP.

mod bad_input;
mod formats;
mod influx;
mod ingest;
mod plant;
mod queries;
mod starts;
