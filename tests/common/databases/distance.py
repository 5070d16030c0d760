"""Delays each packet between network namespaces by 50 ms, without netem:   distance.py NAMESPACE,ADDRESS,FAR_ADDRESS… …

Each namespace routes its far addresses into a tunnel device. Devices and routes end with this process.
"""

import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
import time
from collections import deque

DELAY = 0.05
# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000


def open_tunnel(namespace: str, address: str, far_addresses: list[str]) -> int:
    name = f"qt{os.getpid()}"
    tunnel = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tunnel, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    subprocess.run(["ip", "link", "set", name, "netns", namespace], check=True)
    commands = [f"link set {name} up", *(f"route add {far} dev {name} src {address}" for far in far_addresses)]
    subprocess.run(["ip", "-netns", namespace, "-batch", "-"], input="\n".join(commands), text=True, check=True)
    return tunnel


def main() -> None:
    sites = (argument.split(",") for argument in sys.argv[1:])
    tunnels = {socket.inet_aton(address): open_tunnel(namespace, address, far) for namespace, address, *far in sites}
    os.nice(-15)
    print("ready", flush=True)

    under_way: deque[tuple[float, int, bytes]] = deque()
    while True:
        timeout = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for source in select.select(list(tunnels.values()), [], [], timeout)[0]:
            packet = os.read(source, 65536)
            if target := tunnels.get(packet[16:20]):
                under_way.append((time.monotonic() + DELAY, target, packet))
        while under_way and under_way[0][0] <= time.monotonic():
            _, target, packet = under_way.popleft()
            os.write(target, packet)


main()
