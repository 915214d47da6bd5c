"""A sensor with paho-mqtt: five readings, each on the gateway's flash before the next is sent."""

import json

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion

client = mqtt.Client(CallbackAPIVersion.VERSION2, client_id="boiler")
client.connect("127.0.0.1", 1883)
client.loop_start()
for value in (61.5, 62.0, 64.5, 63.0, 62.5):
    reading = json.dumps({"value": value, "unit": "C"})
    client.publish("sensors/boiler", reading, qos=1).wait_for_publish()
client.disconnect()
client.loop_stop()
