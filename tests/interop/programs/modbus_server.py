"""A Modbus server of pymodbus for unit 1. It prints a line when it is ready.

usage: modbus_server.py tcp|rtu+tcp HOST:PORT REGISTER...
       modbus_server.py rtu PATH REGISTER...
Holding registers have the given values from address 0, and input registers have them in reverse order.
"""

import asyncio
import sys

from pymodbus import FramerType
from pymodbus.server import ModbusSerialServer, ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice


async def main(kind, place, *words):
    registers = [int(word) for word in words]
    bits = [bool(register & 1) for register in registers]
    tables = [(bits, DataType.BITS), (bits[::-1], DataType.BITS), (registers, DataType.REGISTERS), (registers[::-1], DataType.REGISTERS)]
    device = SimDevice(1, tuple([SimData(0, values=values, datatype=datatype)] for values, datatype in tables))
    if kind == "rtu":
        server = ModbusSerialServer(device, port=place, baudrate=115200)
    else:
        host, port = place.split(":")
        server = ModbusTcpServer(device, address=(host, int(port)), framer=FramerType.SOCKET if kind == "tcp" else FramerType.RTU)
    await server.serve_forever(background=True)
    print("ready", flush=True)
    await server.serving


asyncio.run(main(*sys.argv[1:]))
