//! Starts tasks with little machine code.
//!
//! tokio compiles its task harness anew for each type of future or closure, at about 5 KiB a copy. Behind a box they
//! all share one. The tasks that read and write clients' sockets call tokio directly, which saves them the box.

use std::any::Any;
use std::pin::Pin;

use tokio::task::{JoinError, JoinHandle};

/// Runs a future on this thread.
pub(crate) fn spawn_local<T: 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    let boxed: Pin<Box<dyn Future<Output = T>>> = Box::pin(future);
    tokio::task::spawn_local(boxed)
}

/// Runs blocking work on the runtime's pool. It starts at once, and goes on if nobody awaits its result.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    // The result is boxed too, since nearly every caller has a type of its own.
    let boxed: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
    let task = tokio::task::spawn_blocking(boxed);
    async { task.await.map(|result| *result.downcast().expect("the closure above returns a T")) }
}
