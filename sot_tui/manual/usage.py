"""The help of each verb, and what its `Usage:` lines allow on a command line.

In those lines a word in small letters is literal, one in capitals is a placeholder, and an option takes the word that
follows it directly.
"""

from __future__ import annotations

import ast
import os
import re
from importlib import import_module

from sot_tui import cli
from sot_tui.base.light_typing import NamedTuple

_OPTION = re.compile(r"(?<![\w-])(--?[a-z][a-z-]*)(?: ('[^']*'|@?\w[\w:.|-]*))?")
_LISTS = {"VERB": r"(?m)^VERB is ([a-z][^.]*)", "EVENT": r"(?m)^  ([a-z-]+(?:, [a-z-]+)*)  "}
"""Where a placeholder is spelled out: in "VERB is a, b or c.", or in the first column of a table."""
_SECOND = re.compile(r"(?m)^([a-z-]+) \[([a-z|]+)\]")


class Syntax(NamedTuple):
    """What may follow a verb."""

    options: dict[str, str]
    """Each with its placeholder or its choices (`a|b`); empty if it takes no value."""
    words: list[str]
    placeholders: list[str]
    second: dict[str, str]
    """The choices (`a|b`) that follow one of the words."""


def of(verb: str) -> str:
    """Return a verb's help. Plain text is taken from the source, because a build has none of our dependencies."""
    module = cli.module_of(verb)
    with open(os.path.join(os.path.dirname(cli.__file__), *module.split(".")[1:]) + ".py", "rb") as file:
        for statement in ast.parse(file.read()).body:
            match statement:
                case ast.Assign([ast.Name("USAGE")], ast.Constant(str(text))):
                    return text
    return str(import_module(module).USAGE)


def forms(usage: str, command: str) -> list[str]:
    """Return what follows a command in each of its `Usage:` lines."""
    block = re.sub(r"\n +(?=[\[|-])", " ", usage.partition("Usage:")[2].partition("\n\n")[0])
    return re.findall(rf"(?m)^ *{re.escape(command)} (\S+(?: \S+)*)", block)


def syntax(usage: str, command: str) -> Syntax:
    """Return what a help text allows after a command such as `sot-tui hooks`."""
    text = "\n".join(forms(usage, command))
    rest = re.findall(r"@?\w[\w.-]*", _OPTION.sub("", _SECOND.sub(r"\1", text)))
    words = [word for word in rest if word.islower()]
    for placeholder in _LISTS.keys() & rest:
        for listed in re.findall(_LISTS[placeholder], usage):
            words += [word for word in re.split(r",\s+|\s(?:and|or)\s", listed) if re.fullmatch(r"[a-z-]+", word)]
    placeholders = [word for word in rest if not word.islower()]
    return Syntax(dict(_OPTION.findall(text)), words, placeholders, dict(_SECOND.findall(text)))
