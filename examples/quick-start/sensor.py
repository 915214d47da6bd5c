"""A sensor with paho-mqtt 1 or 2: five readings, each on the gateway's flash before the next is sent."""

import json

from paho.mqtt import publish

for value in (61.5, 62.0, 64.5, 63.0, 62.5):
    reading = json.dumps({"value": value, "unit": "C"})
    publish.single("sensors/boiler", reading, qos=1, hostname="127.0.0.1", client_id="boiler")
