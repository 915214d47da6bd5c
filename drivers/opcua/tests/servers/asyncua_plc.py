"""A PLC on asyncua. Its options are one argument of JSON, and it prints a word for each event that tests count."""

import asyncio
import json
import os
import sys
import time
from datetime import UTC, datetime, timedelta

from asyncua import Server, ua
from asyncua.common.connection import SecureConnection
from asyncua.common.utils import ServiceError
from asyncua.crypto.permission_rules import User, UserRole
from asyncua.server.internal_session import InternalSession

options = json.loads(sys.argv[1])


class Users:
    def get_user(self, iserver, username=None, password=None, certificate=None):
        if username is None or (username, password) == ("gateway", "s3cret"):
            return User(role=UserRole.User)
        print("denied")


def wrap(owner, name):
    original = getattr(owner, name)
    return lambda wrapper: setattr(owner, name, lambda *args, **named: wrapper(original, *args, **named))


@wrap(InternalSession, "read")
async def read(original, session, params):
    """asyncua does not enforce the limit that it announces."""
    if session.external and len(params.NodesToRead) > options.get("nodes_per_read", 500):
        print("too_many")
        raise ServiceError(ua.StatusCodes.BadTooManyOperations)
    if session.external and params.NodesToRead[0].NodeId.Identifier == ua.ObjectIds.Server_NamespaceArray:
        await asyncio.sleep(options.get("namespaces_s", 0))
    return await original(session, params)


@wrap(InternalSession, "write")
async def write(original, session, params):
    if session.external:
        data = params.NodesToWrite[0].Value
        if data.SourceTimestamp or data.ServerTimestamp:
            return [ua.StatusCode(ua.StatusCodes.BadWriteNotSupported)]
        print("write")
        if options.get("dies_at_write"):
            os._exit(0)
    return await original(session, params)


@wrap(InternalSession, "create_session")
def create_session(original, session, params, **named):
    print("session")
    return original(session, params, **named)


@wrap(SecureConnection, "open")
def open_channel(original, connection, params, server):
    print("token")
    if params.RequestType == ua.SecurityTokenRequestType.Renew:
        time.sleep(options.get("renewal_s", 0))
    params.RequestedLifetime = options.get("lifetime_ms", params.RequestedLifetime)
    response = original(connection, params, server)
    response.SecurityToken.CreatedAt += timedelta(hours=options.get("clock_ahead_h", 0))
    return response


async def add_plant(server):
    index = await server.register_namespace("urn:plant")
    folders = {}

    async def add(path, variant):
        folder, name = path.split(".")
        if folder not in folders:
            folders[folder] = await server.nodes.objects.add_object(ua.NodeId(folder, index), f"{index}:{folder}")
        return await folders[folder].add_variable(ua.NodeId(path, index), f"{index}:{name}", variant)

    kinds = ua.VariantType
    pressure = await add("Press.Pressure", ua.Variant(4.2, kinds.Float))
    await pressure.add_property(
        ua.NodeId("Unit", index), "0:EngineeringUnits", ua.EUInformation(DisplayName=ua.LocalizedText("bar"))
    )
    for path, kind, value in options["writable"]:
        await (await add(path, ua.Variant(value, kinds[kind]))).set_writable()

    await (await add("Odd.Count", ua.Variant(2**64 - 1, kinds.UInt64))).set_writable()
    await add("Odd.Time", datetime(2020, 1, 2, tzinfo=UTC))
    await add("Odd.Range", ua.Range(0, 1))
    await add("Odd.Nan", float("nan"))
    await add("Odd.Empty", ua.Variant([], kinds.Double, Dimensions=[0, 0]))
    await add("Odd.Curve", [1.5] * 2000)
    await add("Odd.Huge", [1.5] * 200_000)
    stale = ua.DataValue(ua.Variant(1.0), ua.StatusCode(ua.StatusCodes.UncertainLastUsableValue))
    await (await add("Odd.Stale", 1.0)).write_value(stale)
    for number in range(options.get("many", 0)):
        await add(f"Many.N{number}", number + 0.5)
    return add


async def main():
    server = Server(user_manager=Users())
    await server.init()
    await server.set_application_uri("urn:plc")
    server.set_endpoint(f"opc.tcp://127.0.0.1:{options['port']}")
    await server.load_certificate("cert.pem")
    await server.load_private_key("key.pem")
    if options.get("is_insecure"):
        server.set_security_policy([ua.SecurityPolicyType.NoSecurity])

    limit = server.get_node(ua.ObjectIds.Server_ServerCapabilities_OperationLimits_MaxNodesPerRead)
    announced = 0 if options.get("hides_limit") else options.get("nodes_per_read", 0)
    await limit.write_value(ua.Variant(announced, ua.VariantType.UInt32))

    async def add_decoy():
        index = await server.register_namespace("urn:decoy")
        await server.nodes.objects.add_variable(ua.NodeId("Press.Pressure", index), f"{index}:Decoy", 666.0)

    if options.get("has_decoy"):
        await add_decoy()
    add = await add_plant(server)

    await server.start()
    print("ready")
    while command := (await asyncio.to_thread(sys.stdin.readline)).strip():
        if command == "add":
            await add("Odd.Late", 7.0)
        elif command == "renumber":
            await add_decoy()
            uris = await server.get_namespace_array()
            await server.nodes.namespace_array.write_value([*uris[:2], uris[3], uris[2]])
        print("done")


asyncio.run(main())
