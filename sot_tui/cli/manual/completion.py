"""`sot-tui completion`: Tab completion for bash, zsh and fish.

The shell scripts only pass the command line back to this subcommand, so they keep working after an upgrade. The output
is one candidate per line, with a description after a tab; `:files` and `:folders` tell the shell to complete paths.
Nothing is written to disk.
"""

import os
import re
from contextlib import suppress
from itertools import pairwise

from sot_tui import sotd
from sot_tui.agents import catalog
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.cli import dispatch
from sot_tui.cli.manual import usage
from sot_tui.cli.shared.console import write_stdout
from sot_tui.client.machines import stored
from sot_tui.comm import names, registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import labels
from sot_tui.fleet.reading.current import read_fleet

USAGE = """\
Examples:
  eval "$(sot-tui completion bash)"    in ~/.bashrc
  eval "$(sot-tui completion zsh)"     in ~/.zshrc, after compinit
  sot-tui completion fish | source     in ~/.config/fish/config.fish

Usage: sot-tui completion bash|zsh|fish

Prints a script that makes Tab complete the commands, options, agents and addresses of sot-tui and sotd.
"""

SHELLS = ("bash", "zsh", "fish")
_REPEATED = frozenset({"@AGENT..."})
_AGENT_PLACEHOLDERS = _REPEATED | {"@AGENT"}
"""These take any name that `fleet/queries/agent_names.py` finds. An ADDRESS takes only that."""
_PLACEHOLDER_VALUES = {"VERB": r"(?m)^VERB is ([a-z][^.]*)", "EVENT": r"(?m)^  ([a-z-]+(?:, [a-z-]+)*)  "}
"""Patterns that find a placeholder's values: in "VERB is a, b or c.", or in the first column of a table."""


def main(argv: list[str]) -> int:
    """Print a shell's completion script, or the completions for the command line that follows `--`."""
    if argv[:1] == ["--"] and len(argv) > 2:
        write_stdout("".join(f"{line}\n" for line in list_completions(os.path.basename(argv[1]), argv[2:-1], argv[-1])))
    elif len(argv) == 1 and argv[0] in SHELLS:
        write_stdout(read_completion_script(argv[0]))
    else:
        raise options.CommandLineError("name one shell: bash, zsh or fish")
    return ExitCode.OK


def read_completion_script(shell: str) -> str:
    with open(f"{os.path.dirname(__file__)}/complete.{shell}", encoding="utf-8") as file:
        return file.read()


def list_completions(program: str, before: list[str], word: str) -> list[str]:
    """Return the completions of `word`, given the arguments `before` it."""
    if program != "sotd" and before[:1] == [dispatch.ON_MACHINE]:
        if len(before) > 1:  # the machine has been named, and an ordinary command follows
            return list_completions(program, before[2:], word)
        return [name for name in _list_machine_names() if name.startswith(word.lower())]
    option, equals, value = word.partition("=")
    if equals and option.startswith("--"):
        return [
            candidate if candidate[0] == ":" else f"{option}={candidate}"
            for candidate in list_completions(program, [*before, option], value)
        ]
    if before in ([], ["help"]):
        all_candidates = _complete_subcommand(program)
    else:
        all_candidates = _complete_argument(program, before, word)
    # Options are offered only once something has been typed.
    visible = (candidate for candidate in dict.fromkeys(all_candidates) if word or candidate[0] != "-")
    return [candidate for candidate in visible if candidate[0] == ":" or candidate.lower().startswith(word.lower())]


def _list_machine_names() -> list[str]:
    with suppress(SotError):
        return [machine.name for machine in stored.list_machines(get_current_comm_home(), os.environ)]
    return []


def _complete_subcommand(program: str) -> list[str]:
    if program == "sotd":
        return [*sotd.USAGES, "--version", "--help"]
    return [
        *(f"{name}\t{command.summary}" for name, command in dispatch.SUBCOMMANDS.items()),
        dispatch.READ_ONLY,
        dispatch.ON_MACHINE,
        "--help",
        "--help-all",
        "--version",
    ]


def _complete_argument(program: str, before: list[str], word: str) -> list[str]:
    command = before[0]
    if "--" in before or command not in (sotd.USAGES if program == "sotd" else dispatch.SUBCOMMANDS):
        return []
    help_text = sotd.USAGES[command] if program == "sotd" else usage.load_subcommand_help(command)
    syntax = options.read_syntax(help_text)
    if value := syntax.options.get(before[-1]):
        return _complete_placeholder("ACCOUNT" if before[-1] == "--account" else value, word)
    if before[-1] in syntax.options and f"{before[-1]} MESSAGE..." in help_text:  # as after `send --broadcast`
        return []
    if word.startswith("-"):
        return [*syntax.options, "--help"]
    # Choices that follow a literal belong to it, as in `answers [on|off]`.
    nested = {first: second for first, second in pairwise(syntax.operands) if first.islower() and "|" in second}
    actions = [
        action for item in syntax.operands if item not in nested.values() for action in _list_actions(item, help_text)
    ]
    if actions and set(actions).isdisjoint(before[1:]):
        return actions
    if choices := nested.get(before[-1]):
        return _complete_placeholder(choices, word)
    all_placeholders = [item for item in syntax.operands if not item.islower()]
    handles = {name.lower() for name in _list_addresses_and_names(with_names="@AGENT" in all_placeholders)}
    has_handle = any(item.startswith("@") or item.lower() in handles for item in before[1:])
    placeholders = (
        item for item in all_placeholders if not (has_handle and _is_address_placeholder(item)) or item in _REPEATED
    )
    values = [value for item in dict.fromkeys(placeholders) for value in _complete_placeholder(item, word)]
    return [value for value in values if value != ":folders" or ":files" not in values]  # files include folders


def _list_actions(operand: str, help_text: str) -> list[str]:
    """Return the literal words that an operand stands for, such as `install` and `diff` for `install|diff`."""
    if operand not in _PLACEHOLDER_VALUES:
        return operand.split("|") if operand.islower() else []
    listed = ", ".join(re.findall(_PLACEHOLDER_VALUES[operand], help_text))
    return [word for word in re.split(r",\s+|\s(?:and|or)\s", listed) if re.fullmatch(r"[a-z-]+", word)]


def _is_address_placeholder(placeholder: str) -> bool:
    return placeholder.endswith("ADDRESS") or placeholder in _AGENT_PLACEHOLDERS


def _list_addresses_and_names(*, with_names: bool) -> list[str]:
    """Return the registered addresses and, if asked, the names that the list shows."""
    home = get_current_comm_home()
    snapshot = registry.read_registry(home)
    if not isinstance(snapshot, registry.Registry):
        return []
    found = sorted(snapshot.entries_by_handle)
    if with_names:
        with suppress(SotError):
            fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
            found += sorted(labels.get_display_names_by_key(fleet).values())
    return found


def _complete_placeholder(placeholder: str, word: str) -> list[str]:
    """Return the completions for a placeholder such as ADDRESS, omitting names with shell metacharacters."""
    if placeholder.startswith(("FILE", "PATH", "FOLDER")):
        return [":folders" if placeholder == "FOLDER" else ":files"]
    values = placeholder.split("|") if placeholder.islower() else []
    if _is_address_placeholder(placeholder):
        values = _list_addresses_and_names(with_names=placeholder in _AGENT_PLACEHOLDERS)
        if not any(name.lower().startswith(word.removeprefix("@").lower()) for name in values):
            values = [name.partition("/")[2] for name in values if "/" in name]  # `tax` for `shop/tax`
    elif placeholder == "ACCOUNT":
        values = list(catalog.list_account_folders(catalog.DEFAULT, os.environ))
    elif placeholder == "AGENT":
        values = [*catalog.BUILT_IN, *catalog.SHIPPED_FILES]
        with suppress(OSError):
            custom_files = os.listdir(catalog.custom_agents_folder(os.environ))
            values += [name.removesuffix(".toml") for name in custom_files if name.endswith(".toml")]
    # An address gets an `@` if the user typed one or, before anything is typed, if the usage line shows one.
    wants_at_sign = _is_address_placeholder(placeholder) and (word or placeholder).startswith("@")
    prefix = "@" if wants_at_sign else ""
    return [prefix + name for name in values if all(map(names.is_file_safe_handle, name.split("/")))]
