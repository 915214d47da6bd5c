//! A gatewayd process for a test: its own state folder, configuration and free ports on loopback, its output
//! kept for the failure message. Killed and removed when dropped.

use std::fs;
use std::io::{self, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use gateway_bench::ledger::Broker;
use gateway_bench::process::Server;
use rustix::process::{Pid, Signal, kill_process};

/// Longest wait for a start, a stop or an expected line.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// Longest wait between the first bound listener and the first connection that is served.
const SERVED_WITHIN: Duration = Duration::from_secs(5);

/// The program under test: this build's, or the one that `GATEWAYD_PROGRAM` names, such as an earlier
/// release.
pub fn program() -> &'static str {
    static OTHER: LazyLock<Option<String>> = LazyLock::new(|| std::env::var("GATEWAYD_PROGRAM").ok());
    OTHER.as_deref().unwrap_or(env!("CARGO_BIN_EXE_gatewayd"))
}

pub struct Daemon {
    folder: PathBuf,
    mqtt: SocketAddr,
    amqp: SocketAddr,
    http: SocketAddr,
    server: Option<Server>,
}

impl Daemon {
    /// Writes the configuration with `extra` appended; nothing is started.
    pub fn new(name: &str, extra: &str) -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        // Short, since the path of a Unix socket has 107 bytes at most.
        let name = format!("{name:.14}-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::remove_dir_all(&folder).ok();
        fs::create_dir_all(&folder).expect("the folder for temporary files can be written");
        let daemon =
            Self { mqtt: free_address(), amqp: free_address(), http: free_address(), folder, server: None };
        daemon.configure(extra);
        daemon
    }

    /// The same, started and listening.
    pub fn started(name: &str, extra: &str) -> Self {
        let mut daemon = Self::new(name, extra);
        daemon.start_listening();
        daemon
    }

    /// Writes the configuration anew; it counts from the next start on.
    pub fn configure(&self, extra: &str) {
        let (mqtt, amqp, http, state) = (self.mqtt, self.amqp, self.http, self.state());
        let text = format!(
            "[listener.mqtt]\nbind = \"{mqtt}\"\n[listener.amqp]\nbind = \"{amqp}\"\n[listener.http]\nbind = \"{http}\"\n\
             [storage]\npath = \"{}\"\n{extra}\n",
            state.display()
        );
        fs::write(self.config(), text).expect("the configuration can be written");
    }

    pub fn start_listening(&mut self) {
        let started = self.start().and_then(|()| self.wait_listening());
        started.unwrap_or_else(|error| panic!("gatewayd does not start: {error}\n{}", self.log()));
    }

    /// SIGKILL and a new start.
    pub fn kill_and_restart(&mut self) {
        self.kill().expect("a child can be killed");
        self.start_listening();
    }

    /// SIGTERM; panics unless the process ends by itself with status 0.
    pub fn terminate(&mut self) {
        let mut server = self.server.take().expect("the daemon runs");
        let clean = server.terminate(PATIENCE);
        assert!(matches!(clean, Ok(true)), "SIGTERM did not end gatewayd cleanly: {clean:?}\n{}", self.log());
    }

    /// Runs `gatewayd VERB...` with this configuration to its end.
    pub fn command(&self, arguments: &[&str]) -> Output {
        let (verb, rest) = arguments.split_first().expect("a verb is given");
        let mut command = Command::new(program());
        command.env("GATEWAYD_CLOCK", "trusted").env("TZ", "UTC");
        command.arg(verb).arg("--config").arg(self.config()).args(rest);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("gatewayd can be run");
        // A command with more output than a pipe holds would wait for its reader.
        let read_all = |mut pipe: Box<dyn Read + Send>| {
            std::thread::spawn(move || {
                let mut bytes = Vec::new();
                pipe.read_to_end(&mut bytes).map(|_| bytes).expect("a child's output can be read")
            })
        };
        let stdout = read_all(Box::new(child.stdout.take().expect("the output is piped")));
        let stderr = read_all(Box::new(child.stderr.take().expect("the errors are piped")));
        let start = Instant::now();
        while child.try_wait().expect("a child can be waited for").is_none() && start.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(2));
        }
        // Already gone, or it would never end by itself; the status tells which.
        child.kill().ok();
        let status = child.wait().expect("a child can be waited for");
        let [stdout, stderr] = [stdout, stderr].map(|reader| reader.join().expect("a pipe was read"));
        Output { status, stdout, stderr }
    }

    /// Everything that the daemon has written so far.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }

    /// Waits until the log holds `text`; returns the first line that does.
    pub fn wait_for_log(&self, text: &str) -> String {
        let start = Instant::now();
        loop {
            if let Some(line) = self.log().lines().find(|line| line.contains(text)) {
                return line.to_owned();
            }
            assert!(start.elapsed() < PATIENCE, "the log never said {text:?}:\n{}", self.log());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub const fn mqtt(&self) -> SocketAddr {
        self.mqtt
    }

    pub const fn amqp(&self) -> SocketAddr {
        self.amqp
    }

    pub const fn http(&self) -> SocketAddr {
        self.http
    }

    /// The running process.
    pub fn pid(&self) -> u32 {
        self.server.as_ref().expect("the daemon runs").pid()
    }

    /// The folder of this test: state, configuration, log, and what else the test puts there.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn state(&self) -> PathBuf {
        self.folder.join("state")
    }

    /// Writes an ACL file and users with the password `secret`; returns the `[auth]` table that names them.
    pub fn write_users(&self, users: &[&str], acl: &str) -> String {
        let hash = gatewayd_auth::hash_password(b"secret", [7; gatewayd_auth::SALT_BYTES], 1);
        let lines: Vec<_> = users.iter().map(|user| format!("{user}:{hash}\n")).collect();
        fs::write(self.folder.join("passwd"), lines.concat()).expect("the test's folder can be written");
        fs::write(self.folder.join("acl"), acl).expect("the test's folder can be written");
        "[auth]\npassword_file = 'passwd'\nacl_file = 'acl'\n".to_owned()
    }

    pub fn config(&self) -> PathBuf {
        self.folder.join("gateway.toml")
    }
}

impl Broker for Daemon {
    fn start(&mut self) -> io::Result<()> {
        let command = format!(
            "env GATEWAYD_CLOCK=trusted TZ=UTC {} run --config {}",
            program(),
            self.config().display()
        );
        self.server = Some(Server::spawn(&command, Some(&self.folder.join("log")))?);
        Ok(())
    }

    fn wait_listening(&mut self) -> io::Result<()> {
        let server = self.server.as_mut().ok_or_else(|| io::Error::other("the daemon is not started"))?;
        server.wait_listening(self.mqtt, PATIENCE)?;
        wait_until_served(self.mqtt);
        Ok(())
    }

    fn kill(&mut self) -> io::Result<()> {
        self.server.take().map_or(Ok(()), |mut server| server.kill())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the log of gatewayd in {}:\n{}", self.folder.display(), self.log());
        }
        self.server = None;
        fs::remove_dir_all(&self.folder).ok();
    }
}

/// The daemon binds its listeners one by one, and serves none before all are bound. So once it has answered the end of
/// a connection, the other listeners are there too. Whether it answers at all is for the test to check.
fn wait_until_served(address: SocketAddr) {
    let Ok(mut probe) = TcpStream::connect(address) else { return };
    if probe.set_read_timeout(Some(SERVED_WITHIN)).and_then(|()| probe.shutdown(Shutdown::Write)).is_ok() {
        probe.read_to_end(&mut Vec::new()).ok();
    }
}

/// An address that nobody has: a loopback address of this test process alone, and a port below the range from
/// which the system takes ports of outgoing connections, so that nobody takes it between two lives of a
/// daemon.
///
/// It is not tried out with a listener: a process that another thread starts meanwhile would hold that for a
/// moment too, take connections that are meant for the daemon, and reset them.
pub fn free_address() -> SocketAddr {
    static NEXT: AtomicU16 = AtomicU16::new(20_000);
    // A process identifier has 22 bits at most: 127.64.0.0 to 127.127.255.255.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    SocketAddr::from(([127, 64 + high % 64, middle, low], NEXT.fetch_add(1, Ordering::Relaxed)))
}

/// Waits until `holds` does; `what` says what that means.
#[track_caller]
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < PATIENCE, "waited in vain for: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Sends a signal to a process that the test has started.
pub fn signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.cast_signed()).expect("no child is process 0"), signal).expect("it runs");
}

/// The number in the environment variable `name`, if that is set.
pub fn number_from(name: &str) -> Option<usize> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}: write a number")))
}
