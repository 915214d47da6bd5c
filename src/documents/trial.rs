//! Documents about the running configuration and trials of another one.

use super::documents;

documents! {
    /// The configuration that runs, and what was last tried.
    pub struct ConfigurationStatus {
        /// Hash of the confirmed configuration, without secrets and the site's id, labels and state folder.
        pub hash: String,
        /// The trial under way, or else the last one; null if there never was one.
        pub trial: Option<TrialStatus>,
    }

    /// A trial of a candidate configuration.
    pub struct TrialStatus {
        /// Random identifier of the trial.
        pub id: String,
        /// `probing`, `running` or `working` while it is under way; then `confirmed`, `rejected` or `reverted`.
        pub state: String,
        /// Hash of the candidate.
        pub hash: String,
        /// When it began, milliseconds since 1970.
        pub started_ms: u64,
        /// Time left to confirm it; null once it has ended.
        pub reverts_in_s: Option<u64>,
        /// Why it was rejected or reverted.
        pub reason: Option<String>,
        /// Sections in which the candidate differs.
        pub changed: Vec<String>,
        /// Sections and tables with changes that take effect only at the confirmation.
        pub deferred: Vec<String>,
        /// What worked before the trial and does not work now.
        pub waiting_for: Vec<String>,
        /// Failed probes that do not stop the trial.
        pub warnings: Vec<String>,
    }

    /// The result of starting, confirming or reverting a trial.
    pub struct TrialResult {
        /// The running settings or the files have changed; after a mere check, they would.
        pub changed: bool,
        /// `unchanged`, `checked`, `invalid`, `failed`, or the state of the trial.
        pub result: String,
        /// What went wrong, one line for each cause.
        pub error: Option<String>,
        /// The files that differ, relative to the configuration's folder.
        pub files: Vec<String>,
        /// Settings that are valid and probably not meant, and data that new limits remove.
        pub warnings: Vec<String>,
        /// The state afterwards.
        pub configuration: ConfigurationStatus,
    }
}
