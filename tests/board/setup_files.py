"""gateway-setup.toml as people write it, applied to a folder. gatewayd must be on PATH. Part of the usual run."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

BOARD = Path(__file__).resolve().parents[2] / "board"
WHOLE = """
hostname = "hall-2"
time_zone = "Europe/Berlin"
gateway_toml = 'listener.mqtt.bind = "[::]:1883"'
users = { ann = "sécret one" }
ethernet = { address = "192.0.2.10/24", router = "192.0.2.1", dns = "192.0.2.1" }
wifi = { ssid = "IEEE", password = "password", country = "de" }
"""
MISTAKES = {
    "hostname = hall": "line 1",
    "hostname = “hall”": "straight quotes",
    "{\\rtf1 hostname": "plain text",
    'host_name = "a"': "the keys are hostname",
    'hostname = "a b"': "letters, digits",
    'time_zone = "../../../etc/passwd"': "Europe/Berlin",
    'ssh_keys = ["-----BEGIN OPENSSH PRIVATE KEY----- hunter2"]': ".pub",
    'ethernet.address = "192.0.2.10"': "/24",
    'ethernet.dns = ["x\\n[Network]"]': "[ethernet]",
    'wifi = { ssid = "a", country = "DE", password = "hunter2" }': "8 to 63",
    '[users]\nhostname = "hunter2"': "move it above",
    "users.ann = 1234": "in quotes",
    'users.ann = ""': "needs a password",
    'files."../shadow" = "x"': "letters, digits",
    'hostname = "a"\nusers.ann = "hunter2"\ngateway_toml = "limit.x = 1"': "/etc/gateway.toml:1",
    'uplink.cloud.url = "ftp://ann:hunter2@localhost"': "20-uplink-cloud.toml",
    (BOARD / "boot/gateway-setup.example.toml").read_text(): "allow_anonymous",
}


class SetupFile(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.etc, self.file = self.root / "etc", self.root / "gateway-setup.toml"
        self.etc.mkdir()
        (self.etc / "gateway.toml").write_text("")

    def apply(self, data, status=0):
        self.file.write_bytes(data)
        script = BOARD / "root/usr/lib/gateway-board/setup_file.py"
        done = subprocess.run([sys.executable, script, self.file, self.root], capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stderr, self.file.exists()), (status, "", bool(status)), done.stdout)
        self.assertEqual(done.stdout, (self.root / "gateway-setup.result.txt").read_text())
        return done.stdout

    def test_every_encoding_is_applied_and_no_password_stays(self):
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            self.apply(WHOLE.replace("\n", "\r\n").encode(encoding))
            self.assertEqual((self.etc / "hostname").read_text(), "hall-2\n")
            self.assertEqual((self.etc / "localtime").readlink().name, "Berlin")
            network = (self.etc / "systemd/network/10-ethernet.network").read_text()
            self.assertIn("Address=192.0.2.10/24\nGateway=192.0.2.1\nDNS=192.0.2.1\n", network)
            # The test vector of IEEE 802.11i.
            self.assertIn("psk=f42c6fc52df0ebef9ebb4b90", (self.etc / "wpa_supplicant/gateway.conf").read_text())
            self.assertRegex((self.etc / "gateway/passwd").read_text(), r"\Aann:\$7\$\S+\n\Z")
            self.assertEqual((self.etc / "gateway/passwd").stat().st_mode & 0o777, 0o640)

    def test_a_later_file_changes_only_what_it_names(self):
        self.apply(WHOLE.encode())
        self.apply(b'users.bob = "two"')
        self.assertRegex((self.etc / "gateway/passwd").read_text(), r"ann:.*\nbob:")
        self.assertIn("1883", (self.etc / "gateway.toml").read_text())

    def test_an_uplink_keeps_its_secret_from_other_users(self):
        self.apply(b'[uplink.cloud]\nurl = "amqp://ann:hunter2@localhost"\nsource = ["sensors/#"]')
        written = self.etc / "gateway.d/20-uplink-cloud.toml"
        self.assertIn("hunter2", written.read_text())
        self.assertEqual(written.stat().st_mode & 0o777, 0o640)

    def test_a_file_that_was_overwritten_before_a_power_cut_is_deleted(self):
        self.apply(bytes(512))

    def test_a_mistake_changes_nothing_and_is_named_without_secrets(self):
        for text, told in MISTAKES.items():
            with self.subTest(text):
                result = self.apply(text.encode(), status=1)
                self.assertIn(told, result)
                self.assertNotIn("hunter2", result)
                self.assertEqual([(path.name, path.read_text()) for path in self.etc.iterdir()], [("gateway.toml", "")])


if __name__ == "__main__":
    unittest.main()
