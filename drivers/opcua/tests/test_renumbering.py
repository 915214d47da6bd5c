"""A field stays with the variable that `browse` printed, whichever ID a new program gives it."""

import os
import random

import pytest
from peers import Driver, nodes

FIRST_SEED = int(os.environ.get("SEED", 0))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SEEDS", 1 if "SEED" in os.environ else 4)))
# The same names in several folders, so that a name alone identifies nothing.
FOLDERS = [[], ["Tank 1"], ["Tank 2"], ["Hall!", "Tank 1"]]
PATHS = [[*folder, name] for folder in FOLDERS for name in ["level", "target", 'm³/h; 5%2F "x"!']]
# So many in one folder are located by listing it.
CROWD = [["Tank 1", f"n{number}"] for number in range(101)]
TANK = [[["Tank", "level"], 10.0, "m"], [["Tank", "target"], 40.0]]


def owner(value):
    """The oracle: the thousands of every value say which variable it belongs to."""
    return (PATHS + CROWD)[int(value // 1000)]


def value_for(path, chance):
    return 1000.0 * (PATHS + CROWD).index(path) + chance.randrange(1000)


def any_program(chance, is_crowded):
    paths = chance.sample(PATHS, chance.randint(8, len(PATHS))) + (CROWD if is_crowded else [])
    chance.shuffle(paths)
    return [[path, value_for(path, chance)] for path in paths]


@pytest.mark.parametrize("seed", SEEDS)
def test_no_wrong_value_and_no_wrong_write(seed, programmed, stack):
    print(f"repeat with: SEED={seed} drivers/opcua/check servers -k no_wrong_write")
    chance = random.Random(seed)
    is_crowded = seed % 3 == 2
    program = any_program(chance, is_crowded)
    ids = ["number", "text", "guid", "bytes"][seed % 4]
    plc = programmed(program, ids=ids, paths_per_request=chance.choice([3, 500]))
    driver = stack.enter_context(Driver(plc.browsed_settings()))
    meaning = {field: owner(value) for field, value in driver.read().items()}
    assert len(meaning) == len(program)

    def read():
        reading = driver.next_reading()
        errors = reading.pop("_errors", {})
        assert reading.keys() | errors.keys() == meaning.keys()
        assert all(owner(value) == meaning[field] for field, value in reading.items()), "a wrong value"
        return set(reading)

    def write(field):
        before, value = len(plc.writes()), value_for(meaning[field], chance)
        reply = driver.write(field, value)
        assert plc.writes()[before:] == ([] if "refused" in reply else [[meaning[field], value]]), "a wrong write"
        assert all(owner(reply[key]) == meaning[field] for key in ["value", "previous"] if key in reply)
        return reply.get("value") == value

    restart_step = chance.randrange(30)
    for step in range(30):
        program = any_program(chance, is_crowded)
        if step == restart_step:
            plc.kill()
            plc.start(program=program, has_decoy=chance.random() < 0.5)
        else:
            plc.change(program=program, after_requests=chance.randrange(8))

        field = chance.choice(sorted(meaning))
        if chance.random() < 0.5:
            write(field)
        read()

        # Once the program is loaded, an error is right only for a variable that is gone.
        plc.change()
        present = {field for field, path in meaning.items() if any(path == other for other, _ in program)}
        assert write(field) == (field in present)
        assert read() == present


def test_a_write_that_meets_a_load_is_never_verified(programmed, stack):
    plc = programmed(TANK, loads_at_write=True)
    driver = stack.enter_context(Driver(plc.browsed_settings()))
    for requests in range(8):
        plc.change(program=TANK)
        driver.read()
        plc.change(program=[*TANK[::-1], [["speed"], 1.0]], after_requests=requests)
        reply = driver.write("tank_level", 45)
        assert plc.writes()[-1][0] == ["Tank", "level"] or ("unknown" in reply and "written" not in reply)


def test_browse_prints_the_whole_path_from_any_start(programmed):
    plc = programmed(TANK)
    tank = "/Objects/nsu=urn:plant;Tank"
    assert f'# Tank ("{tank}") was not opened' in plc.browse("--depth", "1")
    for start in [tank, f"{tank}/level", "nsu=urn:plant;i=1", "nsu=urn:plant;i=2"]:
        assert plc.browsed_settings(start)["nodes"]["level"] == f"{tank}/level"


@pytest.mark.parametrize("others", [0, 101])
def test_a_path_with_two_variables_is_not_used(others, programmed, stack):
    program = TANK + [[["Tank", f"n{number}"], 0] for number in range(others)]
    plc = programmed(program)
    settings = plc.browsed_settings()
    plc.change(program=[*program, TANK[1]])

    driver = stack.enter_context(Driver(settings))
    assert driver.read()["_errors"] == {"tank_target": "ambiguous_path"}
    assert "refused" in driver.write("tank_target", 45)
    assert settings["nodes"].keys() ^ plc.browsed_settings()["nodes"].keys() == {"tank_target"}


def test_a_server_that_cannot_follow_paths(programmed, stack):
    plc = programmed(TANK)
    settings = plc.browsed_settings("nsu=urn:plant;i=2")
    settings["nodes"]["by_id"] = "nsu=urn:plant;i=2"
    plc.change(paths_per_request=0)
    assert stack.enter_context(Driver(settings)).read() == {"by_id": 10, "_errors": {"level": "BadServiceUnsupported"}}
    assert '# nodes.tank_level = "nsu=urn:plant;i=2"  # Tank/level: not protected' in plc.browse()


def test_long_paths_fit_into_the_requests_of_a_small_server(programmed, stack):
    folder = "x" * 400
    plc = programmed([[[folder, f"n{number}"], number] for number in range(50)], is_small=True)
    assert sorted(stack.enter_context(Driver(plc.browsed_settings())).read().values()) == list(range(50))


def test_paths_work_with_each_server(plc, connect):
    paths = {f"n{number}": f"/Objects/nsu=urn:plant;Many/N{number}" for number in range(600)}
    paths |= {name.lower(): f"/Objects/nsu=urn:plant;Press/{name}" for name in ["Pressure", "Target", "Absent"]}
    reading = connect(plc, nodes=paths).read()
    assert reading["_errors"] == {"absent": "BadNoMatch"}
    assert all(reading[f"n{number}"] == number + 0.5 for number in range(600))

    driver = connect(plc, nodes={name: paths[name] for name in ["pressure", "target"]})
    assert driver.read()["pressure"] == 4.2 and driver.units == {"pressure": "bar"}
    assert driver.write("target", 45) == {"value": 45, "previous": 45}


@pytest.mark.parametrize(("ids", "node"), [("number", "i=2"), ("text", "s=Var2")])
def test_an_id_without_a_name_works_with_a_warning(ids, node, programmed):
    settings = programmed(TANK, ids=ids).browsed_settings()
    settings["nodes"] |= {"by_id": f"nsu=urn:plant;{node}", "standard": "i=2258"}
    with Driver(settings, accepts=["_test_warning"]) as driver:
        reading = driver.read()
        assert reading["by_id"] == 10 and reading["_test_warning"].endswith(": by_id")
        assert "_test_warning" not in driver.read()

    # A gateway that does not know the member would store it.
    with Driver(settings) as driver:
        assert "_test_warning" not in driver.read()


def test_an_id_with_its_name_has_no_warning(plc, identity):
    settings = plc.settings(identity) | {"nodes": nodes("Press.Pressure", "Odd.Absent")}
    with Driver(settings, accepts=["_test_warning"]) as driver:
        assert "_test_warning" not in driver.read()
