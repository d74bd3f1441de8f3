"""Loads each subcommand's help text, and parses its `Usage:` lines for shell completion.

In those lines a lower-case word is literal, an upper-case word is a placeholder, and an option takes the word that
directly follows it.
"""

import ast
import os
import re

import sot_tui
from sot_tui.base.records import Record
from sot_tui.cli import dispatch

_OPTION = re.compile(r"(?<![\w-])(--?[a-z][a-z-]*)(?: ('[^']*'|@?\w[\w:.|-]*))?")
"""An option in a usage line and its value, if it has one, such as `--agent NAME`."""
_PLACEHOLDER_VALUES = {"VERB": r"(?m)^VERB is ([a-z][^.]*)", "EVENT": r"(?m)^  ([a-z-]+(?:, [a-z-]+)*)  "}
"""Patterns that find a placeholder's values: in "VERB is a, b or c.", or in the first column of a table."""
_SUBCOMMAND_CHOICES = re.compile(r"(?m)^([a-z-]+) \[([a-z|]+)\]")
"""A command with a choice of subcommands, such as `daemon [start|stop]`."""


class SubcommandSyntax(Record):
    """The options, nested subcommands and placeholders that one `sot-tui` subcommand accepts."""

    options: dict[str, str]
    """Maps each option to its placeholder or choices (`a|b`), or to "" if it takes no value."""
    subcommands: list[str]
    placeholders: list[str]
    subcommand_choices: dict[str, str]
    """Maps a subcommand to the choices (`a|b`) that follow it."""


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


def extract_usage_lines(usage: str, command: str) -> list[str]:
    """Return the text that follows `command` in each `Usage:` line of a help text."""
    # An indented line that starts with an option continues the line above.
    block = re.sub(r"\n +(?=[\[|-])", " ", usage.partition("Usage:")[2].partition("\n\n")[0])
    return re.findall(rf"(?m)^ *{re.escape(command)} (\S+(?: \S+)*)", block)


def parse_usage_syntax(usage: str, command: str) -> SubcommandSyntax:
    """Parse a help text for the arguments that may follow a command such as `sot-tui hooks`."""
    text = "\n".join(extract_usage_lines(usage, command))
    rest = re.findall(r"@?\w[\w.-]*", _OPTION.sub("", _SUBCOMMAND_CHOICES.sub(r"\1", text)))
    words = [word for word in rest if word.islower()]
    for placeholder in _PLACEHOLDER_VALUES.keys() & rest:
        for listed in re.findall(_PLACEHOLDER_VALUES[placeholder], usage):
            words += [word for word in re.split(r",\s+|\s(?:and|or)\s", listed) if re.fullmatch(r"[a-z-]+", word)]
    placeholders = [word for word in rest if not word.islower()]
    return SubcommandSyntax(dict(_OPTION.findall(text)), words, placeholders, dict(_SUBCOMMAND_CHOICES.findall(text)))
