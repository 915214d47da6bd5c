//! MQTT clients on real sockets: the life of the process, load, and peers that break the rules.

mod hostile;
mod lifecycle;
mod load;
mod polling;
mod streams;
mod unacknowledged;
