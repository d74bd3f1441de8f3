"""Classifies an agent's command-line arguments by whether they may be repeated when the agent is restarted.

A prompt, or an option that selects a conversation, applies to one start only. The `options` field of each agent's
definition lists such arguments. An option that the definition does not list is assumed to take one value.
"""

from collections.abc import Iterable, Mapping, Sequence

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
lazy from sot_tui.agents.definition import AgentDefinition, Argv

MAX_BYTES = 1 << 15
"""The size limit of all extra arguments together. They are stored in the row's file, which has a limit too."""

_ALWAYS_VALUED = ("--model", "-m")


class CliArgument(Record):
    """An option with its values, or one positional argument."""

    option: str
    """Empty for a positional argument."""
    words: Argv

    @property
    def value(self) -> str:
        """The option's first value, or the positional argument."""
        if not self.option:
            return self.words[0]
        if len(self.words) > 1:
            return self.words[1]
        # The value is attached, as in `--model=opus` or `-mopus`.
        return self.words[0][len(self.option) :].removeprefix("=")

    def matches_any_option(self, names: str) -> bool:
        """Return whether this argument is one of the options listed in the space-separated string `names`.

        An item of the list may also name a key: `-c=KEY` matches only the arguments `-c KEY=VALUE`.
        """
        setting = f"{self.option}={self.value.partition('=')[0].strip()}"
        return bool(self.option) and not {self.option, setting}.isdisjoint(names.split())


def parse_arguments(definition: AgentDefinition, argv: Sequence[str]) -> list[CliArgument]:
    """Group each option with its values. Everything after `--` is positional."""
    head, tail = split_at_double_dash(argv)
    parsed: list[CliArgument] = []
    takes_value = False
    for arg in head:
        if _is_option(arg):
            is_long = arg.startswith("--") or definition.options.long_short_options
            option = arg.partition("=")[0] if is_long else arg[:2]
            parsed.append(CliArgument(option, (arg,)))
            takes_value = arg == option and option not in definition.options.switches.split()
        elif takes_value:
            parsed[-1] = parsed[-1].replace(words=(*parsed[-1].words, arg))
            # Only an option that takes a list goes on taking values.
            takes_value = parsed[-1].matches_any_option(definition.options.lists)
        else:
            parsed.append(CliArgument("", (arg,)))
    return parsed + [CliArgument("", (arg,)) for arg in tail[1:]]


def split_at_double_dash(argv: Sequence[str]) -> tuple[Argv, Argv]:
    """Split the arguments at the first `--`, which stays at the start of the second part."""
    index = argv.index("--") if "--" in argv else len(argv)
    return tuple(argv[:index]), tuple(argv[index:])


def select_arguments_for_restart(definition: AgentDefinition, argv: Sequence[str]) -> Argv:
    """Return the arguments to reuse on restart, dropping prompts and options that apply to one start only."""
    options = definition.options
    once = f"{options.prompts} {options.selectors} {options.once} {options.batch}"
    kept = []
    for argument in parse_arguments(definition, argv):
        # A positional argument is a prompt, if the agent takes one.
        applies_once = argument.matches_any_option(once) if argument.option else options.takes_prompt
        if not applies_once:
            kept.append(argument)
    return _arguments_to_argv(kept)


def strip_permission_mode(definition: AgentDefinition, argv: Sequence[str]) -> Argv:
    """Return the arguments without those that set the permission mode."""
    return strip_options(definition, argv, definition.options.modes)


def strip_options(definition: AgentDefinition, argv: Sequence[str], names: str) -> Argv:
    """Return the arguments without the named options and their values."""
    head, tail = split_at_double_dash(argv)
    kept = (argument for argument in parse_arguments(definition, head) if not argument.matches_any_option(names))
    return (*_arguments_to_argv(kept), *tail)


def has_option_or_subcommand(definition: AgentDefinition, argv: Sequence[str], names: str) -> bool:
    """Return whether the arguments contain one of the named options, or begin with one of the named subcommands."""
    parsed = parse_arguments(definition, argv)
    subcommand = next((argument.value for argument in parsed if not argument.option), "")
    return subcommand in names.split() or any(argument.matches_any_option(names) for argument in parsed)


def find_interactive_agent_in_command(
    command: Sequence[str], definitions: Mapping[str, AgentDefinition]
) -> AgentDefinition | None:
    """Return the agent that a command starts interactively, or None (as for `claude -p …` or `codex login`)."""
    program = command[0].rpartition("/")[2] if command else ""
    for definition in definitions.values():
        # A custom agent with start arguments may be a script, in which case its program is only the interpreter.
        is_known_by_program = definition.package or not definition.start
        if program and definition.program.rpartition("/")[2] == program and is_known_by_program:
            return None if has_option_or_subcommand(definition, command[1:], definition.options.batch) else definition
    return None


def find_agent_start_argument_error(definition: AgentDefinition, argv: Sequence[str], *, from_user: bool) -> str | None:
    """Return an error message if an agent may not be started with these arguments, otherwise None.

    Only the user may prompt an agent, so unless `from_user` is set, anything that could be read as a prompt is an
    error. That includes `--option value`: if the option takes no value, the agent would read `value` as a prompt.
    """
    if any("\0" in arg or arg.encode("utf-8", "replace").decode() != arg for arg in argv):
        return "an argument is not valid text"
    if sum(len(arg.encode()) + 1 for arg in argv) > MAX_BYTES:
        return f"the arguments are longer than {MAX_BYTES >> 10} KiB"
    if from_user:
        return None
    known_to_take_value = " ".join((*_ALWAYS_VALUED, definition.options.modes))
    for argument in parse_arguments(definition, argv):
        first = argument.words[0]
        shown = sanitize_line(first, 40)
        # Several short options in one word, such as `-yp`, could hide one that takes a prompt.
        is_cluster = not first.startswith("--") and first != argument.option
        if not argument.option or is_cluster or argument.matches_any_option(definition.options.prompts):
            return f"'{shown}' could be a prompt, which only the user can give; use --task, which is sent as a message"
        if len(argument.words) > 1 and not argument.matches_any_option(known_to_take_value):
            return f"the value after {shown} could be a prompt, which only the user can give; write --option=value"
    return None


def _is_option(arg: str) -> bool:
    name = arg.partition("=")[0]
    return name.startswith("-") and name.lstrip("-")[:1].isalpha() and name.split() == [name]


def _arguments_to_argv(arguments: Iterable[CliArgument]) -> Argv:
    return tuple(arg for argument in arguments for arg in argument.words)
