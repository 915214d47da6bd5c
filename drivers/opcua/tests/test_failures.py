"""Whatever happens to the server, no wrong value comes, and readings resume by themselves."""

import signal
import socket
import subprocess
import sys
import time

import pytest
from peers import HERE, SERVERS, Driver, nodes


@pytest.mark.parametrize("kind", SERVERS)
def test_a_restart_with_moved_namespaces(kind, own_plc, connect):
    plc = own_plc(kind)
    busy, idle = connect(plc), connect(plc)
    assert busy.read() == idle.read() == {"pressure": 4.2}

    plc.kill()
    assert "_problem" in busy.read()
    assert "Connection refused" in busy.read()["_problem"]

    plc.start(has_decoy=True)
    assert busy.next_reading() == idle.read() == {"pressure": 4.2}


def test_a_program_that_is_loaded_within_a_session(own_plc, connect):
    plc = own_plc("asyncua")
    driver = connect(plc, nodes=nodes("Press.Pressure", "Odd.Late"))
    assert driver.read()["_errors"] == {"late": "BadNodeIdUnknown"}

    plc.tell("add")
    assert driver.read() == {"pressure": 4.2, "late": 7}

    # The plant's URI now belongs to the namespace whose pressure is 666.
    plc.tell("renumber")
    assert driver.read()["pressure"] == 666
    assert plc.count("session") == 1


def test_a_frozen_server(plc, connect):
    reader, writer = (connect(plc, timeout="2s", nodes=nodes("Press.Target")) for _ in range(2))
    assert reader.next_reading() == writer.next_reading() == {"target": 45}

    plc.process.send_signal(signal.SIGSTOP)
    try:
        assert "refused" in writer.write("target", 50)
        # First within the session, and then while connecting.
        for _ in range(2):
            assert "does not answer" in reader.read()["_problem"]
    finally:
        plc.process.send_signal(signal.SIGCONT)
    assert reader.next_reading() == writer.next_reading() == {"target": 45}


@pytest.mark.parametrize(("kind", "clock_ahead_h"), [("node", 0), ("asyncua", 0), ("asyncua", 24)])
def test_a_channel_with_a_short_lifetime_is_renewed(kind, clock_ahead_h, own_plc, connect):
    plc = own_plc(kind, lifetime_ms=3000, clock_ahead_h=clock_ahead_h)
    driver = connect(plc)
    for pause_s in [0.2] * 20 + [7, 0]:
        assert driver.read() == {"pressure": 4.2}
        time.sleep(pause_s)

    assert plc.count("session") == 1
    assert kind == "node" or 5 <= plc.count("token") <= 12


def test_a_write_without_an_answer_is_unknown_and_not_repeated(own_plc, connect):
    plc = own_plc("asyncua", dies_at_write=True)
    driver = connect(plc, nodes=nodes("Press.Target"))
    assert "unknown" in driver.write("target", 50)

    plc.kill()
    plc.start()
    assert driver.next_reading() == {"target": 45}
    assert plc.count("write") == 0


def test_a_slow_server_gets_no_expired_write(programmed, stack):
    plc = programmed([[["run"], 0]])
    driver = stack.enter_context(Driver(plc.browsed_settings()))
    driver.read()

    plc.change(read_s=0.7)
    assert "expired" in driver.write("run", 1, expires_in_ms=1000)["refused"]
    plc.change(read_s=0)
    assert "expired" in driver.write("run", 2, expires_in_ms=0)["refused"]
    assert driver.write("run", 3, expires_in_ms=2**64 - 1, idle_ms=2**64 - 1)["value"] == 3
    assert plc.writes() == [[["run"], 3]]


def test_a_write_expires_while_the_driver_stands_still(plc, connect):
    driver = connect(plc, nodes=nodes("Press.Target"))
    driver.read()
    time.sleep(1.2)
    assert driver.write("target", 45, expires_in_ms=1000, idle_ms=1200)["value"] == 45

    driver.process.send_signal(signal.SIGSTOP)
    driver.send({"write": 9, "field": "target", "value": 45, "expires_in_ms": 1000, "idle_ms": 0})
    time.sleep(1.2)
    driver.process.send_signal(signal.SIGCONT)
    assert "expired" in driver.answer()["refused"]


def test_a_write_expires_while_the_token_is_renewed(own_plc, connect):
    # The namespaces are read at the start and right before the write. During that second read, the token falls due.
    plc = own_plc("asyncua", lifetime_ms=5000, namespaces_s=2, renewal_s=3)
    driver = connect(plc, nodes=nodes("Press.Target"), timeout="20s", security="none", server=None)
    assert "expired" in driver.write("target", 50, expires_in_ms=6000)["refused"]
    assert plc.count("write") == 0


def test_a_lost_write_is_not_sent_again_after_it_has_expired(tmp_path):
    subprocess.run(["unshare", "-rn", sys.executable, HERE / "cable_pull.py", tmp_path], check=True, timeout=150)


def test_a_failed_read_back_is_unknown_unless_the_node_is_write_only(programmed, stack):
    plc = programmed([[["run"], 0]], status_after_write="BadCommunicationError")
    driver = stack.enter_context(Driver(plc.browsed_settings()))
    reply = driver.write("run", 1)
    assert "BadCommunicationError" in reply.pop("unknown")
    assert reply == {"written": True, "previous": 0}

    plc.change(status=None, status_after_write="BadNotReadable")
    assert driver.write("run", 2) == {"previous": 1}


def test_a_port_of_another_service(stack):
    listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(30)
    url = f"opc.tcp://127.0.0.1:{listener.getsockname()[1]}"
    driver = stack.enter_context(Driver({"url": url, "security": "none", "nodes": nodes("Press.Target")}))

    driver.send({"read": 1})
    stack.enter_context(listener.accept()[0]).sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
    assert "check the port" in driver.answer()["_problem"]


def test_unknown_lines_and_members_are_ignored(plc, connect):
    driver = connect(plc)
    driver.socket.sendall(b'\n\xff\n[]\n7\n{"later":1}\n' + b"[" * 100_000 + b"\n" + b"x" * 3_000_000 + b"\n")
    driver.send({"read": 1, "later": True})
    assert driver.answer()["pressure"] == 4.2


def test_a_missing_every_is_named():
    with Driver({}) as driver:
        assert "set `every`" in driver.answer()["_problem"]
