//! Who gets a message: exchanges, their bindings, and the index of topic patterns.

pub(super) mod exchange;
pub(super) mod topic_index;
