"""Keeps a message that needs no approval from carrying a file past a deny rule.

It goes by the names of files, in the message and in its sender's conversation, and never opens them. So it stops an
agent that takes the nearest way round, and not one that hides what it does.
"""

import os
import re
from collections.abc import Iterable, Mapping
from functools import cache

from sot_tui.agents import catalog, conversations
from sot_tui.agents.definition import expand_home
from sot_tui.agents.project_rules import AgentInProject, DeniedFiles
from sot_tui.agents.sessions.linked_worktrees import find_repository
from sot_tui.agents.transcripts.tool_uses import ToolUse, iter_tool_uses
from sot_tui.base import paths, processes
from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.queries.agent_log import find_transcript
from sot_tui.git.project_environment import find_checkout_above
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView

_WORD = re.compile(r"(?:[\w~./+%-]|\\ )+")
_QUOTED = re.compile(r"""(["'`])([^"'`\n]{1,300})\1""")
_EXCLUSION = re.compile(r"""(?:--exclude\S*?[= ]|(?<=[\s'"=:])!)\S+""")
"""What a command leaves out, as in `--exclude=.env` or `-g '!.env'`."""
_MESSAGE_COMMAND = re.compile(r"""\S*sot-tui'? (?:send|ask|answer) (?:'[^']*'|"[^"$`]*"|[\w @-])*""")
_SHOWN_FILE = re.compile(r"\n(?:\+\+\+ b/(.+)|([^\s:]++):.)")
"""A line of output that comes with a file's contents: the head of its diff, or a hit of a search."""
_DENIAL = re.compile(r"(?m)^(?!(?:rg|u?grep|find|bfs|du):).*(?:[Pp]ermission denied|[Oo]peration not permitted).*")
"""A sandbox's refusal, unless a search has only come across the file."""
_SYSTEM_PATH = re.compile(r"/+|/(?:bin|dev|usr/bin)/[^/]+")
"""Commands name these all the time, and a profile that lists what it allows would seem to deny them."""


def check_message(
    home: CommHome, environ: Mapping[str, str], sender: AgentView, recipient: AgentView, text: str
) -> None:
    """Raise RefusedError if the user must approve a message. The error ends a sentence after "because"."""
    if recipient.is_user:
        return
    senders_rules = _ReadRules(home, environ, sender)
    recipients_rules = _ReadRules(home, environ, recipient)
    folder = sender.work_folder
    if name := recipients_rules.find_denied(_list_names(text), folder, only_files=True):
        raise RefusedError(f"it names {name}, which {recipient.mention} may not read")
    try:
        kind, transcript, _ = find_transcript(home, environ, sender)
        for use in iter_tool_uses(kind, transcript, only_recent=not recipients_rules.denies_any):
            if use.is_recent and (name := _find_refused_file(use, use.folder or folder, senders_rules)):
                raise RefusedError(f"{sender.mention} has just tried to read {name}, which it may not")
            if name := _find_read_file(use, use.folder or folder, recipients_rules):
                raise RefusedError(f"{sender.mention} may have read {name}, which {recipient.mention} may not read")
    except OSError as error:
        if senders_rules.denies_any or recipients_rules.denies_any:
            raise RefusedError(f"it is not known which files {sender.mention} has read") from error


def _find_refused_file(use: ToolUse, folder: str, rules: _ReadRules) -> str:
    if use.was_blocked and use.path:
        return sanitize_line(use.path)
    if not rules.denies_any:
        return ""
    # To name the file is enough, since a command can hide its errors.
    return rules.find_denied(_list_given_names(use) | _list_refused_names(use), folder)


def _find_read_file(use: ToolUse, folder: str, rules: _ReadRules) -> str:
    if use.was_blocked or not rules.denies_any:
        return ""
    given = _list_given_names(use) - _list_refused_names(use)
    shown = {in_diff or in_hit for in_diff, in_hit in _SHOWN_FILE.findall(f"\n{use.output}")}
    return rules.find_denied(given, folder) or rules.find_denied(shown, folder, only_files=True)


def _list_given_names(use: ToolUse) -> set[str]:
    command = "" if _MESSAGE_COMMAND.fullmatch(use.command) else _EXCLUSION.sub("", use.command)
    return {use.path, *_list_names(command)} - {""}


def _list_refused_names(use: ToolUse) -> set[str]:
    if use.output == "Command denied by sandbox":  # Codex logs this in place of the output
        return _list_names(use.command)
    has_denial = " denied" in use.output or " not permitted" in use.output  # much faster than the pattern
    return _list_names("\n".join(_DENIAL.findall(use.output))) if has_denial else set()


def _list_names(text: str) -> set[str]:
    """Return all that could be a path in a command or a sentence."""
    text = text.replace("${HOME}", "~").replace("$HOME/", "~/")
    words = {word.replace("\\ ", " ").rstrip(".") for word in _WORD.findall(text)}
    return {*words, *(quoted for _, quoted in _QUOTED.findall(text))} - {""}


class _ReadRules:
    """What an agent may not read. A rule about a file of its project covers the copy in each worktree."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], agent: AgentView) -> None:
        located = _locate(home, environ, agent)
        self._environ = environ
        self._denied = DeniedFiles(located, only_own=True, with_sandbox=True)
        self._tops = {located.folders[0], located.originals[0]}
        self._repository = find_repository(located.folders[0])
        self._is_denied = cache(self._test_name)
        self.denies_any = self._denied.denies_any

    def find_denied(self, names: Iterable[str], folder: str, *, only_files: bool = False) -> str:
        """Return one of the names that stands for something denied when it is used in `folder`, or ""."""
        denied = (name for name in sorted(names) if self._is_denied(name, folder, only_files=only_files))
        return sanitize_line(next(denied, ""))

    def _test_name(self, name: str, folder: str, *, only_files: bool) -> bool:
        if "\0" in name + folder or _SYSTEM_PATH.fullmatch(name):
            return False
        typed = os.path.normpath(os.path.join(folder, expand_home(name, self._environ)))
        # Most words are no paths, and a rule such as `*.key` would match some of them.
        exists = os.path.isfile if only_files else os.path.exists
        if not (exists(typed) or any(exists(os.path.join(top, name)) for top in self._tops)):
            return False
        ending = "/" if os.path.isdir(typed) else ""  # so that `secrets/**` covers the folder
        return any(self._name_in_project(path) + ending in self._denied for path in {typed, os.path.realpath(typed)})

    def _name_in_project(self, path: str) -> str:
        """Return a path relative to the checkout of the project that holds it. Any other path stays as it is."""
        top = path
        while top != os.path.dirname(top):
            if os.path.lexists(f"{top}/.git") and find_repository(top) == self._repository:
                return os.path.relpath(path, top)
            top = os.path.dirname(top)
        return path


def _locate(home: CommHome, environ: Mapping[str, str], agent: AgentView) -> AgentInProject:
    """Find what decides an agent's rules. It runs no git, which the sender's PATH would choose."""
    row = agent.row
    kind = agent.kind
    account = agent.session.account if agent.session else ""
    arguments: tuple[str, ...] = ()
    if row and row.is_agent:
        row_folder = paths.row_folder(environ, row.id)
        account = account or conversations.read_stored_agent_config_folder(home, row_folder, kind)
        arguments = conversations.read_extra_arguments(home, row_folder, kind)
    elif agent.session and agent.session.pid:
        arguments = tuple(processes.read_arguments_or_process_name(agent.session.pid)[1:])
    definition = catalog.get_agent_definition(kind)
    own_environ = dict(environ)
    conversations.set_config_folder_variable(definition, own_environ, account or definition.default_folder(environ))

    folder = os.path.realpath(agent.work_folder)
    top = find_checkout_above(folder) or folder
    repository = find_repository(top)
    main = os.path.dirname(repository) if repository.endswith("/.git") else top
    folders = tuple(dict.fromkeys((top, folder)))
    return AgentInProject(kind, own_environ, arguments, folders, tuple(main + own.removeprefix(top) for own in folders))
