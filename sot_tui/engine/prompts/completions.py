"""Completes a word of a prompt on the agent's machine: a file, a command or an issue."""

import os
import re

from sot_tui.agents.prompts import saved_commands, syntax
from sot_tui.agents.sessions.session import parse_json_object
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.jsonline import get_str
from sot_tui.base.text import is_spelling_joiner, sanitize_lines
from sot_tui.engine.client import CompleteWord, Completion, Completions
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.prompts.attaching import Addressee, find_addressee
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.git import file_search, gh
lazy from sot_tui.engine.core import EngineCore

COMPLETIONS_LIMIT = 50
ISSUE_CHARS = 20_000
FILE_LIST_SECS = 5.0
"""How long one listing of a project serves the keys that follow."""
_DETAIL_CHARS = 200


class _FileCompleter:
    """Completes `@` mentions of files. It caches the file list of one project for `FILE_LIST_SECS`."""

    def __init__(self, core: EngineCore) -> None:
        self._clock = core.home.clock
        self._home = paths.home_folder(core.environ)
        self._listing: tuple[str, float, list[str]] = ("", 0.0, [])

    def complete(self, folder: str, typed: str) -> list[Completion]:
        names = file_search.complete_path(folder, typed, self._home)
        if typed and not typed.startswith(("/", "~", "../")):
            names += file_search.rank_matches(self._list_files(folder), typed, COMPLETIONS_LIMIT)
        usable = (name for name in dict.fromkeys(names) if name.isprintable() and '"' not in name)
        return [Completion(syntax.format_mention(name)) for name in usable]

    def _list_files(self, folder: str) -> list[str]:
        listed_folder, listed_at, files = self._listing
        if listed_folder != folder or self._clock.monotonic() - listed_at > FILE_LIST_SECS:
            files = file_search.list_project_files(folder)
            self._listing = (folder, self._clock.monotonic(), files)
        return files


@command_handler(CompleteWord, rescan=False)
async def _complete_word(context: CommandContext, command: CompleteWord) -> Completions:
    addressee = await find_addressee(context.core, command.target)
    word = command.word
    items: list[Completion] = []
    if not os.path.isabs(addressee.folder) or "\0" in addressee.folder + word:
        return Completions()
    if word.startswith("/"):
        items = await _complete_command(context, addressee, word[1:])
    elif word.startswith("@"):
        files = context.get(_FileCompleter)
        items = await context.in_thread(lambda: files.complete(addressee.folder, word[1:].strip('"')))
    elif re.fullmatch(r"#[0-9]{1,9}", word):
        items = [await context.in_thread(lambda: _quote_issue(addressee.folder, word[1:]))]
    return Completions(tuple(items[:COMPLETIONS_LIMIT]))


async def _complete_command(context: CommandContext, addressee: Addressee, typed: str) -> list[Completion]:
    definition = addressee.definition
    session = addressee.session
    plugin = context.get(PromptDispatcher).plugins.get_route_for_pid(session.pid)
    commands = await plugin.list_commands() if plugin else {}
    if not commands:
        config = session.account or definition.default_folder(context.environ)
        folders = saved_commands.CommandFolders(addressee.folder, config, paths.home_folder(context.environ))
        commands = await context.in_thread(
            lambda: saved_commands.list_commands(
                context.home.disk, definition.key, folders, can_type=addressee.can_type
            )
        )
    typed = typed.lower()
    names = [name for name in commands if typed in name.lower()]
    names.sort(key=lambda name: (name[1:].lower() != typed, not name[1:].lower().startswith(typed)))
    return [Completion(name, " ".join(commands[name].split())[:_DETAIL_CHARS]) for name in names]


def _quote_issue(folder: str, number: str) -> Completion:
    result = gh.run_gh(folder, "api", f"repos/{{owner}}/{{repo}}/issues/{number}")
    issue = parse_json_object(result.out) if result.ok else {}
    title = get_str(issue, "title")
    body = get_str(issue, "body").strip()
    if not title:
        raise RefusedError(f"#{number}: {'GitHub sent no issue' if result.ok else result.error}")
    text = f"{title}\n\n{body}".strip()
    if len(text) > ISSUE_CHARS:
        text = f"{text[:ISSUE_CHARS]}\n[…]"
    # The user must be able to read all that the model will.
    text = sanitize_lines(text, ISSUE_CHARS)
    visible = "".join(
        char
        for index, char in enumerate(text)
        if char.isprintable() or char.isspace() or is_spelling_joiner(text, index)
    )
    quotation = "".join(f"> {line}".rstrip() + "\n" for line in syntax.escape_references(visible).splitlines())
    return Completion(f"#{number}\n{quotation}", title[:_DETAIL_CHARS], f"#{number}")
