"""The console's actions on points, alarms, set-points and wall displays, up to the device and the recipient."""

from helpers.actions import run_table, with_roles
from helpers.smtp import MailServer
from test_setpoints import actuator


def test_a_form_does_what_it_shows_and_an_action_only_what_its_row_says(gateway):
    with_roles(gateway, boiler="boiler").set("gateway", time_zone="Asia/Tokyo").set("ingest.readings", time_zone="UTC")
    gateway.set("rule.gone", topics=["sensors/gone"], silent="1s")
    gateway.set("rule.cellar", topics=["sensors/cellar/+"], **{"raise": "value > 8"})
    gateway.set("setpoint.supply", topic="sensors/boiler", field="target", min=35, max=55, users=["ada", "otto"], verify="1s", expire="1m")
    gateway.set("setpoint.supply.send", topic="boiler/set", payload='{"target": {value:json}}')
    with MailServer() as server:
        gateway.set("uplink.mail", **server.uplink(source=["alarms/cellar/#"])).start()
        # It does not take the highest value.
        boiler = actuator("boiler/set", "sensors/boiler", lambda payload: [] if "55" in payload else [payload], user="boiler")
        run_table(
            gateway,
            "page_point_actions.cjs",
            commands=lambda: [payload for payload, _, _ in boiler.commands],
            subjects=lambda: [mail["subject"] for mail in server.deliveries()],
        )
