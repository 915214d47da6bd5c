"""`identity` and `browse`."""

import tomllib
from pathlib import Path

from cryptography import x509
from peers import ROOT, Driver, command


def test_the_version_is_the_gateways():
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert command("--version") == f"gatewayd-opcua {version}\n"


def test_an_identity_is_private_and_never_replaced(identity):
    before = identity.read_text()
    assert command("identity", identity).startswith("Kept")
    assert identity.read_text() == before
    assert identity.stat().st_mode & 0o037 == 0

    certificate = x509.load_der_x509_certificate(identity.with_suffix(".der").read_bytes())
    certificate.verify_directly_issued_by(certificate)
    assert certificate.not_valid_before_utc.year == 2000


def test_a_wrong_identity_is_named(plc, connect, identity):
    certificate = (plc.folder / "cert.pem").read_text()
    for text, why in [
        (str(identity), "{ file ="),
        (certificate, "RSA key"),
        (certificate + identity.read_text(), "belongs to its key"),
    ]:
        assert why in connect(plc, identity=text).read()["_problem"]


def test_browse_prints_settings_that_work(plc, identity, tmp_path):
    (tmp_path / "password").write_text("s3cret\n")
    browse = ["browse", plc.url, "--identity", identity, "--user", "gateway", "--password-file", tmp_path / "password"]
    assert f"add --server {plc.fingerprint}" in command(*browse, status=1)

    printed = command(*browse, "--server", plc.fingerprint)
    assert "a structure: list its members" in printed and "s3cret" not in printed
    settings = tomllib.loads(printed)["driver"]["plc"]["settings"]
    secrets = {key: Path(settings[key]["file"]).read_text().strip() for key in ["identity", "password"]}

    with Driver(settings | secrets) as driver:
        reading = driver.read()
    assert reading["press_pressure"] == 4.2 and "_errors" not in reading
    assert sum(name.startswith("many_") for name in reading) == 600


def test_browse_a_part(plc):
    browse = ["browse", plc.url, "--security", "none"]
    assert '# Press ("nsu=urn:plant;s=Press") was not opened' in command(*browse, "--depth", "1")
    assert "\nnodes.pressure = " in command(*browse, "nsu=urn:plant;s=Press.Pressure")
    assert "BadNodeIdUnknown" in command(*browse, "nsu=urn:plant;s=Absent", status=1)


def test_browse_shows_the_path_of_a_node_with_a_numeric_id(plc):
    assert '"i=2261"  # BuildInfo/ProductName: ' in command("browse", plc.url, "i=2256", "--security", "none")
