"""Policies, logins, and what each end trusts."""

import shutil
import socket
import ssl

import pytest
from peers import SERVERS, until


@pytest.mark.parametrize("security", ["encrypt", "sign"])
@pytest.mark.parametrize("policy", ["Basic256Sha256", "Aes128Sha256RsaOaep", "Aes256Sha256RsaPss"])
def test_each_policy_with_a_login(plc, connect, policy, security):
    driver = connect(plc, policy=policy, security=security, user="gateway", password="s3cret")
    assert driver.read() == {"pressure": 4.2}
    assert f"{security} with {policy}" in driver.process.stderr.readline()


def test_no_security(plc, connect):
    assert connect(plc, security="none", server=None, identity=None).read() == {"pressure": 4.2}


def test_security_never_falls_back(own_plc, connect):
    plc = own_plc("asyncua", is_insecure=True)
    assert "it offers [none]" in connect(plc).read()["_problem"]
    assert "`password` cannot" in connect(plc, security="none", user="gateway", password="s3cret").read()["_problem"]
    assert plc.count("session") == 0


def test_a_wrong_password_is_not_tried_at_every_read(plc, connect):
    before = plc.count("denied")
    driver = connect(plc, user="gateway", password="not s3cret")
    for _ in range(5):
        assert "check `user` and `password`" in driver.read()["_problem"]
    assert plc.count("denied") == before + 1


@pytest.mark.parametrize("kind", SERVERS)
def test_a_changed_certificate_shows_both_fingerprints(kind, own_plc, connect):
    plc = own_plc(kind)
    driver, trusted = connect(plc), plc.fingerprint
    assert driver.read() == {"pressure": 4.2}

    plc.kill()
    plc.make_certificate()
    plc.start()
    assert f"is {plc.fingerprint}, but `server` is {trusted}" in driver.read()["_problem"]
    assert "refused" in driver.write("pressure", 1)
    assert plc.count("session") == 0
    assert connect(plc).read() == {"pressure": 4.2}


def test_readings_begin_once_the_server_trusts_the_gateway(own_plc, connect, identity):
    plc = own_plc("node", is_strict=True)
    driver = connect(plc)
    assert "gateway's certificate" in driver.read()["_problem"]

    plc.kill()
    shutil.rmtree(plc.folder / "pki/rejected")
    certificate = ssl.DER_cert_to_PEM_cert(identity.with_suffix(".der").read_bytes())
    (plc.folder / "pki/trusted/certs/gateway.pem").write_text(certificate)
    plc.start()
    assert driver.next_reading() == {"pressure": 4.2}


def test_no_session_is_left_behind(own_plc, connect):
    plc = own_plc("node")
    ended, terminated, denied = connect(plc), connect(plc), connect(plc, user="gateway", password="wrong")
    for driver in ended, terminated, denied:
        driver.read()

    ended.socket.shutdown(socket.SHUT_WR)
    terminated.process.terminate()
    until(lambda: plc.count("closed") == plc.count("session") == 3, timeout_s=10)
