"""Loads a subcommand's help text without importing the subcommand."""

import ast
import os

import sot_tui
from sot_tui.cli import dispatch


def load_subcommand_help(name: str) -> str:
    """Return a subcommand's help text.

    If the module's `USAGE` is a string literal, it is read from the source. An import would fail while the wheel is
    built, because sot-tui's dependencies are not installed then.
    """
    command = dispatch.SUBCOMMANDS[name]
    with open(os.path.join(*sot_tui.__path__, *command.module.split(".")) + ".py", "rb") as file:
        for statement in ast.parse(file.read()).body:
            match statement:
                case ast.Assign([ast.Name("USAGE")], ast.Constant(str(text))):
                    return text
    return str(command.load().USAGE)
