#!/usr/bin/env python3
"""Relays TCP connections between two ports on loopback and records the bytes.

Usage: relay.py FROM_PORT TO_PORT DIRECTORY

All bytes are appended to DIRECTORY/traffic. If DIRECTORY/alter exists, the
relay removes it and inverts the last byte of the next piece of 1000 bytes or
more.

If DIRECTORY/distant holds "ADDRESS SECONDS" when the relay starts, it delays both
directions of the connections of the node that advertises that address.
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


def read_distant():
    try:
        with open(os.path.join(DIRECTORY, "distant"), "rb") as file:
            address, seconds = file.read().split()
    except FileNotFoundError:
        return None, 0
    return address, float(seconds)


DISTANT_ADDRESS, DELAY_S = read_distant()


async def copy(reader, writer, traffic, distant):
    loop = asyncio.get_running_loop()
    is_first = True
    try:
        while data := await reader.read(65536):
            traffic.write(data)
            # Only the first frame, HELLO, names nobody but its sender.
            if is_first and DISTANT_ADDRESS and DISTANT_ADDRESS in data:
                distant.set()
            is_first = False
            if len(data) >= 1000 and is_told_to_alter():
                data = data[:-1] + bytes([data[-1] ^ 0xFF])
            if distant.is_set():
                loop.call_later(DELAY_S, writer.write, data)
            else:
                writer.write(data)
            await writer.drain()
    except ConnectionError:
        pass
    loop.call_later(DELAY_S, writer.close)


async def relay(reader, writer):
    try:
        from_target, to_target = await asyncio.open_connection("127.0.0.1", TO_PORT)
    except ConnectionError:
        writer.close()
        return
    with open(os.path.join(DIRECTORY, "traffic"), "ab", buffering=0) as traffic:
        distant = asyncio.Event()
        await asyncio.gather(
            copy(reader, to_target, traffic, distant),
            copy(from_target, writer, traffic, distant),
        )


async def main():
    server = await asyncio.start_server(relay, "127.0.0.1", FROM_PORT)
    print("listening", flush=True)
    await server.serve_forever()


asyncio.run(main())
