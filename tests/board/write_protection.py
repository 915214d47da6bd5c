"""A step of emulated_board.py: the card turns read-only at a power cut, and later works again."""

import contextlib
import json

import paho.mqtt.client as mqtt
from qemu_board import PASSWORD, PATIENCE_S, wait

SETTINGS = "/etc/gateway.d/60-heat.toml"
RULE = '[rule.hot]\ncollection = "readings"\nraise = "heat > 90"\n'


class Sensor:
    """An MQTT client that notes the gateway's answers and alarms."""

    def __init__(self, board, password=PASSWORD):
        self.board, self.logins, self.answered, self.alarms = board, [], set(), []
        self.client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
        self.client.on_connect = lambda client, userdata, flags, reason, _: self.logins.append(reason)
        self.client.on_publish = self.client.on_subscribe = lambda client, userdata, mid, *_: self.answered.add(mid)
        self.client.on_message = lambda client, userdata, message: self.alarms.append(message.topic)
        self.client.username_pw_set("sensor", password)
        self.client.connect("127.0.0.1", board.mqtt_port, PATIENCE_S)
        self.client.loop_start()
        wait(lambda: self.logins, "a login gets no answer")

    def raise_alarm(self, place):
        """Publishes a hot reading with QoS 1, and waits for its alarm. Returns its number and its packet identifier."""
        assert not self.logins[0].is_failure, f"the site's user is refused: {self.logins[0]}"
        _, subscription = self.client.subscribe("alarms/hot/#")
        wait(lambda: subscription in self.answered, "a subscription gets no answer")

        number = next(self.board.numbers)
        sent = self.client.publish(f"sensors/{place}", json.dumps({"value": number, "heat": 99}), 1)
        wait(lambda: any(place in topic for topic in self.alarms), "the site's rule raises no alarm")
        return number, sent.mid

    def close(self):
        self.client.disconnect()
        self.client.loop_stop()


def problems(board):
    return {problem["name"] for problem in json.loads(board.ssh("gatewayd status --json"))["problems"]}


def a_write_protected_card_still_raises_alarms(board):
    board.ssh("systemctl restart gatewayd")
    # The readings are in place on the card, and the new rule is only in the journal of its file system.
    board.ssh(f"systemctl kill -s STOP gatewayd && sync && cat >{SETTINGS} && sync {SETTINGS}", input=RULE)
    board.pull_plug()
    said_before = len(board.said())
    board.plug_in(BOARD_READ_ONLY="yes")
    board.await_whole("A")
    assert board.ssh("blockdev --getro /dev/gateway/data") == "1"
    assert "the card takes no writes" in board.said()[said_before:]
    assert board.ssh("uname -n") == "hall-2"
    board.ssh("touch /etc/only-in-memory")

    with contextlib.closing(Sensor(board)) as sensor:
        _, packet = sensor.raise_alarm("oven")
        wait(lambda: "flash_fails" in problems(board), "the card is no problem")
        board.ssh("! gatewayd status --check")
        # Longer than the unit's watchdog waits.
        assert board.ssh("sleep 35; systemctl show gatewayd -P NRestarts") == "0"
        assert packet not in sensor.answered, "a reading that is only in memory was acknowledged"
    with contextlib.closing(Sensor(board, "wrong password")) as stranger:
        assert stranger.logins[0].is_failure

    # A copy of the card on a new one would start in the same way.
    board.pull_plug()
    board.plug_in()
    board.await_whole("A")
    board.ssh("test ! -e /etc/only-in-memory")
    with contextlib.closing(Sensor(board)) as sensor:
        number, packet = sensor.raise_alarm("kiln")
        wait(lambda: packet in sensor.answered, "storing does not resume")
        board.acknowledged.add(number)
    assert "flash_fails" not in problems(board)
    board.ssh(f"rm {SETTINGS} && sync && gatewayd reload")
