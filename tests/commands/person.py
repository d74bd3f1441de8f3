"""Types commands at a real terminal."""

import os
import pty
import re
import shlex
import termios
from typing import NamedTuple

import pexpect
from pexpect.fdpexpect import fdspawn

from tests.support.forking import preloaded


class Typed(NamedTuple):
    code: int
    output: str
    """All that the terminal got, without colours."""


class Person:
    def __init__(self, commands, folder):
        self.commands = commands
        self.folder = folder

    def type(self, line, *, answer="y", columns=120, **variables):
        """Run a command line, and give `answer` to each question."""
        program, *words = shlex.split(line)
        environ = {**os.environ, "PAGER": "", "TERM": "xterm", **variables}
        environ.pop("COLUMNS", None)
        ours, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (40, columns))
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
        command = [self.commands / program, *words]
        process = preloaded.popen(command, cwd=self.folder, env=environ, start_new_session=True, **streams)
        os.close(theirs)
        output = b""
        with fdspawn(ours, timeout=120) as terminal:
            while terminal.expect([pexpect.EOF, r"\[y/N\] "]):
                output += terminal.before + terminal.after
                terminal.sendline(answer)
            output += terminal.before
        return Typed(process.wait(), re.sub(r"\x1b\[[\d;]*m", "", output.decode()).replace("\r\n", "\n"))

    def run(self, line, **options):
        """Run a command line that must succeed, and return its output."""
        typed = self.type(line, **options)
        assert typed.code == 0, typed.output
        return typed.output

    def fail(self, line, **options):
        """Run a command line that must be refused, and return its output."""
        typed = self.type(line, **options)
        assert typed.code in {1, 2}, typed.output
        return typed.output
