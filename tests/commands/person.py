"""Types commands at a real terminal."""

import os
import re
import shlex
from typing import NamedTuple

import pexpect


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
        path = str(self.commands / program)
        child = pexpect.spawn(path, words, cwd=self.folder, env=environ, dimensions=(40, columns), timeout=120)
        output = b""
        while child.expect([pexpect.EOF, r"\[y/N\] "]):
            output += child.before + child.after
            child.sendline(answer)
        output += child.before
        child.close()
        return Typed(child.exitstatus, re.sub(r"\x1b\[[\d;]*m", "", output.decode()).replace("\r\n", "\n"))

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
