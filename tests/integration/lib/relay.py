#!/usr/bin/env python3
"""Relays TCP connections between two ports on loopback and records the bytes.

Usage: relay.py FROM_PORT TO_PORT DIRECTORY

All bytes are appended to DIRECTORY/traffic. If DIRECTORY/alter exists, the
relay removes it and inverts the last byte of the next piece of 1000 bytes or
more.
"""

import asyncio
import os
import sys

FROM_PORT, TO_PORT, DIRECTORY = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3]


def is_told_to_alter():
    try:
        os.unlink(os.path.join(DIRECTORY, "alter"))
    except FileNotFoundError:
        return False
    return True


async def copy(reader, writer, traffic):
    try:
        while data := await reader.read(65536):
            traffic.write(data)
            if len(data) >= 1000 and is_told_to_alter():
                data = data[:-1] + bytes([data[-1] ^ 0xFF])
            writer.write(data)
            await writer.drain()
    except ConnectionError:
        pass
    writer.close()


async def relay(reader, writer):
    try:
        from_target, to_target = await asyncio.open_connection("127.0.0.1", TO_PORT)
    except ConnectionError:
        writer.close()
        return
    with open(os.path.join(DIRECTORY, "traffic"), "ab", buffering=0) as traffic:
        await asyncio.gather(
            copy(reader, to_target, traffic), copy(from_target, writer, traffic)
        )


async def main():
    server = await asyncio.start_server(relay, "127.0.0.1", FROM_PORT)
    print("listening", flush=True)
    await server.serve_forever()


asyncio.run(main())
