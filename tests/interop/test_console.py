"""The console in Debian's Chromium, driven by programs/page.cjs. `PAGE_SCREENSHOTS=FOLDER` keeps a picture of each view."""


import pytest
from helpers.gateway import PROGRAMS, ROOT, Authority, run


@pytest.mark.timeout(660)
def test_a_browser_does_every_task_on_a_desktop_and_a_phone(gateway):
    run("openssl", *f"req -x509 {Authority.KEY} -subj /CN=g -keyout own.key -out own.pem".split())
    gateway.users(ada="secret", vera="sécret").rules(ada="topic #, queue *, exchange *").set("auth", admins=["ada"])
    gateway.set("limits", queues_max=10100).set("gateway", id="plant-7").set("tls.own", cert="own.pem", key="own.key")
    gateway.set("listener.https", kind="http", bind=gateway.address("https"), tls="own")
    gateway.set("ingest.readings").set("ingest.meters", topics=["meters/#"], collection="meters", time="at")
    gateway.set("rule.warm", collection="meters", topics=["meters/+"], silent="2s", **{"raise": "celsius > 8"})
    # Nobody listens there, so the uplink is down.
    gateway.set("uplink.cloud", url=f"amqp://{gateway.address('amqps')}")
    # The program serves this webhook itself.
    gateway.set("uplink.hook", url=f"http://{gateway.address('wss')}/", source=["hook/#"])
    gateway.set("uplink.hook.backoff", first="100ms", max="200ms").start()
    addresses = [f"https://{gateway.address('https')}", gateway.address("mqtt"), gateway.address("amqp"), gateway.address("wss")]
    run("node", PROGRAMS / "page.cjs", *addresses, cwd=ROOT, timeout=600)
