//! Small, slow and old devices, beside Mosquitto: BearSSL with small buffers, a modem that pauses, and firmware
//! for MQTT 3.1.

#[path = "../../program/devices/old_firmware.rs"]
mod old_firmware;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::authority::{Authority, Secured};
use crate::daemon::{free_address, wait_until};
use crate::tool::Tool;

const CLEAN: &[u8] = b"\x10\x0f\0\x04MQTT\x04\x02\0\0\0\x03esp";
const PERSISTENT: &[u8] = b"\x10\x0f\0\x04MQTT\x04\0\0\0\0\x03kep";
const CONNACK: &[u8] = b"\x20\x02\0\0";
const SUBSCRIBE_RETAINED: &[u8] = b"\x82\x08\0\x01\0\x03r/#\0";
/// CONNACK, SUBACK, and twelve values of 100 bytes.
const RETAINED_BYTES: usize = 4 + 5 + 12 * 108;

/// A gateway with TLS, and the BearSSL client.
struct Site(Secured);

impl Site {
    fn new(name: &str, listener_keys: &str) -> Self {
        let secured = Secured::started(name, listener_keys, "");
        secured.authority.openssl(&["x509", "-in", "ca.pem", "-outform", "der", "-out", "ca.der"]);
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/peers/devices/bearssl_client.c");
        let mut compiler = Command::new("cc");
        compiler.arg("-o").arg(secured.authority.path("client")).args([source, "-lbearssl"]);
        assert!(compiler.status().unwrap().success(), "libbearssl-dev is installed");
        Self(secured)
    }

    /// Starts Mosquitto with the gateway's certificate. Returns its plain address and that with TLS.
    fn mosquitto(&self) -> (Tool, SocketAddr, SocketAddr) {
        let [plain, secure] = [(); 2].map(|()| free_address());
        let [cert, key, file] =
            ["server.pem", "server.key", "mosquitto.conf"].map(|name| self.0.authority.text(name));
        let listeners =
            format!("listener {} {}\nlistener {} {}", plain.port(), plain.ip(), secure.port(), secure.ip());
        std::fs::write(
            &file,
            format!("user root\nallow_anonymous true\n{listeners}\ncertfile {cert}\nkeyfile {key}\n"),
        )
        .unwrap();
        let mosquitto = Tool::start(&self.0.daemon, "mosquitto", &["-c", &file]);
        wait_until("Mosquitto", || TcpStream::connect(secure).is_ok());
        (mosquitto, plain, secure)
    }

    /// What the device receives, or its error.
    fn device(
        &self,
        broker: SocketAddr,
        arguments: (usize, &str),
        sent: &[&[u8]],
        answer_bytes: usize,
    ) -> Result<Vec<u8>, String> {
        let (buffer_bytes, manner) = arguments;
        let mut command = Command::new(self.0.authority.path("client"));
        command.args([broker.ip().to_string(), broker.port().to_string(), self.0.authority.text("ca.der")]);
        command.args([&buffer_bytes.to_string(), &answer_bytes.to_string(), manner]);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(&sent.concat()).unwrap();
        let done = child.wait_with_output().unwrap();
        if done.status.success() { Ok(done.stdout) } else { Err(String::from_utf8(done.stderr).unwrap()) }
    }
}

/// Publishes values of 100 bytes with QoS 1 on `LEVEL/00` and so on.
fn publish(broker: SocketAddr, level: char, count: u8, is_retained: bool) {
    let mut stream = TcpStream::connect(broker).unwrap();
    stream.write_all(CLEAN).unwrap();
    for number in 0..count {
        let topic = format!("{level}/{number:02}");
        let head = [0x32 | u8::from(is_retained), 108, 0, 4];
        stream.write_all(&[&head, topic.as_bytes(), &[0, number + 1], &[b'x'; 100]].concat()).unwrap();
    }
    stream.read_exact(&mut vec![0; 4 + 4 * usize::from(count)]).unwrap();
}

fn values_in(answer: &[u8]) -> usize {
    answer.split(|byte| *byte != b'x').filter(|run| run.len() == 100).count()
}

#[test]
fn bearssl_with_small_buffers_gets_its_retained_values_and_its_session_as_from_mosquitto() {
    let site = Site::new("bearssl", "");
    let (_mosquitto, plain, secure) = site.mosquitto();
    for (plain, secure) in [(plain, secure), (site.0.daemon.mqtt(), site.0.mqtts)] {
        publish(plain, 'r', 12, true);
        for buffer_bytes in [512, 1024, 4096] {
            let answer =
                site.device(secure, (buffer_bytes, ""), &[CLEAN, SUBSCRIBE_RETAINED], RETAINED_BYTES);
            assert_eq!(answer.map(|answer| values_in(&answer)), Ok(12), "{secure} {buffer_bytes}");
        }
        site.device(secure, (1024, ""), &[PERSISTENT, b"\x82\x08\0\x01\0\x03q/#\x01"], 4 + 5).unwrap();
        publish(plain, 'q', 15, false);
        let answer = site.device(secure, (1024, ""), &[PERSISTENT], 4 + 15 * 110);
        assert_eq!(answer.map(|answer| values_in(&answer)), Ok(15), "{secure}");
        old_firmware::is_taken_by(plain, 100);
    }
}

#[test]
fn a_key_caps_the_records_for_a_device_that_announces_nothing() {
    for (keys, expected) in [("", Err(true)), ("tls_record_bytes_max = 512", Ok(12))] {
        let site = Site::new("bearssl-mute", keys);
        publish(site.0.daemon.mqtt(), 'r', 12, true);
        let answer = site.device(site.0.mqtts, (512, "mute"), &[CLEAN, SUBSCRIBE_RETAINED], RETAINED_BYTES);
        assert_eq!(
            answer.map(|answer| values_in(&answer)).map_err(|why| why.contains("too large")),
            expected
        );
    }
}

#[test]
fn openssl_gets_no_record_above_the_length_that_it_announces() {
    let secured = Secured::started("fragment-length", "", "");
    publish(secured.daemon.mqtt(), 'r', 12, true);
    for version in ["-tls1_2", "-tls1_3"] {
        let mut command = Command::new("openssl");
        command.args([
            "s_client",
            "-quiet",
            "-maxfraglen",
            "512",
            version,
            "-connect",
            &secured.mqtts.to_string(),
        ]);
        let trace = secured.authority.path("trace");
        command
            .args(["-msg", "-msgfile"])
            .arg(&trace)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        input.write_all(&[CLEAN, SUBSCRIBE_RETAINED].concat()).unwrap();
        let mut answer = [0; RETAINED_BYTES];
        child.stdout.as_mut().unwrap().read_exact(&mut answer).unwrap();
        input.write_all(b"\xe0\0").unwrap();
        child.wait().unwrap();
        let trace = std::fs::read_to_string(trace).unwrap();
        let headers = trace
            .lines()
            .zip(trace.lines().skip(1))
            .filter(|(line, _)| line.starts_with("<<<") && line.contains("RecordHeader"));
        let length = |(_, bytes): (_, &str)| {
            usize::from_str_radix(&bytes.split_whitespace().skip(3).collect::<String>(), 16).unwrap()
        };
        // Encryption adds at most 24 bytes.
        assert!((512..=536).contains(&headers.map(length).max().unwrap()), "{trace}");
        assert_eq!(values_in(&answer), 12);
    }
}

#[test]
fn a_device_that_cannot_get_in_leaves_a_line_that_says_what_it_needs() {
    let site = Site::new("bearssl-refused", "");
    let Secured { daemon, mqtts, authority, .. } = &site.0;
    for (manner, words) in [
        (
            "rsa-exchange",
            "offers only RSA key exchange (0x003c 0x009c); it needs ECDHE with AES-GCM or ChaCha20",
        ),
        ("rsa-only", "takes only RSA certificates, and tls.server.cert has an EC key"),
        ("cbc", "offers only ECDHE with CBC"),
        ("tls-1.0", "offers only TLS 1.0; it needs TLS 1.2 or 1.3"),
    ] {
        site.device(*mqtts, (1024, manner), &[CLEAN], 4).unwrap_err();
        daemon.wait_for_log(words);
    }
    let other = Authority::new(&daemon.folder().join("other"));
    other.openssl(&["x509", "-in", "ca.pem", "-outform", "der", "-out", &authority.text("ca.der")]);
    site.device(*mqtts, (1024, ""), &[CLEAN], 4).unwrap_err();
    daemon.wait_for_log(
        "tls.server.cert: it needs the CA's certificate, the right time, and one of the names [127.",
    );
    TcpStream::connect(mqtts).unwrap().write_all(CLEAN).unwrap();
    daemon.wait_for_log("without the key tls, or TLS turned on in the client");
}

#[test]
fn a_modem_may_pause_for_twelve_seconds_before_its_connect_or_in_its_handshake() {
    let site = Site::new("modem", "");
    let pause = || std::thread::sleep(Duration::from_secs(12));
    let modem = std::net::TcpListener::bind(free_address()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut stream = TcpStream::connect(site.0.daemon.mqtt()).unwrap();
            pause();
            stream.write_all(PERSISTENT).unwrap();
            let mut answer = [0; 4];
            stream.read_exact(&mut answer).unwrap();
            assert_eq!(answer, CONNACK);
        });
        scope.spawn(|| {
            let (device, _) = modem.accept().unwrap();
            let gateway = TcpStream::connect(site.0.mqtts).unwrap();
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    drop(std::io::copy(&mut &device, &mut &gateway));
                    drop(gateway.shutdown(std::net::Shutdown::Both));
                });
                pause();
                drop(std::io::copy(&mut &gateway, &mut &device));
            });
        });
        assert_eq!(site.device(modem.local_addr().unwrap(), (1024, ""), &[CLEAN], 4).as_deref(), Ok(CONNACK));
    });
}
