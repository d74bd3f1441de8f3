"""The command-line parser that all commands use (docs/internals/departures.md).

A command's options are read from the `Usage:` paragraph of its help, so the parser and the help cannot disagree. An
option takes a value if the help shows a placeholder after it. An unknown option is an error and is never passed on as
text.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple
lazy from difflib import get_close_matches

from sot_tui.base.text import sanitize_line

_HELP_OPTIONS = {"-h": False, "--help": False}
_MAX_NAME_CHARS = 80
_FREE_TEXT_PLACEHOLDERS = (" QUESTION...", " WORDS...")
"""Usage placeholders for free text that may be followed by options."""


class ParsedArgs(NamedTuple):
    """A parsed command line. Parsing never raises, so check `error` before using the rest."""

    options: list[tuple[str, str]]
    """Each option and its value, in order; a flag's value is empty."""
    positionals: list[str]
    error: str
    """The first parse error, or empty."""

    @property
    def values_by_option_name(self) -> dict[str, str]:
        """Each option's value, by option name. If an option was repeated, the last value wins."""
        return dict(self.options)

    @property
    def error_including_stray_arguments(self) -> str:
        """The error to report for a command that takes no positional arguments, or "" if the command line is valid."""
        return self.error or (f"unknown argument {self.positionals[0]}" if self.positionals else "")

    def has_option(self, *names: str) -> bool:
        """Return whether any of these options was given."""
        return any(name in names for name, _ in self.options)


def parse_options_from_usage(usage: str) -> dict[str, bool]:
    """Return the options in a help text, and whether each takes a value."""
    options = {}
    for line in usage.partition("Usage:")[2].partition("\n\n")[0].splitlines():
        tokens = line.replace("[", " | ").replace("]", " | ").replace("|", " | ").split()
        for token, next_token in zip(tokens, [*tokens[1:], "|"], strict=False):
            if looks_like_option(token):
                options[token] = next_token[0] not in "|<-" and not next_token.endswith("...")
    return options


def parse_args(argv: Sequence[str], usage: str, text_after: int | None = None) -> ParsedArgs:
    """Parse a command line, using the options declared in its help text.

    For a command that ends in free text, `text_after` is the number of positional arguments before that text. Option
    parsing stops at the text's first word.
    """
    return parse_args_with_option_table(
        argv,
        parse_options_from_usage(usage),
        text_after,
        takes_text=any(text in usage for text in _FREE_TEXT_PLACEHOLDERS),
    )


def parse_args_with_option_table(
    argv: Sequence[str], options: Mapping[str, bool], text_after: int | None = None, *, takes_text: bool = False
) -> ParsedArgs:
    """Like `parse_args`, but takes a mapping from each option to whether it has a value.

    Parsing goes on after an error, so that a later `--help` is still seen. With `takes_text`, an argument such as `-1`
    counts as text. A known option is never taken as the value of the option before it.
    """
    known = {**options, **_HELP_OPTIONS}
    takes_text = takes_text or text_after is not None
    parsed: list[tuple[str, str]] = []
    positionals: list[str] = []
    error = ""
    remaining = list(reversed(argv))
    while remaining and (text_after is None or len(positionals) <= text_after):
        arg = remaining.pop()
        if arg == "--":
            break
        name, equals, value = arg.partition("=")
        if name not in known:
            if looks_like_option(arg) or (not takes_text and arg.startswith("-") and arg != "-"):
                error = error or _format_unknown_option(name, options, takes_text=takes_text)
            else:
                positionals.append(arg)
        elif equals and not known[name]:
            error = error or f"{name} takes no value"
        elif equals or not known[name]:
            parsed.append((name, value))
        elif remaining and remaining[-1].partition("=")[0] not in known:
            parsed.append((name, remaining.pop()))
        else:
            error = error or f"{name} needs a value"
    return ParsedArgs(parsed, [*positionals, *reversed(remaining)], error)


def looks_like_option(arg: str) -> bool:
    return arg.startswith("-") and arg[1:].removeprefix("-")[:1].isalpha() and arg.split() == [arg]


def _format_unknown_option(name: str, options: Mapping[str, bool], *, takes_text: bool) -> str:
    name = sanitize_line(name, _MAX_NAME_CHARS)
    long = f"--{name.lstrip('-').lower()}"
    close = [option for option in options if option.startswith(long)]
    if not close:
        close = get_close_matches(long, options, n=1, cutoff=0.75)
    hint = f" (did you mean {close[0]}?)" if close else ""
    return f"unknown option {name}{hint}" + ("; put -- before text that starts with a dash" if takes_text else "")
