"""The sensor and the pager of test_fleet.py. Each prints a line for each event, until its machine is switched off.

usage: fleet_peers.py sensor FIRST      publishes numbered readings, and prints the numbers that were acknowledged
       fleet_peers.py pager             prints what is posted to port 9000
"""

import itertools
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class Pager(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(202)
        self.send_header("Content-Length", "0")
        self.end_headers()


def sensor(first):
    for number in itertools.count(first):
        if subprocess.run(["mosquitto_pub", "-q", "1", "-t", "sensors/counter", "-m", f'{{"n": {number}}}']).returncode == 0:
            print(number, flush=True)
        time.sleep(0.5)


if sys.argv[1] == "sensor":
    sensor(int(sys.argv[2]))
else:
    HTTPServer(("127.0.0.1", 9000), Pager).serve_forever()
