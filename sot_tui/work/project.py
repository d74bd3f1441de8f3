"""Per-project settings, and the project's set-up and check commands (decision 0048).

The settings are stored in git's config (`git config sot-tui.check 'make test'`), so a clone or a branch can never
supply a command. An agent can write them too, so the user must confirm a set-up command that is new to a repository
before it runs.
"""

from __future__ import annotations

import os
import re
from binascii import b2a_base64
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Callable

SETUP_PENDING_FILE = "sot-tui-not-set-up"
"""An empty file that exists in a worktree's git folder until its set-up has succeeded."""
_CONFIRM_SCRIPT = """\
[ -e "$2" ] && exit
printf 'This project has a new set-up command (%s characters):\\n  %s\\n' "${#1}" "$1"
printf 'Run it, now and in later worktrees? [y/N] '
read -r answer; case $answer in [yY] | [yY]es) ;; *) echo 'Set-up skipped.'; exit 1;; esac
umask 077; mkdir -p "${2%/*}" && touch "$2"; exit 0
"""
_SETUP_WRAPPER_SCRIPT = f"""\
report() {{ printf '\\033]7501;state=%s\\007' "$1"; }}
[ -e "$2" ] || report blocked:kind=question:msg={b2a_base64(b"Run the new set-up command?", newline=False).decode()}
({_CONFIRM_SCRIPT}); code=$?; report clear
if [ $code = 0 ]; then
printf 'Setting up: %s\\n' "$1"
(cd "$3" && /bin/sh -c "$4") || {{ code=$?; echo "Set-up failed (exit $code). Run again to retry."; exit $code; }}
rm -f "$5"
fi; shift 5; exec "$@"
"""
_POLL_SECS, _KILL_WAIT_SECS = 0.1, 2.0
_READ_BYTES = 1 << 20


class ProjectSettings(NamedTuple):
    """A repository's `sot-tui.*` git config values."""

    setup: str = ""
    check: str = ""
    method: str = ""
    generated: tuple[str, ...] = ()
    """Patterns for ignored folders that can be regenerated (`sot-tui.made`)."""


def read_settings(folder: str) -> ProjectSettings:
    """Read the settings of the repository that contains `folder`.

    Raises RefusedError if git fails, so that an unreadable check command is not mistaken for no check.
    """
    entries = [entry.partition("\n") for entry in git.output_entries(folder, "config", "-z", "--list")]
    last = {key: value.strip() for key, _, value in entries}
    generated = (word for key, _, value in entries if key == "sot-tui.made" for word in value.replace(",", " ").split())
    setup, check, method = (last.get(f"sot-tui.{key}", "") for key in ("setup", "check", "method"))
    return ProjectSettings(setup, check, method.lower(), tuple(generated))


def pending_setup(top: str) -> tuple[str, str]:
    """Return the set-up command that a worktree still needs (or ""), and the flag file to remove once it succeeds."""
    flag_file = f"{git.git_folder(top)}/{SETUP_PENDING_FILE}" if os.path.isfile(f"{top}/.git") else ""
    with suppress(SotError):
        return read_settings(top).setup if os.path.exists(flag_file) else "", flag_file
    return "", ""


def setup_command_prefix(top: str) -> tuple[str, ...]:
    """Return the arguments to put before an agent's command so that a pending set-up runs first in its terminal."""
    command, flag_file = pending_setup(top)
    return (
        (
            "/bin/sh",
            "-c",
            _SETUP_WRAPPER_SCRIPT,
            "sh",
            *_setup_text_and_approval_file(command, flag_file),
            top,
            command,
            flag_file,
        )
        if command
        else ()
    )


def confirm_setup_command(command: str, flag_file: str) -> bool:
    """Return whether a pending set-up command may run, asking the user in this terminal if it is new."""
    import subprocess  # noqa: PLC0415  (slow to import)

    return not subprocess.call(
        ["/bin/sh", "-c", _CONFIRM_SCRIPT, "sh", *_setup_text_and_approval_file(command, flag_file)], stdout=2
    )


def _setup_text_and_approval_file(command: str, flag_file: str) -> tuple[str, str]:
    """Return a set-up command escaped for display, and the file outside the repository that records its approval."""
    import hashlib  # noqa: PLC0415  (slow to import)

    repository = os.path.dirname(os.path.dirname(flag_file))
    digest = hashlib.sha256(os.fsencode(f"{repository}\0{command}")).hexdigest()
    return sanitize(command, len(command) + 1), f"{paths.tui_state_folder(os.environ)}/set-ups/{digest}"


def run_shell_command(folder: str, command: str, on_output: Callable[[bytes], None]) -> int:
    """Run a shell command in `folder` and return its exit code. Raises RefusedError if it cannot start.

    `on_output` is called at least ten times a second with any new output. If it raises, the command and its children
    are stopped.
    """
    import select  # noqa: PLC0415  (slow to import)
    import signal  # noqa: PLC0415  (slow to import)
    import subprocess  # noqa: PLC0415  (slow to import, and few verbs start a process)

    environ = {name: value for name, value in os.environ.items() if name not in git.REPOSITORY_VARIABLES}
    try:
        process = subprocess.Popen(
            ["/bin/sh", "-c", command], cwd=folder, env=environ, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
    except OSError as error:
        raise RefusedError(f"`{command}` could not be run: {error.strerror}") from error
    with process:
        pipes, code = [process.stdout.fileno()] if process.stdout else [], None
        try:
            while code is None:  # not until EOF: a server that it started may keep the pipe open
                code, data = process.poll(), b""
                if select.select(pipes, [], [], _POLL_SECS if code is None else 0)[0]:
                    data = os.read(pipes[0], _READ_BYTES)
                    pipes = pipes if data else []
                on_output(data)
        finally:
            for signal_number in [signal.SIGTERM, signal.SIGKILL] * (code is None):
                with suppress(OSError, subprocess.TimeoutExpired):
                    os.killpg(process.pid, signal_number)
                    process.wait(_KILL_WAIT_SECS)
    return code


def output_lines(data: bytes) -> list[str]:
    """Split a command's output into lines, without colour codes or blank lines. The text is still untrusted."""
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", data.decode("utf-8", "replace"))
    return [line.expandtabs(4) for line in text.splitlines() if line.strip()]
