"""Turns an answer, a prompt or a tool call into one short line. Pure; the result is still untrusted text."""

import os
import re
lazy import shlex

from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_json_object
from sot_tui.agents.talk import tools

LINE_CHARS = 300
TITLE_CHARS = 80

_WRAPPER = r"(?:(?:/usr/local|/opt/homebrew|/usr)?/bin/)?(?:ba|z|da)?sh -l?c "
_BLOCK_MARKUP = r"(?m)^[ \t]*(?:(?:```|~~~).*|[-*_=|: ]{3,}$|(?:#{1,6}|[-*+>]) +)"
_INLINE_MARKUP = r"\*\*(?=[^\s/*])([^*\n]+)\*\*|`([^`\n]+)`|!?\[([^\]\n]+)\]\([^)\s]+\)"
_PATCHED_FILE = r"(?m)^\*\*\* (?:Add|Update|Delete) File: (.+)"

_VERBS = (
    ("Running", "bash shell exec_command shell_command run_shell_command powershell", "command cmd"),
    ("Reading", "read read_file view view_image", "file_path filePath path"),
    ("Editing", "edit multiedit notebookedit replace str_replace_editor", "file_path filePath notebook_path path"),
    ("Writing", "write write_file create", "file_path filePath path"),
    ("Searching for", "grep glob rg find grep_search websearch web_search google_web_search", "pattern query"),
    ("Fetching", "webfetch web_fetch", "url prompt"),
    ("Delegating:", "agent task spawn_agent subagent invoke_agent", "description task_name agent_name"),
)
"""A verb, the names of the tools that it describes, and the arguments that may hold its object."""
_MAIL_NOTICE_TITLE = (
    r"(?i)^\[sot-comm\]|^(?:call|check|read|poll|run)\w* .*(?:comm-poll|sot(?:-tui| tool) poll|sot-comm mail)"
)
_HAND_OVER_OPENING = "Take over “"


def to_one_line(string: str, limit: int = LINE_CHARS) -> str:
    """Collapse whitespace and truncate a string to one line of at most `limit` characters."""
    # The input may be huge, so it is cut first, with room for the whitespace that collapses.
    line = " ".join(string[: 8 * limit].encode("utf-8", "replace").decode().split())
    return line if len(line) <= limit else f"{line[: limit - 1].rstrip()}…"


def markdown_to_one_line(markdown: str, limit: int = LINE_CHARS) -> str:
    """Return the start of a Markdown text on one line, without its markup."""
    stripped = re.sub(_BLOCK_MARKUP, "", markdown[: 8 * limit])
    return to_one_line(re.sub(_INLINE_MARKUP, lambda match: match[match.lastindex or 0].strip("`"), stripped), limit)


def strip_shell_wrapper(command: str) -> str:
    """Extract the script from `/bin/bash -lc SCRIPT`. Other commands, and shells at unusual paths, are unchanged."""
    if not re.match(_WRAPPER, command):
        return command
    try:
        argv = shlex.split(command)
    except ValueError:
        return command
    match argv:
        case [_, _, script] if script:
            return script
        case _:
            return command


def extract_error_message(error: str) -> str:
    """If an error text contains the model provider's JSON response, return its message; otherwise the whole text."""
    quoted = parse_json_object(error[error.find("{") : error.rfind("}") + 1].encode())
    return get_nested_text(quoted, "error", "message") or error


def describe_tool_call(tool: str, arguments: object, default_verb: str = "Using") -> str:
    """Describe a tool call, such as "Running pytest -q" or "Editing rank.py"."""
    question = extract_question(arguments)
    if question:
        return f"Asking: {question}"
    if talk := spell_talk_call(tool, arguments):
        return to_one_line(f"Running {talk}")
    command = extract_shell_command(arguments)
    if patched := list_patched_files(tool, arguments):
        return to_one_line(f"Editing {os.path.basename(patched[0])}")
    for verb, names, keys in _VERBS:
        if tool.lower() in names.split():
            values = (get_nested_text(arguments, key) for key in keys.split())
            subject = command or next((value for value in values if value), "")
            if subject:
                is_path = "path" in keys and not command
                return to_one_line(f"{verb} {os.path.basename(subject) if is_path else subject}")
    # Any other tool is shown by name. An MCP tool's name has the form `mcp__server__tool`.
    return to_one_line(f"{default_verb} {tool.removeprefix('mcp__').replace('__', ' ')}") if tool else ""


def spell_talk_call(tool: str, arguments: object) -> str:
    """Return a call of one of our tools as the command that it stands for, or "" for any other tool."""
    verb = tool.removeprefix(tools.CLAUDE_PREFIX)
    if verb == tool or verb not in tools.TOOLS:
        return ""
    words = ["sot-tui", verb]
    for parameter in tools.TOOLS[verb].parameters:
        value = get_nested_value(arguments, parameter.name)
        for text in value if isinstance(value, list) else [value]:
            if text and isinstance(text, str):
                # It is only shown, and a shell's quoting would make an apostrophe hard to read.
                words += (parameter.option, text if text.split() == [text] else f"'{text}'")
    return " ".join(filter(None, words))


def list_patched_files(tool: str, arguments: object) -> list[str]:
    """Return the files in a patch, which GPT models send as a tool call or a shell command. Only its text has them."""
    command = extract_shell_command(arguments)
    if tool not in {"apply_patch", "patch"} and not command.startswith("apply_patch"):
        return []
    texts = (command, get_nested_value(arguments, "input"), get_nested_value(arguments, "patchText"), arguments)
    patch = next((text for text in texts if text and isinstance(text, str)), "")
    return re.findall(_PATCHED_FILE, patch)


def extract_shell_command(arguments: object) -> str:
    """Return the shell command in a tool's arguments, if there is one."""
    argv = get_nested_value(arguments, "command")
    if isinstance(argv, list):
        return strip_shell_wrapper(shlex.join(map(get_nested_text, argv)))
    return strip_shell_wrapper(get_nested_text(arguments, "cmd") or get_nested_text(argv))


def extract_question(arguments: object) -> str:
    """Return the text of the first question in the arguments of an agent's ask-the-user tool call, or ""."""
    questions = get_nested_value(arguments, "questions")
    return to_one_line(get_nested_text(questions[0], "question")) if isinstance(questions, list) and questions else ""


def is_about_mail_notice(title: str) -> bool:
    """Return whether an agent has titled its conversation after our notice of new mail, which says nothing about it."""
    return bool(re.search(_MAIL_NOTICE_TITLE, title))


def format_hand_over_opening(title: str) -> str:
    return f"{_HAND_OVER_OPENING}{title}”" if title else "Take over this work"


def unwrap_hand_over_title(title: str) -> str:
    """Return the original task's title if `title` was taken from a hand-over prompt, otherwise `title` itself."""
    return title.removeprefix(_HAND_OVER_OPENING).partition("”")[0] if title.startswith(_HAND_OVER_OPENING) else title
