"""The console's actions on queues, clients and messages, and its login."""

from helpers.actions import run_table, with_roles


def test_the_console_says_what_the_gateway_did(gateway):
    with_roles(gateway).set("queue.work", declare=True).set("queue.other", declare=True).start()
    run_table(gateway, "page_broker_actions.cjs")
