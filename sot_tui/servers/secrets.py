"""At home: names the secrets that a server lacks, sends those that the user has agreed to, and takes them back."""

import base64
import os
from contextlib import suppress
from functools import partial
lazy from tempfile import TemporaryDirectory

from sot_tui.agents import catalog
from sot_tui.agents.project_rules import AgentInProject, DeniedFiles
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.command_types.copy_values import MAX_SECRET_BYTES, Secrets, Survey, SurveyQuestion
from sot_tui.git import ignored_files, runner
from sot_tui.notify import settings as push_settings
from sot_tui.servers import links, lost_copies
from sot_tui.servers.links import Link
from sot_tui.servers.surveying import digest_file
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.servers import RemovedSecrets, RemoveSecrets, SaveSecrets
lazy from sot_tui.servers.connection import Server

_MAX_LINE_CHARS = 1000
MAX_FILES = 20
"""The user is shown every name."""


class CopiedFiles(Record):
    """The ignored files that a project copies into its worktrees."""

    project: str
    sendable: tuple[str, ...]
    others: tuple[str, ...]
    """Links, what is too large or too many, and what would lose a deny rule of the user's."""


def list_copied_files(project: str) -> CopiedFiles:
    """Raises SotError or OSError."""
    names = ignored_files.list_files_to_copy(project, ignored_files.list_copy_patterns(project))
    unprotected = _list_denied_only_here(project, names) if names else set()
    sendable: list[str] = []
    others = []
    room = MAX_SECRET_BYTES
    # A file like `.env` must not lose its place to the contents of a folder.
    for name in sorted(names, key=lambda name: (name.count("/"), name)):
        path = f"{project}/{name}"
        is_plain = name.isprintable() and os.path.isfile(path) and not os.path.islink(path)
        if is_plain and name not in unprotected and len(sendable) < MAX_FILES and os.path.getsize(path) <= room:
            room -= os.path.getsize(path)
            sendable.append(name)
        else:
            others.append(name)
    return CopiedFiles(project, tuple(sendable), tuple(others))


def _list_denied_only_here(project: str, names: list[str]) -> set[str]:
    """Return the files that agents may not read here, unless the project's committed settings say so too."""
    denied_here = DeniedFiles(AgentInProject("", os.environ, (), (project,), (project,)))
    denied_names = {name for name in names if name in denied_here}
    if not denied_names:
        return set()
    with TemporaryDirectory() as folder:
        for settings in (name for table in catalog.BUILT_IN.values() for name in table.project_settings):
            os.makedirs(os.path.dirname(f"{folder}/{settings}"), exist_ok=True)
            with open(f"{folder}/{settings}", "wb") as file:
                file.write(runner.run_git(project, "show", f"HEAD:{settings}").out)
        denied_there = DeniedFiles(AgentInProject("", {"HOME": f"{folder}/home"}, (), (folder,), (folder,)))
    return {name for name in denied_names if name not in denied_there}


def find_lacking_secrets(home: CommHome, files: CopiedFiles, survey: Survey) -> Secrets:
    """A phone's address that needs a token is not offered, since a server can only get that from its environment."""
    target = push_settings.read_push_target(home, os.environ)
    lacks_phone = target is not None and not target.token and not survey.has_phone
    outdated = {
        name
        for name, digest in survey.sent_files
        if name in files.sendable and digest_file(f"{files.project}/{name}") != digest
    }
    return Secrets(tuple(name for name in files.sendable if name in outdated or name not in survey.files), lacks_phone)


def were_declined(link: Link, lacking: Secrets) -> bool:
    declined = link.declined_secrets
    if declined is None:
        return False
    is_phone_new = lacking.has_phone and not declined.has_phone
    return set(declined.files).issuperset(lacking.files) and not is_phone_new


def send_secrets(server: Server, link: Link, agreed: Secrets) -> str:
    """Send what the user has agreed to, if anything, and remember the rest as declined. Return a sentence, or "".

    Raises SotError or OSError.
    """
    if not agreed.is_empty:
        target = push_settings.read_push_target(server.home, os.environ) if agreed.has_phone else None
        files = _read_files(link.project, agreed.files)
        server.run(SaveSecrets(link.copy, tuple(files), phone=target.url if target else ""))
    copied = list_copied_files(link.project)
    declined = find_lacking_secrets(
        server.home, copied, server.survey(SurveyQuestion(link.copy, files=copied.sendable))
    )
    links.update_link(os.environ, link, lambda stored: stored.replace(declined_secrets=declined))
    return "" if agreed.is_empty else f"Sent {agreed.describe()} to {server.name}"


def take_back_secrets(server: Server) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Delete on a machine the secrets of every project. Return lines for what was deleted, and for what may remain.

    Raises UnreadableError if it is not known which projects were sent.
    """
    removed = []
    remaining: list[str] = []
    has_phone = False
    for link in links.read_links(os.environ):
        if link.machine != server.name:
            continue
        try:
            answer = _remove_secrets_of_copy(server, link)
        except (SotError, OSError) as error:
            if offered := _describe_offered_secrets(server.home, link):
                remaining.append(f"{offered}, for {link.copy}: {describe_error(error)}")
            continue
        if answer.removed and not answer.removed.is_empty:
            removed.append(f"{answer.removed.describe()}, from {link.copy} and its worktrees")
        remaining += answer.kept
        has_phone = answer.keeps_phone
    if has_phone:
        remaining.append("A phone's address that was set there, or is not known to be yours")
    sanitize = partial(sanitize_line, limit=_MAX_LINE_CHARS)
    return tuple(map(sanitize, removed)), tuple(map(sanitize, remaining))


def _remove_secrets_of_copy(server: Server, link: Link) -> RemovedSecrets:
    if lost_copies.is_copy_of_another_project(link, server.survey(SurveyQuestion(link.copy))):
        raise RefusedError("that folder is now the copy of another project")
    answer = server.run(RemoveSecrets(link.copy))
    if answer.removed is None:
        raise RefusedError(f"what {server.name} sent is not understood")
    return answer


def _describe_offered_secrets(home: CommHome, link: Link) -> str:
    """Name what may have been sent, or return "". Only the server has a record of what arrived."""
    declined = link.declined_secrets
    if declined is None:
        return ""
    names: tuple[str, ...] = ()
    with suppress(SotError, OSError):
        names = tuple(name for name in list_copied_files(link.project).sendable if name not in declined.files)
    has_phone = not declined.has_phone and push_settings.read_push_target(home, os.environ) is not None
    return Secrets(names, has_phone).describe() or "Any secrets that you sent"


def _read_files(project: str, names: tuple[str, ...]) -> list[tuple[str, str]]:
    """Return each file's name, and its contents in base64."""
    sendable = list_copied_files(project).sendable
    files = []
    for name in names:
        if name not in sendable:
            raise RefusedError(f"{name} is no longer one of the project's copied files; nothing was sent")
        with open(f"{project}/{name}", "rb") as file:
            files.append((name, base64.b64encode(file.read()).decode()))
    return files
