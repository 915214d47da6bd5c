//! A group of threads that is stopped and joined when it is dropped.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

/// The longest time that a thread waits before it looks at its flags again.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A boolean that one thread sets and others read. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Flag(Arc<AtomicBool>);

impl Flag {
    pub fn set(&self, value: bool) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Threads that share one stop flag.
#[derive(Default)]
pub(super) struct Threads {
    stop: Flag,
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    /// Runs `work` on a new thread. It must return soon after the flag that it is given is set.
    pub fn spawn(&mut self, name: &str, work: Box<dyn FnOnce(&Flag) + Send>) -> io::Result<()> {
        let stop = self.stop.clone();
        let handle = Builder::new().name(name.to_owned()).spawn(move || work(&stop))?;
        self.handles.push(handle);
        Ok(())
    }

    /// How many of the threads have not returned yet.
    pub fn running(&mut self) -> usize {
        self.handles.retain(|handle| !handle.is_finished());
        self.handles.len()
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.stop.set(true);
        for handle in self.handles.drain(..) {
            drop(handle.join());
        }
    }
}
