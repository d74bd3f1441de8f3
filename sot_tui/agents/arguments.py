"""Sorts an agent's command-line arguments: which may be repeated at the next start, and which must not.

A prompt, or an option that picks a conversation, is meant for one start. The facts are in each table's `options`.
An option that a table does not list is assumed to take one value.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from sot_tui.agents.table import Table, Words

MAX_BYTES = 1 << 15
"""The size limit of all extra arguments together. They are stored in the row's file, which has a limit too."""

_ALWAYS_VALUED = ("--model", "-m")


class Argument(NamedTuple):
    """An option with its values, or one positional argument."""

    option: str
    """Empty for a positional argument."""
    words: Words

    @property
    def value(self) -> str:
        """Return the option's first value, or the positional argument."""
        if not self.option:
            return self.words[0]
        return self.words[1] if len(self.words) > 1 else self.words[0][len(self.option) :].removeprefix("=")

    def is_among(self, names: str) -> bool:
        """Tell whether a list of `Options` names it. `-c=KEY` there stands for `-c KEY=VALUE`."""
        setting = f"{self.option}={self.value.partition('=')[0].strip()}"
        return bool(self.option) and not {self.option, setting}.isdisjoint(names.split())


def parse(table: Table, words: Sequence[str]) -> list[Argument]:
    """Group each option with its values. Everything after `--` is positional."""
    head, tail = split_at_separator(words)
    found: list[Argument] = []
    takes_value = False
    for word in head:
        if _is_option(word):
            option = word.partition("=")[0] if word.startswith("--") or table.options.long_short_options else word[:2]
            found.append(Argument(option, (word,)))
            takes_value = word == option and option not in table.options.switches.split()
        elif takes_value:
            found[-1] = found[-1]._replace(words=(*found[-1].words, word))
            takes_value = found[-1].is_among(table.options.lists)
        else:
            found.append(Argument("", (word,)))
    return found + [Argument("", (word,)) for word in tail[1:]]


def split_at_separator(words: Sequence[str]) -> tuple[Words, Words]:
    """Return the words before `--`, and the rest, which begins with it."""
    at = words.index("--") if "--" in words else len(words)
    return tuple(words[:at]), tuple(words[at:])


def repeatable(table: Table, words: Sequence[str]) -> Words:
    """Return the arguments without prompts and without the options that are meant for one start."""
    options = table.options
    once = f"{options.prompts} {options.selectors} {options.once} {options.batch}"
    return _joined(
        argument
        for argument in parse(table, words)
        if (not argument.is_among(once) if argument.option else not options.takes_prompt)
    )


def without_mode(table: Table, words: Sequence[str]) -> Words:
    """Return the arguments without those that set the permission mode."""
    head, tail = split_at_separator(words)
    return (*_joined(argument for argument in parse(table, head) if not argument.is_among(table.options.modes)), *tail)


def has_any(table: Table, words: Sequence[str], names: str) -> bool:
    """Tell whether the arguments contain one of these options, or begin with one of these subcommands."""
    found = parse(table, words)
    subcommand = next((argument.value for argument in found if not argument.option), "")
    return subcommand in names.split() or any(argument.is_among(names) for argument in found)


def agent_of_command(command: Sequence[str], tables: Mapping[str, Table]) -> Table | None:
    """Return the agent that a command line starts interactively. `claude -p …` and `codex login` start none."""
    program = command[0].rpartition("/")[2] if command else ""
    for table in tables.values():
        # A user's file with start arguments may describe a script: its program is then just an interpreter.
        if program and table.program.rpartition("/")[2] == program and (table.package or not table.start):
            return None if has_any(table, command[1:], table.options.batch) else table
    return None


def problem(table: Table, words: Sequence[str], *, from_user: bool) -> str | None:
    """Return why these arguments are refused, if they are.

    Only the user may prompt an agent. So anyone else may pass nothing that could be read as a prompt, which includes
    a separate value after an option that might take none.
    """
    if any("\0" in word or word.encode("utf-8", "replace").decode() != word for word in words):
        return "an argument is not valid text"
    if sum(len(word.encode()) + 1 for word in words) > MAX_BYTES:
        return f"the arguments are longer than {MAX_BYTES >> 10} KiB"
    for argument in () if from_user else parse(table, words):
        first, shown = argument.words[0], visible(argument.words[0], 40)
        is_cluster = not first.startswith("--") and first != argument.option
        if not argument.option or is_cluster or argument.is_among(table.options.prompts):
            return f"'{shown}' could be a prompt, which only the user can give; use --task, which is sent as mail"
        if len(argument.words) > 1 and not argument.is_among(" ".join((*_ALWAYS_VALUED, table.options.modes))):
            return f"the value after {shown} could be a prompt, which only the user can give; write --option=value"
    return None


def _is_option(word: str) -> bool:
    name = word.partition("=")[0]
    return name.startswith("-") and name.lstrip("-")[:1].isalpha() and name.split() == [name]


def _joined(arguments: Iterable[Argument]) -> Words:
    return tuple(word for argument in arguments for word in argument.words)
