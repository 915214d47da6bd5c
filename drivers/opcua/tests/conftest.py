from contextlib import ExitStack

import pytest
from peers import SERVERS, Driver, Plc, ProgrammablePlc, command


@pytest.fixture(scope="session")
def identity(tmp_path_factory):
    path = tmp_path_factory.mktemp("identity") / "opcua.pem"
    command("identity", path)
    return path


@pytest.fixture(scope="session", params=SERVERS)
def plc(request, tmp_path_factory):
    """A server that tests share, and leave as they found it."""
    with Plc(request.param, tmp_path_factory.mktemp(request.param), many=600, nodes_per_read=100) as server:
        yield server


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def own_plc(stack, tmp_path):
    return lambda kind, **options: stack.enter_context(Plc(kind, tmp_path, **options))


@pytest.fixture
def programmed(stack, tmp_path):
    return lambda program, **options: stack.enter_context(ProgrammablePlc(tmp_path, program=program, **options))


@pytest.fixture
def connect(stack, identity):
    return lambda plc, **settings: stack.enter_context(Driver(plc.settings(identity) | settings))
