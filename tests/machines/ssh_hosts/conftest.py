"""Fixtures for tests that need several hosts. Without namespaces these tests are skipped, with the system's error."""

import shutil
import tempfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.machines.ssh_hosts import virtual_network
from tests.support import host
from tests.support.programs import require_program

why_unsupported = cache(virtual_network.why_unsupported)


@pytest.fixture
def network() -> Iterator[virtual_network.VirtualNetwork]:
    """Return a virtual network that has no hosts yet."""
    for program in ("/usr/sbin/sshd", "ip", "ssh", "nsenter", "unshare"):
        require_program(program)
    if why_unsupported():
        pytest.skip(f"cannot create virtual hosts here: {why_unsupported()}")
    folder = Path(tempfile.mkdtemp(prefix="sot-", dir=host.DISK_FOLDER or "/tmp"))
    network = virtual_network.VirtualNetwork(folder)
    yield network
    network.end()
    shutil.rmtree(folder, ignore_errors=True)
