"""Fixtures shared by the end-to-end tests."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.e2e.terminal import Terminal
from tests.support.machine import machine

__all__ = ["machine"]


@pytest.fixture
def open_dashboard(comm_home: Path, request: pytest.FixtureRequest) -> Iterator[Callable[..., Terminal]]:
    """Return a function that opens the dashboard in tmux and waits until the user's own entry is listed."""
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
    """Return a sandbox for running `sot-tui`, in which no session has joined yet."""
    return CliSandbox(comm_home.parent)


@pytest.fixture
def joined(box: CliSandbox) -> CliSandbox:
    """Return a sandbox in which the sessions alpha and beta have joined."""
    box.join()
    return box
