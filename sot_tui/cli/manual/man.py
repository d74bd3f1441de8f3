"""`sot-tui man`: the man page for `sot-tui` and `sotd`. The wheel includes the same page in `share/man`."""

import os
import re
import subprocess
import tempfile

from sot_tui import sotd
from sot_tui.base import about, options, program
from sot_tui.base.errors import ExitCode
from sot_tui.cli import dispatch
from sot_tui.cli.manual import usage
from sot_tui.cli.shared.console import report_failure, write_stdout

USAGE = """\
Examples:
  sot-tui man                                       read the manual
  sot-tui man > ~/.local/share/man/man1/sot-tui.1   save it where man sot-tui finds it

Usage: sot-tui man

Opens the manual with man. If the output is not a terminal, prints the source of the page instead.
"""

_HEAD = r""".TH SOT-TUI 1 "" "sot-tui {version}" "User Commands"
.nh
.ad l
.SH NAME
sot-tui, sotd \- run many coding agents and see which one needs you
.SH SYNOPSIS
.nf
\fBsot\-tui\fR [\-\-readonly | \-\-help | \-\-help\-all | \-\-version]
\fBsot\-tui\fR COMMAND [ARGUMENTS...]
\fBsotd\fR COMMAND [ARGUMENTS...]
.fi
.SH DESCRIPTION
Without a command, \fBsot\-tui\fR opens the dashboard.
There, \fBn\fR starts an agent, \fB?\fR lists the keys and \fBq\fR quits.
Agents keep running after you quit.
With \fB\-\-readonly\fR the dashboard changes nothing.
.SH COMMANDS
"""
_FOOT = r""".SH FILES
.TP
\(ti/.sot\-comm
Addresses and messages; $SOT_COMM_HOME moves it.
.TP
\(ti/.config/sot
Settings; $XDG_CONFIG_HOME moves it.
.TP
\(ti/.local/state/sot
Recordings, drafts and logs; $XDG_STATE_HOME moves it.
.SH EXIT STATUS
0 on success, 1 on failure, 2 for wrong usage,
3 if the identity belongs to another project, 75 if the inbox is busy.
"""
_ROFF_ESCAPES = {"\\": r"\e", "-": r"\-", "'": r"\(aq", "`": r"\(ga", "~": r"\(ti", "^": r"\(ha"}


def main(argv: list[str]) -> int:
    """Open the man page, or print its roff source if stdout is not a terminal."""
    if argv:
        raise options.CommandLineError("it takes no arguments")
    if not os.isatty(1):
        write_stdout(render_man_page())
        return ExitCode.OK
    if not program.find_on_path("man", os.environ):
        return report_failure("sot-tui man: man is not installed; sot-tui COMMAND --help has the same text")
    with tempfile.NamedTemporaryFile("w", encoding="ascii", prefix="sot-tui-", suffix=".1") as file:
        file.write(render_man_page())
        file.flush()
        return ExitCode.FAILED if subprocess.call(["man", file.name]) else ExitCode.OK


def render_man_page() -> str:
    """Return the man page's roff source."""
    helps = {
        f"sot-tui {name}": f"{command.summary[0].upper()}{command.summary[1:]}.\n\n{usage.load_subcommand_help(name)}"
        for name, command in dispatch.SUBCOMMANDS.items()
    }
    sections = (
        f".SS {_escape_roff(name)}\n" + ".PP\n".join(map(_render_paragraph, text.strip().split("\n\n")))
        for name, text in {**helps, "sotd": sotd.USAGE}.items()
    )
    return _HEAD.format(version=about.get_package_version()) + "".join(sections) + _FOOT


def _render_paragraph(text: str) -> str:
    """Convert a paragraph of help text to roff that reflows. Indented two-column lines become a tagged list."""
    lines = []
    for line in text.splitlines():
        if re.match(r"  \S", line):
            tag, _, rest = line.strip().partition("  ")
            lines += [".TP", rf"\fB{_escape_roff(tag)}\fR", _escape_roff(rest.strip())]
        else:
            if re.match(r" +sot(-tui|d) ", line):  # each further usage line starts on a line of its own
                lines.append(".br")
            lines.append(_escape_roff(line.strip()))
    return "".join(f"{line}\n" for line in lines if line)


def _escape_roff(text: str) -> str:
    escaped = (_ROFF_ESCAPES.get(char, char) if char.isascii() else rf"\[u{ord(char):04X}]" for char in text)
    # roff would take a line that starts with a dot for a request.
    return (r"\&" if text.startswith(".") else "") + "".join(escaped)
