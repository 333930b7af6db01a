"""Three network namespaces that stand for three machines.

Each pair of machines is joined by a veth pair. To add a round-trip time, the
routes switch to TUN devices, and a process forwards each packet late. Unlike
netem, that works on every kernel. Open connections survive the switch.
"""

import collections
import contextlib
import ctypes
import fcntl
import itertools
import multiprocessing
import os
import select
import struct
import time

from processes import run

MACHINES = (1, 2, 3)

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
DESTINATION_LAST_BYTE = 19  # In an IPv4 header.

libc = ctypes.CDLL(None, use_errno=True)


def address(machine):
    return f"10.77.0.{machine}"


def enter(namespace):
    if libc.setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


@contextlib.contextmanager
def on(machine):
    """Processes and sockets created in this context belong to the machine."""
    with open("/proc/thread-self/ns/net") as outside, open(f"/run/netns/m{machine}") as inside:
        enter(inside)
        try:
            yield
        finally:
            enter(outside)


def ip(machine, *commands):
    run("ip", "-n", f"m{machine}", "-batch", "-", input="\n".join(commands))


def forward(devices, delay_s):
    """Delivers each packet to its destination after the delay."""
    queue = collections.deque()
    while True:
        timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
        for device in select.select(devices.values(), [], [], timeout)[0]:
            packet = os.read(device, 65536)
            if packet[0] >> 4 == 4 and packet[DESTINATION_LAST_BYTE] in devices:
                queue.append((time.monotonic() + delay_s, packet))
        while queue and queue[0][0] <= time.monotonic():
            packet = queue.popleft()[1]
            os.write(devices[packet[DESTINATION_LAST_BYTE]], packet)


class Network:
    def __init__(self):
        self.devices = {}
        for machine in MACHINES:
            run("ip", "netns", "add", f"m{machine}")
            with on(machine):
                device = self.devices[machine] = os.open("/dev/net/tun", os.O_RDWR)
                fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"slow", IFF_TUN_NO_PI))
            ip(machine, f"address add {address(machine)}/32 dev lo", "link set lo up")
            ip(machine, "link set slow up")
        for a, b in itertools.combinations(MACHINES, 2):
            ip(a, f"link add to{b} type veth peer name to{a} netns m{b}", f"link set to{b} up")
            ip(b, f"link set to{a} up")
        self.route(slow=False)

    def route(self, slow):
        for a, b in itertools.permutations(MACHINES, 2):
            device = "slow" if slow else f"to{b}"
            ip(a, f"route replace {address(b)} dev {device} src {address(a)}")

    @contextlib.contextmanager
    def round_trip(self, milliseconds):
        """Adds this much to each round trip between two machines."""
        if milliseconds == 0:
            yield
            return
        forwarder = multiprocessing.get_context("fork").Process(
            target=forward, args=(self.devices, milliseconds / 2000), daemon=True
        )
        forwarder.start()
        self.route(slow=True)
        try:
            yield
        finally:
            self.route(slow=False)
            time.sleep(2 * milliseconds / 1000)  # Let the queued packets arrive.
            forwarder.kill()
            forwarder.join()
