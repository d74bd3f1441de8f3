"""`sot-tui completion`: Tab completion for bash, zsh and fish.

The scripts only pass the command line back to this verb, so they stay right after an upgrade. The answer is one
candidate per line, with a description after a tab; `:files` and `:folders` leave paths to the shell. It only reads.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui import cli, sotd
from sot_tui.agents import catalog
from sot_tui.base.errors import Exit
from sot_tui.comm import names, registry
from sot_tui.comm.home import home_here
from sot_tui.manual import usage
from sot_tui.verbs.shared.console import ask, misused, say

USAGE = """\
Examples:
  eval "$(sot-tui completion bash)"    in ~/.bashrc
  eval "$(sot-tui completion zsh)"     in ~/.zshrc, after compinit
  sot-tui completion fish | source     in ~/.config/fish/config.fish

Usage: sot-tui completion bash|zsh|fish

Prints a script that makes Tab complete the commands, options, agents and handles of sot-tui and sotd.
"""

SHELLS = ("bash", "zsh", "fish")


def main(argv: list[str]) -> int:
    """Print a shell's script, or the candidates for the command line that follows `--`."""
    if argv[:1] == ["--"] and len(argv) > 2:
        say("".join(f"{line}\n" for line in candidates(os.path.basename(argv[1]), argv[2:-1], argv[-1])))
    elif len(argv) == 1 and argv[0] in SHELLS:
        say(script(argv[0]))
    elif not ask(argv[-1:], USAGE):
        return misused(USAGE, "sot-tui completion: name one shell: bash, zsh or fish")
    return Exit.OK


def script(shell: str) -> str:
    """Return the script for a shell."""
    with open(f"{os.path.dirname(__file__)}/complete.{shell}", encoding="utf-8") as file:
        return file.read()


def candidates(program: str, before: list[str], word: str) -> list[str]:
    """Return what `word` can become after the words `before`."""
    option, equals, value = word.partition("=")
    if equals and option.startswith("--"):
        return [one if one[0] == ":" else f"{option}={one}" for one in candidates(program, [*before, option], value)]
    found = _after_verb(program, before, word) if before not in ([], ["help"]) else _verbs(program)
    shown = (one for one in dict.fromkeys(found) if word or one[0] != "-")
    return [one for one in shown if one[0] == ":" or one.lower().startswith(word.lower())]


def _verbs(program: str) -> list[str]:
    if program == "sotd":
        return [*(form.split()[0] for form in usage.forms(sotd.USAGE, program)), "--help"]
    return [*(f"{verb}\t{what}" for verb, what in cli.VERBS.items()), cli.READ_ONLY, "--help", "--version"]


def _after_verb(program: str, before: list[str], word: str) -> list[str]:
    verb = before[0]
    if "--" in before or (program != "sotd" and verb not in cli.VERBS):
        return []
    syntax = (
        usage.syntax(sotd.USAGE, f"sotd {verb}")
        if program == "sotd"
        else usage.syntax(usage.of(verb), f"sot-tui {verb}")
    )
    if value := syntax.options.get(before[-1]):
        return _values("ACCOUNT" if before[-1] == "--account" else value, word)
    if word.startswith("-"):
        return [*syntax.options, "--help"]
    if syntax.words and set(syntax.words).isdisjoint(before[1:]):
        return syntax.words
    if choices := syntax.second.get(before[-1]):
        return _values(choices, word)
    listed = {name.lower() for name in _values("HANDLE", "")}
    has_handle = any(one.startswith("@") or one.lower() in listed for one in before[1:])
    wanted = (one for one in syntax.placeholders if not (has_handle and "HANDLE" in one))
    return [value for one in wanted for value in _values(one, word)]


def _values(placeholder: str, word: str) -> list[str]:
    """Return what a placeholder stands for here. A name that a shell could take for more than a word is left out."""
    if placeholder.startswith(("FILE", "PATH", "FOLDER")):
        return [":folders" if placeholder == "FOLDER" else ":files"]
    found = placeholder.split("|") if placeholder.islower() else []
    if placeholder.endswith("HANDLE"):
        book = registry.read(home_here())
        found = sorted(book.agents) if isinstance(book, registry.Registry) else []
    elif placeholder == "ACCOUNT":
        found = list(catalog.accounts(catalog.DEFAULT, os.environ))
    elif placeholder == "AGENT":
        found = list(catalog.SHIPPED)
        with suppress(OSError):
            own = os.listdir(catalog.own_folder(os.environ))
            found += [name.removesuffix(".toml") for name in own if name.endswith(".toml")]
    sign = "@" * (placeholder.endswith("HANDLE") and (word or placeholder)[0] == "@")
    return [sign + name for name in found if names.is_file_safe(name)]
