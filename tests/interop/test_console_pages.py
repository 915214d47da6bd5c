"""The console's navigation: Home's sentence, the pages of devices, queues and uplinks, the log and the search."""

import pytest
from helpers.gateway import PROGRAMS, ROOT, run


def test_the_sentence_of_home_claims_only_what_holds():
    run("node", PROGRAMS / "page_sentence.mjs")


@pytest.mark.parametrize("screen", ["desktop", pytest.param("phone", marks=pytest.mark.release)])
def test_names_lead_to_their_pages_and_released_addresses_to_their_views(gateway, screen):
    gateway.users("pump", ada="secret").set("auth", admins=["ada"]).set("ingest.readings")
    gateway.set("caption.boiler", topic="sensors/boiler").set("caption.boiler.high", value=90)
    gateway.set("[queue.billing.bind]", exchange="amq.topic", key="sensors.#")
    # Nobody listens there, so the uplink is down.
    gateway.set("uplink.cloud", url=f"amqp://{gateway.address('amqps')}").start()
    addresses = [f"http://{gateway.address('http')}", gateway.address("mqtt")]
    run("node", PROGRAMS / "page_navigation.cjs", *addresses, screen, cwd=ROOT, timeout=280)
