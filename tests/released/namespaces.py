"""Keeps a script that changes firewalls or system files away from those of this machine. It needs root."""

import os
import socket
import subprocess
import sys

MARK = "QUORATE_TEST_IS_ISOLATED"


def isolate() -> None:
    """Starts this script again with a network, mounts and a host name of its own. All its processes end with it."""
    if os.environ.get(MARK) != "yes" or os.getpid() != 1:
        spaces = ["--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]
        environment = os.environ | {MARK: "yes", "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
        os.execvpe("unshare", ["unshare", *spaces, sys.executable, "-B", *sys.argv], environment)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # A watchdog stores the host's name.
    socket.sethostname("db-1")
