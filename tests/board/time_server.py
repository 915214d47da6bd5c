"""An SNTP server for the emulated board's own loopback. Its clock is ahead of the board's. usage: time_server.py SECONDS"""

import socket
import struct
import sys
import time

SECONDS_FROM_1900_TO_1970 = 2_208_988_800
booted = time.time() + int(sys.argv[1]) - time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 123))
while True:
    request, client = server.recvfrom(512)
    seconds = booted + time.clock_gettime(time.CLOCK_MONOTONIC_RAW) + SECONDS_FROM_1900_TO_1970
    now = int(seconds * 2**32) % 2**64
    # Version 4, a server of stratum 1.
    answer = struct.pack("!BBBbII4sQ8sQQ", 0x24, 1, request[2], -20, 0, 0, b"LOCL", now, request[40:48], now, now)
    server.sendto(answer, client)
