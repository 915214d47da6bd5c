"""Reading and writing."""

import pytest
from peers import Driver, many, nodes


def test_types_and_errors(plc, connect):
    odd = [f"Odd.{name}" for name in "Count Step Recipe Time Curve Empty Range Nan Stale Absent".split()]
    driver = connect(plc, nodes=nodes("Press.Pressure", "Press.Running", *odd) | {"far": "nsu=urn:other;i=1"})
    assert (
        driver.read()
        == driver.read()
        == {
            "pressure": 4.2,
            "running": True,
            "count": 2**64 - 1,
            "step": -3,
            "recipe": 'Größe "7"\n',
            "time": "2020-01-02T00:00:00.000Z",
            "curve": [1.5] * 2000,
            "empty": [],
            "_errors": {
                "range": "structure",
                "nan": "no_value",
                "stale": "UncertainLastUsableValue",
                "absent": "BadNodeIdUnknown",
                "far": "unknown_namespace",
            },
        }
    )
    assert driver.units == {"pressure": "bar"}


def test_a_node_that_is_too_large_costs_only_its_field(plc, connect):
    before = plc.count("session")
    driver = connect(plc, nodes=nodes("Odd.Count", "Odd.Huge", "Press.Pressure"))
    assert driver.read() == driver.read() == {"count": 2**64 - 1, "pressure": 4.2, "_errors": {"huge": "too_large"}}
    assert plc.count("session") == before + 1


def test_the_most_nodes_are_read_within_the_servers_limit(plc, connect):
    reading = connect(plc, nodes=many(5000)).read()
    assert len(reading.pop("_errors")) == 4400
    assert reading == {f"n{number}": number + 0.5 for number in range(600)}
    assert plc.count("too_many") == 0


def test_a_limit_that_is_not_announced_is_learned_once(own_plc, connect):
    plc = own_plc("asyncua", many=300, nodes_per_read=100, hides_limit=True)
    driver = connect(plc, nodes=many(300))
    assert driver.read() == driver.read() == {f"n{number}": number + 0.5 for number in range(300)}
    assert plc.count("too_many") == 2


def test_a_text_that_is_not_utf_8_costs_only_its_field(programmed, stack):
    numbers = {f"n{number}": number + 0.5 for number in range(199)}
    program = [[[name], value, "\udcb0C" if name == "n7" else "bar"] for name, value in numbers.items()]
    plc = programmed([*program, [["n50_text"], "ok"]])
    settings = plc.browsed_settings()

    # asyncua sends this character as the byte F6, which is Latin-1.
    plc.change(program=[*program, [["n50_text"], "St\udcf6rung"]])
    driver = stack.enter_context(Driver(settings))
    sessions = plc.count("session")
    for _ in range(30):
        reads = plc.count("read")
        assert driver.read() == numbers | {"_errors": {"n50_text": "BadDecodingError"}}
    assert plc.count("read") - reads == 3, "the numbers, the text and the namespaces"
    assert plc.count("session") - sessions == 1
    assert numbers.keys() - driver.units.keys() == {"n7"}
    assert plc.browsed_settings()["nodes"].keys() == numbers.keys()

    assert driver.write("n50_text", "Störung") == {"value": "Störung"}
    assert driver.read() == numbers | {"n50_text": "Störung"}


@pytest.mark.parametrize(
    ("path", "value"),
    [("Press.Target", 48.1), ("Press.Running", False), ("Odd.Step", 0), ("Odd.Count", 2**63 + 1), ("Odd.Recipe", "B")],
)
def test_a_write_is_sent_once_and_read_back(plc, connect, path, value):
    driver = connect(plc, nodes=nodes(path))
    [(field, previous)] = driver.read().items()
    before = plc.count("write")

    assert driver.write(field, value) == {"value": value, "previous": previous}
    assert driver.read() == {field: value}
    assert plc.count("write") == before + 1
    driver.write(field, previous)


def test_a_boolean_takes_zero_and_one(plc, connect):
    driver = connect(plc, nodes=nodes("Press.Running"))
    assert driver.write("running", 0)["value"] is False
    assert "Boolean" in driver.write("running", 2)["refused"]
    assert driver.write("running", 1)["value"] is True


def test_refused_writes(plc, connect):
    driver = connect(plc, nodes=nodes("Press.Pressure", "Odd.Step", "Odd.Curve", "Odd.Absent", "Odd.Stale"))
    before = plc.count("write")
    for field, value, why in [
        ("step", 40000, "Int16"),
        ("stale", "1", "Double"),
        ("curve", 1, "array"),
        ("absent", 1, "BadNodeIdUnknown"),
        ("other", 1, "nodes.other"),
    ]:
        assert why in driver.write(field, value)["refused"]
    assert plc.count("write") == before

    assert "refused" in driver.write("pressure", 1)
    assert driver.read()["pressure"] == 4.2
