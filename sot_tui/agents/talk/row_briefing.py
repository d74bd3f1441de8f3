"""Adds the briefing to the system prompt of Copilot CLI, opencode, pi and Qwen Code, beside the user's instructions.

A terminal's folder holds the text only if its agent was started with it, so a planned task can tell whether its first
prompt must carry it. Gemini CLI has no way to add instructions for one run without a question.
"""

import json
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents import arguments, catalog
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.comm.home import CommHome

_FOLDER = "sot-tui-briefing"
_TEXT_FILE = "sot-tui.instructions.md"
"""Copilot CLI reads only files with this ending."""
_PI_EXTENSION = "sot-tui.mjs"
_COPILOT_FOLDERS = "COPILOT_CUSTOM_INSTRUCTIONS_DIRS"
_COPILOT_OFF = "--no-custom-instructions"
_OPENCODE_CONFIG = "OPENCODE_CONFIG_CONTENT"
_QWEN_OPTION = "--append-system-prompt"
_QWEN_SPELLINGS = f"{_QWEN_OPTION} --appendSystemPrompt"
_WRAPPER_BYTES = 1 << 14


class LaunchBriefing(Record):
    """What briefs an agent at one start. The default does nothing."""

    files: Mapping[str, str] = {}
    """The contents of the terminal's briefing folder, by name."""
    arguments: Argv = ()
    variables: Mapping[str, str] = {}
    replaced_options: str = ""
    """The user's options whose values `arguments` repeats, and which must be left out."""

    def strip_replaced_options(self, definition: AgentDefinition, argv: Argv) -> Argv:
        return arguments.strip_options(definition, argv, self.replaced_options)


class AgentLaunch(Record):
    """How an agent would start without its briefing."""

    definition: AgentDefinition
    row_folder: str
    environ: Mapping[str, str]
    program: str
    options: Argv
    shell_function: str = ""
    """If the user's function starts the agent: its text, and the arguments that it is known to add."""

    @property
    def briefing_folder(self) -> str:
        return f"{self.row_folder}/{_FOLDER}"

    def has_option(self, names: str) -> bool:
        return arguments.has_option_or_subcommand(self.definition, self.options, names)

    def is_named_by_wrapper(self, names: str) -> bool:
        """Return whether the user's function or script may set one of these options or variables after we have."""
        text = self.shell_function
        with suppress(OSError):  # a longer file is a program in its own right
            text += os.fsdecode(Disk().read_with_size_limit(self.program, _WRAPPER_BYTES))
        return any(name in text for name in names.split())


def plan_briefing(launch: AgentLaunch, brief: Callable[[], str]) -> LaunchBriefing:
    """Work out how to give an agent the text that `brief` returns. Writes no files."""
    definition = launch.definition
    # The name of the user's own file says nothing about the program that it starts.
    plan = _PLANS.get(definition.key if definition.key in catalog.BUILT_IN else os.path.basename(definition.program))
    if plan is None:
        return LaunchBriefing()
    text = brief()
    briefing = plan(launch, text) if text else None
    if briefing is None:
        return LaunchBriefing()
    return briefing.replace(files={**briefing.files, _TEXT_FILE: text})


def write_briefing(home: CommHome, row_folder: str, briefing: LaunchBriefing) -> None:
    """Write the files of this start, or remove the text of an earlier one. Raises OSError."""
    folder = f"{row_folder}/{_FOLDER}"
    for name, text in briefing.files.items():
        home.replace_file(f"{folder}/{name}", text.encode("utf-8", "replace"))
    if not briefing.files:
        with suppress(FileNotFoundError):
            os.unlink(f"{folder}/{_TEXT_FILE}")


def was_briefed(row_folder: str) -> bool:
    """Return whether a terminal's agent got its briefing from this module at its last start."""
    return os.path.exists(f"{row_folder}/{_FOLDER}/{_TEXT_FILE}")


def drop_inherited_briefing(environ: Mapping[str, str]) -> dict[str, str]:
    """Return an environment without the briefing of the agent that it came from, which has another address."""
    cleaned = dict(environ)
    if _FOLDER in environ.get(_COPILOT_FOLDERS, ""):
        folders = [path for path in cleaned.pop(_COPILOT_FOLDERS).split(",") if os.path.basename(path) != _FOLDER]
        if folders:
            cleaned[_COPILOT_FOLDERS] = ",".join(folders)
    if _FOLDER in environ.get(_OPENCODE_CONFIG, "") and (config := _read_opencode_config(environ)):
        config["instructions"] = [path for path in config["instructions"] if f"/{_FOLDER}/" not in str(path)]
        cleaned[_OPENCODE_CONFIG] = json.dumps(config, ensure_ascii=False)
    return cleaned


def _plan_for_copilot(launch: AgentLaunch, _text: str) -> LaunchBriefing | None:
    if launch.has_option(_COPILOT_OFF) or launch.is_named_by_wrapper(f"{_COPILOT_OFF} {_COPILOT_FOLDERS}"):
        return None
    if "," in launch.briefing_folder:  # a comma separates the folders
        return None
    folders = filter(None, (launch.environ.get(_COPILOT_FOLDERS), launch.briefing_folder))
    return LaunchBriefing(variables={_COPILOT_FOLDERS: ",".join(folders)})


def _plan_for_opencode(launch: AgentLaunch, _text: str) -> LaunchBriefing | None:
    # A shared server would not see the variable. Version 1 lacks the option, and may replace the user's list with ours.
    if not launch.has_option(launch.definition.private_server):
        return None
    config = _read_opencode_config(launch.environ)
    if config is None or launch.is_named_by_wrapper(_OPENCODE_CONFIG):
        return None
    config["instructions"].append(f"{launch.briefing_folder}/{_TEXT_FILE}")
    return LaunchBriefing(variables={_OPENCODE_CONFIG: json.dumps(config, ensure_ascii=False)})


def _read_opencode_config(environ: Mapping[str, str]) -> dict[str, Any] | None:
    """Return the settings in the variable, always with a list of instructions. None unless they are plain JSON."""
    try:
        config = {"instructions": [], **json.loads(environ.get(_OPENCODE_CONFIG) or "{}")}
    except ValueError, TypeError, RecursionError:
        return None
    return config if isinstance(config["instructions"], list) else None


def _plan_for_pi(launch: AgentLaunch, text: str) -> LaunchBriefing:
    with open(f"{os.path.dirname(catalog.__file__)}/files/pi_briefing.mjs", encoding="utf-8") as file:
        extension = file.read().replace("BRIEFING", json.dumps(text), 1)
    return LaunchBriefing({_PI_EXTENSION: extension}, ("--extension", f"{launch.briefing_folder}/{_PI_EXTENSION}"))


def _plan_for_qwen(launch: AgentLaunch, text: str) -> LaunchBriefing | None:
    """Qwen Code fails if it gets the option twice, so ours takes the place of the user's and repeats its text."""
    if launch.is_named_by_wrapper(_QWEN_SPELLINGS):
        return None
    given = arguments.parse_arguments(launch.definition, launch.options)
    own = [argument.value for argument in given if argument.matches_any_option(_QWEN_SPELLINGS)]
    combined = "\n\n".join((*own, text))
    return LaunchBriefing(arguments=(f"{_QWEN_OPTION}={combined}",), replaced_options=_QWEN_SPELLINGS)


_PLANS: dict[str, Callable[[AgentLaunch, str], LaunchBriefing | None]] = {
    "copilot": _plan_for_copilot,
    "opencode": _plan_for_opencode,
    "pi": _plan_for_pi,
    "qwen": _plan_for_qwen,
}
