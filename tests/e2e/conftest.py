"""What the end-to-end tests share."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.e2e.cli_sandbox import CliSandbox
from tests.e2e.terminal import Terminal
from tests.machine import machine

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


__all__ = ["machine"]


@pytest.fixture
def open_dashboard(comm_home: Path, request: pytest.FixtureRequest) -> Iterator[Callable[..., Terminal]]:
    """Return what opens the dashboard in a terminal; it is open when its operator has joined."""
    opened: list[Terminal] = []
    fork = not request.node.get_closest_marker("live")

    def start(*size: int) -> Terminal:
        terminal = Terminal(comm_home.parent, *size, name=f"window{len(opened)}", fork=fork)
        opened.append(terminal)
        terminal.wait_until_joined()
        return terminal

    yield start
    for terminal in opened:
        terminal.close()


@pytest.fixture
def box(comm_home: Path) -> CliSandbox:
    """Return a box with nothing on it yet."""
    return CliSandbox(comm_home.parent)


@pytest.fixture
def joined(box: CliSandbox) -> CliSandbox:
    """Return a box with alpha and beta on it."""
    box.join()
    return box
