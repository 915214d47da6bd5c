//! Rules: each reads a collection, keeps a few bytes for each series, and publishes ordinary messages.
