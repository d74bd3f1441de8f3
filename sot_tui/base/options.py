"""The command-line parser that all commands use (docs/internals/departures.md).

A command declares its arguments once, in the `Usage:` paragraph of its help. The parser and Tab completion both take
them from `read_syntax`, and the manual prints the help, so none of them can disagree.

This is not `argparse`, which cannot end the options at a message's first word. It would send `--help` or a mistyped
option after the address as a message. It also refuses a value such as `-fix`, and suggests no option for a typo.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple
lazy from difflib import get_close_matches

from sot_tui.base.errors import UsageError
from sot_tui.base.text import sanitize_line

_HELP_OPTIONS = {"-h": "", "--help": ""}
_MAX_NAME_CHARS = 80
_FREE_TEXT_PLACEHOLDERS = (" QUESTION...", " WORDS...")
"""Usage placeholders for free text that may be followed by options."""


class CommandLineError(UsageError):
    """The arguments do not fit the command's usage. `sot-tui` prints the message, and then that usage."""


class Syntax(NamedTuple):
    """What the `Usage:` lines of a command allow."""

    options: dict[str, str]
    """Maps each option to its placeholder or choices (`a|b`), or to "" if it takes no value."""
    operands: list[str]
    """All other words after the command's name: literals, choices and upper-case placeholders."""


class ParsedArgs(NamedTuple):
    options: list[tuple[str, str]]
    """Each option and its value, in order; a flag's value is empty."""
    positionals: list[str]

    @property
    def values_by_option_name(self) -> dict[str, str]:
        """Each option's value, by option name. If an option was repeated, the last value wins."""
        return dict(self.options)

    def has_option(self, *names: str) -> bool:
        """Return whether any of these options was given."""
        return any(name in names for name, _ in self.options)


def read_syntax(usage: str) -> Syntax:
    """Read the `Usage:` paragraph of a help text. An option takes a value if a placeholder directly follows it."""
    options: dict[str, str] = {}
    operands: list[str] = []
    for line in usage.partition("Usage:")[2].partition("\n\n")[0].splitlines():
        words = line.replace("[", " | ").replace("]", " | ").replace("|-", " | -").split()
        previous = ""
        for word, next_word in zip(words, [*words[1:], "|"], strict=False):
            is_value = bool(options.get(previous))
            is_command_name = "sot-tui" in {previous, word} or "sotd" in {previous, word}
            if _looks_like_option(word):
                takes_value = next_word[0] not in "|<-" and not next_word.endswith("...")
                options[word] = next_word if takes_value else ""
            elif (word[0].isalpha() or word[0] == "@") and not (is_value or is_command_name):
                operands.append(word)
            previous = word
    return Syntax(options, operands)


def parse_args(argv: Sequence[str], usage: str, text_after: int | None = None) -> ParsedArgs:
    """Parse a command line, using the options declared in its help text. Raises CommandLineError.

    For a command that ends in free text, `text_after` is the number of positional arguments before that text. Option
    parsing stops at the text's first word.
    """
    args, errors = _parse_and_collect_errors(argv, usage, text_after)
    if errors:
        raise CommandLineError(errors[0])
    return args


def parse_options(argv: Sequence[str], usage: str) -> ParsedArgs:
    """Like `parse_args`, for a command that takes no positional arguments."""
    args = parse_args(argv, usage)
    if args.positionals:
        raise CommandLineError(f"unknown argument {args.positionals[0]}")
    return args


def is_help_requested(argv: Sequence[str], usage: str, text_after: int | None = None) -> bool:
    args, errors = _parse_and_collect_errors(argv, usage, text_after)
    if errors and text_after is not None:
        return False  # the help's exit code 0 could pass for "sent"
    return args.has_option(*_HELP_OPTIONS)


def _parse_and_collect_errors(argv: Sequence[str], usage: str, text_after: int | None) -> tuple[ParsedArgs, list[str]]:
    """Parsing goes on after an error, so that a later `--help` is still seen.

    In free text, an argument such as `-1` is text. A known option is never taken as the value of the option before it.
    """
    options = read_syntax(usage).options
    known = options | _HELP_OPTIONS
    takes_text = text_after is not None or any(text in usage for text in _FREE_TEXT_PLACEHOLDERS)
    parsed: list[tuple[str, str]] = []
    positionals: list[str] = []
    errors: list[str] = []
    remaining = list(reversed(argv))
    while remaining and (text_after is None or len(positionals) <= text_after):
        arg = remaining.pop()
        if arg == "--":
            break
        name, equals, value = arg.partition("=")
        if name not in known:
            if _looks_like_option(arg) or (not takes_text and arg.startswith("-") and arg != "-"):
                errors.append(_format_unknown_option(name, options, takes_text=takes_text))
            else:
                positionals.append(arg)
        elif equals and not known[name]:
            errors.append(f"{name} takes no value")
        elif equals or not known[name]:
            parsed.append((name, value))
        elif remaining and remaining[-1].partition("=")[0] not in known:
            parsed.append((name, remaining.pop()))
        else:
            errors.append(f"{name} needs a value")
    return ParsedArgs(parsed, [*positionals, *reversed(remaining)]), errors


def _looks_like_option(arg: str) -> bool:
    return arg.startswith("-") and arg[1:].removeprefix("-")[:1].isalpha() and arg.split() == [arg]


def _format_unknown_option(name: str, options: Iterable[str], *, takes_text: bool) -> str:
    name = sanitize_line(name, _MAX_NAME_CHARS)
    long = f"--{name.lstrip('-').lower()}"
    close = [option for option in options if option.startswith(long)]
    if not close:
        close = get_close_matches(long, options, n=1, cutoff=0.75)
    hint = f" (did you mean {close[0]}?)" if close else ""
    return f"unknown option {name}{hint}" + ("; put -- before text that starts with a dash" if takes_text else "")
