"""`sot-tui --help` fits one screen, and `--help-all` lists every command."""

import re

import pexpect

from sot_tui.cli import dispatch
from tests.support.programs import QUOTED_PYTHON


def help_in_terminal(option):
    output, code = pexpect.run(f"{QUOTED_PYTHON} -m sot_tui {option}", withexitstatus=True, encoding="utf-8")
    assert code == 0
    assert max(map(len, output.splitlines())) < 80
    return output


def test_help_fits_one_screen_and_points_to_the_rest():
    output = help_in_terminal("--help")
    assert len(output.splitlines()) < 24
    assert "--help-all" in output


def test_help_all_lists_each_command_once():
    listed = re.findall(r"(?m)^  ([a-z][a-z-]*)  ", help_in_terminal("--help-all"))
    assert sorted(listed) == sorted(dispatch.SUBCOMMANDS)
