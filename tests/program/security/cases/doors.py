"""Indirect ways in: web pages, proxies, dead letters, TLS tickets; lockouts; and what the audit log tells."""

import contextlib
import http.server
import json
import os
import queue
import signal
import socket
import ssl
import subprocess
import threading
import time
from pathlib import Path

import pika
from harness import CLOSED, HOST, OTHER, PATIENCE, PORTS, Amqp, Http, Mqtt, dial, same, tls, until, upgrade

FOREIGN = {"Origin": "https://foreign.test"}


def foreign_pages_get_nothing_from_the_browser(gateway):
    gateway.secure("ann")
    gateway.users("ann").start()
    for caller, way in [(Http("ann"), "http"), (Http(way="https", certificate="ann"), "https")]:
        for headers in [FOREIGN, {"Origin": "null"}, {"Origin": f"http://{HOST}:3000"}, {"Sec-Fetch-Site": "same-site"}]:
            same([caller.status(line, headers) for line in ["POST publish?topic=a", "GET status"]], [403, 403], headers)
        same(caller.status("POST publish?topic=a", {"Origin": f"{way}://{HOST}:{PORTS[way]}"}), 200)
        same(caller.status("GET /", {"Sec-Fetch-Site": "cross-site"}), 200, "a link to the page")
    same(upgrade(dial("wss", certificate="ann"), FOREIGN), 403)
    same(upgrade(dial("ws"), FOREIGN), 101, "a dashboard that has to know a password")
    for name in ["http", "ws", "wss"]:
        gateway.set(f"listener.{name}", origins=["https://board.test"])
    gateway.reload()
    for headers, expected in [({"Origin": "https://board.test"}, [200, 101, 101]), (FOREIGN, [403, 403, 403])]:
        sockets = [upgrade(link, headers) for link in [dial("ws"), dial("wss", certificate="ann")]]
        same([Http("ann").status(headers=headers), *sockets], expected)


def a_foreign_page_gets_past_a_websocket_only_with_a_password(gateway):
    gateway.users("ann").start()
    remembered = FOREIGN | Http("ann").headers
    assert Mqtt(way="ws", headers=remembered).code >= 0x80, "the browser's login counts for nothing"
    dashboard, waiting = Mqtt("ann", way="ws", headers=FOREIGN), dial("ws")
    same((dashboard.code, upgrade(waiting, FOREIGN)), (0, 101))
    assert "any web page" in gateway.verb("check-config")
    gateway.set("listener.ws", allow_anonymous=True).write()
    assert "any web page" not in gateway.verb("reload")
    with contextlib.suppress(*CLOSED):
        waiting.sendall(b"\x82\x8e\0\0\0\0" + b"\x10\x0c\0\4MQTT\4\2\0\0\0\0")
        assert b"\x20\2\0\0" not in waiting.recv(100), "a page that waited for the reload got in"
    assert dashboard.lives()
    assert "any web page" not in gateway.set("listener.ws", allow_anonymous=False, origins=["*"]).reload()


PAGE = """<form method=post target=_blank action="http://GATEWAY/api/v1/publish?topic=form"></form>
<script type=module>
const tell = what => fetch("/tell/" + what).then(() => location.reload());
const load = async open => {
  const tab = window.open("", "tab" + performance.now());
  open(tab);
  // Its address cannot be read any more once the gateway has answered.
  try { while (tab.location.href) await new Promise(go => setTimeout(go, 20)); } catch {}
};
await load(tab => tab.location = "http://ann:ann@GATEWAY/");
await load(tab => { document.forms[0].target = tab.name; document.forms[0].submit(); });
const socket = new WebSocket("ws://SOCKET/mqtt", "mqtt");
socket.onopen = () => tell("open");
socket.onerror = () => tell("refused");
</script>"""


def a_real_browser_lends_its_login_to_listed_pages_only(gateway):
    told = queue.Queue()
    page = PAGE.replace("GATEWAY", f"{HOST}:{PORTS['http']}").replace("SOCKET", f"{HOST}:{PORTS['ws']}")
    again = threading.Semaphore(0)

    class Site(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path.startswith("/tell/"):
                told.put(self.path.removeprefix("/tell/"))
                again.acquire()
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n" + page.encode())

    site = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    origin = f"http://foreign.test:{site.server_port}"
    gateway.users("ann").set("listener.ws", allow_anonymous=True).start()
    watcher = Mqtt("ann")
    assert watcher.subscribe("#")
    flags = "headless no-sandbox disable-gpu disable-dev-shm-usage disable-popup-blocking no-proxy-server"
    flags += " disable-background-networking disable-component-update user-data-dir=profile"
    names = f"--host-resolver-rules=MAP foreign.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE {HOST}"
    command = ["chromium", *(f"--{flag}" for flag in flags.split()), names, origin]
    browser = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
    try:
        same((told.get(timeout=3 * PATIENCE), watcher.topics()), ("refused", []))
        # The same page gets through once it is listed, so it was the gateway that stopped it.
        gateway.set("listener.ws", origins=[origin]).set("listener.http", origins=[origin]).reload()
        again.release()
        same((told.get(timeout=2 * PATIENCE), watcher.topics()), ("open", ["form"]))
    finally:
        os.killpg(browser.pid, signal.SIGKILL)
        browser.wait()


def a_proxy_does_not_make_strangers_local(gateway):
    gateway.start()
    routes = ["GET status", "GET denials", "GET backup", "POST reload"]

    def answers(headers=None, **options):
        return [Http(**options).status(route, headers) for route in routes]

    for name in ["X-Forwarded-For", "Forwarded", "X-Real-IP", "Via"]:
        same(answers({name: "192.0.2.7"}), [403] * 4, name)
        same(upgrade(dial("ws"), {name: "192.0.2.7"}), 403, name)
    same(answers(), [200] * 4)
    gateway.logged("WARN", "auth.loopback_admin")
    gateway.set("listener.http", origins=["https://gateway.test"]).reload()
    same(answers({"X-Forwarded-For": "192.0.2.7", "Host": "gateway.test"}), [200, 403, 403, 403])
    gateway.set("auth", loopback_admin="deny").reload()
    same((answers(), answers(way="state/control.sock")), ([200, 403, 403, 403], [200] * 4))
    gateway.set("auth", loopback_admin="allow").kill().start()
    assert answers() == [200] * 4 and "loopback_admin" not in gateway.log()


def http_1_1_needs_one_host(gateway):
    gateway.start()
    for rest, status in [("1.1", b"400"), ("1.1\r\nHost: a\r\nHost: b", b"400"), ("1.0", b"200")]:
        link = dial("http")
        link.sendall(f"GET /healthz HTTP/{rest}\r\n\r\n".encode())
        same(link.recv(100).split()[1], status, rest)


def indirect_ways_into_a_queue_need_the_right_of_the_direct_one(gateway):
    gateway.users("root", "eve").rules(root="queue *, exchange *", eve="queue eve*, exchange eve*").start()
    root, eve = Amqp("root"), Amqp("eve")
    assert root.may("queue_declare", "payroll") and eve.may("queue_declare", "eve.dead")
    keyless = {"x-dead-letter-exchange": "", "x-message-ttl": 0}
    assert not eve.may("queue_declare", "eve.q", arguments=keyless)
    assert not eve.may("queue_declare", "eve.q", arguments=keyless | {"x-dead-letter-routing-key": "payroll"})
    assert not eve.may("exchange_declare", "eve.other", arguments={"alternate-exchange": "amq.fanout"})
    assert root.may("queue_declare", "retries", arguments=keyless)
    copies = pika.BasicProperties(headers={"CC": ["payroll"], "BCC": ["payroll"]})
    assert not eve.may("basic_publish", "", "eve.dead", b"1", copies)
    assert eve.may("queue_declare", "eve.q", arguments=keyless | {"x-dead-letter-routing-key": "eve.dead"})
    assert eve.may("exchange_declare", "eve.x", "fanout") and eve.may("queue_bind", "eve.q", "eve.x")
    assert not eve.may("queue_bind", "payroll", "eve.x")
    assert eve.may("basic_publish", "eve.x", "payroll", b"1", copies)
    until(lambda: eve.may("basic_get", "eve.dead") and eve.result[0], "the dead letter")
    if eve.may("exchange_declare", "eve.default", arguments={"alternate-exchange": ""}):
        eve.may("basic_publish", "eve.default", "payroll", b"1")
    assert root.may("basic_get", "payroll") and root.result[0] is None


def a_ticket_does_not_outlive_its_certificate(gateway):
    authority = gateway.secure()
    gateway.start()
    end = int(time.time()) + 4
    authority.issue("brief", time.strftime("-enddate %y%m%d%H%M%SZ", time.gmtime(end)))

    def connect(context, session=None):
        link = socket.create_connection((HOST, PORTS["mqtts"]), PATIENCE)
        try:
            return Mqtt(link=context.wrap_socket(link, server_hostname=HOST, session=session)).link
        except CLOSED:
            return None

    tickets = []
    for version in [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]:
        context = tls("brief")
        context.maximum_version = version
        first = connect(context)
        second = connect(context, first.session)
        assert second.session_reused
        tickets.append((context, second, first))
    time.sleep(max(0, end + 1.1 - time.time()))
    same([connect(context, link.session) for context, link, _ in tickets], [None, None])


def guess(user, times):
    for number in range(times):
        same(Mqtt(user, f"wrong{number}", client="neighbour").code, 0x86)


def a_neighbour_locks_no_device_out_and_a_new_password_lifts_a_lock(gateway):
    gateway.users("ann", "bob").start()
    same(Mqtt("ann", client="boiler").code, 0)
    guess("ann", 10)
    same((Mqtt("ann").code, Http("ann").status()), (0, 200), "a user who has come from this address")
    guess("ann", 90)
    same((Mqtt("ann").code, Http("ann").status(), Mqtt("ann", client="boiler").code), (0x86, 401, 0))
    guess("bob", 10)
    same((Mqtt("bob").code, Mqtt("bob", source=OTHER).code), (0x86, 0))
    gateway.users("ann", bob="new").reload()
    same((Mqtt("bob", "new").code, Mqtt("ann").code), (0, 0x86))


def the_audit_log_names_user_address_and_way(gateway):
    gateway.users("ann", "root").rules(ann="topic a").set("auth", admins=["root"]).set("log", format="json")
    gateway.start()
    ann = Mqtt("ann", client="plc 7", source=OTHER)
    assert not ann.publish("valves/1") and not Amqp("ann").may("queue_declare", "payroll")
    ann.leave()
    assert Mqtt("ann", "hunter2", way="ws").code and Http("ann", "hunter2").status() == 401
    same([Http(user).status("POST reload") for user in ["ann", "root"]], [403, 200])
    gateway.verb("backup backup.tar")
    for _ in range(150):
        Mqtt("root", source="127.0.0.3").leave()
    gateway.set("log", connections=False).reload()
    Mqtt("ann", client="unlogged").leave()
    gateway.process.terminate()
    gateway.process.wait()
    lines = [json.loads(line) for line in gateway.log().splitlines()]
    told = [" ".join(line.get(key, "-") for key in ["audit", "way", "user", "address", "detail"]) for line in lines]
    for expected in [
        "login mqtt ann 127.0.0.2 -",
        "denied mqtt ann 127.0.0.2 publish valves/1",
        "logout mqtt ann 127.0.0.2 client disconnected",
        "denied amqp ann 127.0.0.1 configure queue payroll",
        "login_refused ws ann 127.0.0.1",
        "login_refused http ann 127.0.0.1",
        "login http root 127.0.0.1",
        "denied http ann 127.0.0.1 403 POST /api/v1/reload",
        "administration http root 127.0.0.1 200 POST /api/v1/reload",
        f"administration control - unix:uid={os.geteuid()} 200 GET /api/v1/backup",
    ]:
        same(sum(line.startswith(expected) for line in told), 1, expected)
    left_out = [line["count"] for line in lines if line.get("audit") == "login" and "count" in line]
    same((told.count("login mqtt root 127.0.0.3 -"), left_out), (100, ["50"]))
    assert "plc 7" in gateway.log() and "hunter2" not in gateway.log() and "unlogged" not in gateway.log()


def passwords_without_tls_beyond_loopback_are_warned_of(gateway):
    gateway.users().set("listener.wide", kind="mqtt", bind="0.0.0.0:0").start()
    [warning] = gateway.logged("WARN", "without TLS")
    assert "wide" in warning


def paho_c_gets_a_burst_over_websocket(gateway):
    source = Path(__file__).with_name("paho_burst.c")
    subprocess.run(["cc", "-o", "burst", source, "-lpaho-mqtt3c"], check=True)
    gateway.start()
    sizes, publisher = [10] * 25 + [20_000, 100_000] + [200] * 23, Mqtt()
    for number, size in enumerate(sizes):
        assert publisher.publish(f"burst/{number:02}", b"x" * size, retain=True)
    done = subprocess.run(["./burst", f"ws://{HOST}:{PORTS['ws']}/mqtt", "50"], capture_output=True, env={})
    same(list(map(int, done.stdout.split())), sizes)


def systemd_hands_over_unix_sockets_and_listens_in_the_abstract(gateway):
    name, path = f"gatewayd-test-{os.getpid()}", os.path.abspath("mqtt.sock")
    manager, handed = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM), socket.socket(socket.AF_UNIX)
    manager.bind("\0" + name)
    manager.settimeout(PATIENCE)
    handed.bind(path)
    handed.listen()
    os.chmod(path, 0o606)
    script = f'LISTEN_PID=$$ LISTEN_FDS=1 NOTIFY_SOCKET=@{name} exec "$@" 3<&0'
    gateway.set("listener.local", kind="mqtt", bind="unix:" + path).start(["sh", "-c", script, "sh"], stdin=handed)
    until(lambda: b"READY=1" in manager.recv(4096), "readiness")
    gateway.reload()
    same(Mqtt(way="mqtt.sock").code, 0)
    gateway.process.terminate()
    same((gateway.process.wait(), os.stat(path).st_mode & 0o777), (0, 0o606), "the file stays systemd's")
