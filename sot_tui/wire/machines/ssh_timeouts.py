"""The time-outs for reaching a machine: those of the user's ssh config, and ours where it sets none."""

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.program import NO_PROGRAMS_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Mapping

_CONNECT_SECS = 10
_READ_CONFIG_SECS = 2.0
_SSH_DEFAULT_COUNT = 3
_DEBIAN_BATCH_INTERVAL = 300


class SshTimeouts(NamedTuple):
    """The defaults are short: a shared connection that has died must end soon, as reconnecting goes through it."""

    connect: int = _CONNECT_SECS
    alive_interval: int = 5
    alive_count: int = 2

    @property
    def options(self) -> tuple[str, ...]:
        return (
            f"ConnectTimeout={self.connect}",
            f"ServerAliveInterval={self.alive_interval}",
            f"ServerAliveCountMax={self.alive_count}",
        )

    @property
    def extra_login_secs(self) -> int:
        """How much longer than usual to wait for the first answer."""
        return max(0, self.connect - _CONNECT_SECS)


def read_ssh_timeouts(environ: Mapping[str, str], target: str) -> SshTimeouts:
    """Ask `ssh -G`, which makes no connection. A value that equals ssh's own default counts as not set."""
    from sot_tui.base import runner  # noqa: PLC0415  (imports subprocess)

    ours = SshTimeouts()
    if environ.get(NO_PROGRAMS_VARIABLE):
        return ours
    config = runner.run_and_capture_stdout(["ssh", "-G", "--", target], _READ_CONFIG_SECS, env=environ)
    numbers = {name: int(value) for name, value in re.findall(r"(?m)^(\w+) (\d{1,6})$", config)}
    interval, count = numbers.get("serveraliveinterval", 0), numbers.get("serveralivecountmax", _SSH_DEFAULT_COUNT)
    if interval == _DEBIAN_BATCH_INTERVAL and "batchmode yes" in config:
        interval = 0
    return SshTimeouts(
        numbers.get("connecttimeout", ours.connect),
        interval or ours.alive_interval,
        count if interval or count != _SSH_DEFAULT_COUNT else ours.alive_count,
    )
