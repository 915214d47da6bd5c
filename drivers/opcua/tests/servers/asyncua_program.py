"""A PLC on asyncua that numbers its variables by position, and can load another program while it runs.

Each line of input is JSON that changes its options. It prints which variable each write has reached.
"""

import asyncio
import itertools
import json
import sys
import uuid

from asyncua import Server, ua
from asyncua.common.utils import ServiceError
from asyncua.server.internal_session import InternalSession

options = json.loads(sys.argv[1])
paths = {}
IDENTIFIERS = {
    "number": lambda position: position,
    "text": lambda position: f"Var{position}",
    "guid": lambda position: uuid.UUID(int=position),
    "bytes": lambda position: position.to_bytes(2),
}


async def load(program):
    """A program is a list of [path, value] or [path, value, unit]. Names with a `!` are in a vendor's namespace."""
    # `server.delete_nodes` would search all nodes for references to each.
    objects = server.nodes.objects
    for reference in await objects.get_children_descriptions():
        if reference.NodeId in paths:
            await objects.delete_reference(reference.NodeId, reference.ReferenceTypeId, bidirectional=False)
    deletions = [ua.DeleteNodesItem(node, DeleteTargetReferences=False) for node in paths]
    await server.iserver.isession.delete_nodes(ua.DeleteNodesParameters(deletions))
    paths.clear()
    plant, vendor = [await server.register_namespace(uri) for uri in ["urn:plant", "http://example.com/a;b/"]]
    identifiers = map(IDENTIFIERS[options.get("ids", "number")], itertools.count(1))
    folders = {(): server.nodes.objects}

    def identity(path):
        node = ua.NodeId(next(identifiers), plant)
        paths[node] = path
        return node, ua.QualifiedName(path[-1], vendor if "!" in path[-1] else plant)

    async def folder(path):
        if path not in folders:
            folders[path] = await (await folder(path[:-1])).add_object(*identity(path))
        return folders[path]

    for path, value, *units in program:
        variable = await (await folder(tuple(path[:-1]))).add_variable(*identity(path), value)
        await variable.set_writable()
        for unit in units:
            description = ua.EUInformation(DisplayName=ua.LocalizedText(unit))
            await variable.add_property(identity([*path, "unit"])[0], "0:EngineeringUnits", description)


async def load_if_due():
    if "program" in options and options.get("after_requests", 0) <= 0:
        await load(options.pop("program"))


def intercept(handler):
    """Puts `handler` in the place of the service with its name, for clients only."""
    original = getattr(InternalSession, handler.__name__)

    async def serve(session, params, **named):
        if not session.external:
            return await original(session, params, **named)
        # No client can notice a load between its last check and its write, so only a test of that asks for one.
        if handler.__name__ != "write" or options.get("loads_at_write"):
            await load_if_due()
        options["after_requests"] = options.get("after_requests", 0) - 1
        return await handler(lambda: original(session, params, **named), params)

    setattr(InternalSession, handler.__name__, serve)


@intercept
async def create_session(answer, _):
    print("session")
    return await answer()


@intercept
async def translate_browsepaths_to_nodeids(answer, params):
    if options.get("paths_per_request") == 0:
        raise ServiceError(ua.StatusCodes.BadServiceUnsupported)
    if len(params) > options.get("paths_per_request", 500):
        raise ServiceError(ua.StatusCodes.BadTooManyOperations)
    return await answer()


@intercept
async def browse(answer, _):
    return await answer()


@intercept
async def read(answer, params):
    print("read")
    await asyncio.sleep(options.get("read_s", 0))
    if options.get("status") and params.NodesToRead[0].NodeId in paths:
        return [ua.DataValue(None, ua.StatusCode(getattr(ua.StatusCodes, options["status"])))]
    return await answer()


@intercept
async def write(answer, params):
    [item] = params.NodesToWrite
    print("wrote", json.dumps([paths.get(item.NodeId), item.Value.Value.Value]))
    options["status"] = options.get("status_after_write")
    return await answer()


async def main():
    global server
    server = Server()
    await server.init()
    server.set_endpoint(f"opc.tcp://127.0.0.1:{options['port']}")
    server.set_security_policy([ua.SecurityPolicyType.NoSecurity])
    if options.get("is_small"):
        server.limits.max_recv_buffer = server.limits.max_send_buffer = 8196
        server.limits.max_chunk_count = 1
    if options.get("has_decoy"):
        await server.register_namespace("urn:decoy")
    await load_if_due()

    await server.start()
    print("ready")
    while line := await asyncio.to_thread(sys.stdin.readline):
        options.update({"after_requests": 0} | json.loads(line))
        await load_if_due()
        print("done")


asyncio.run(main())
