"""Builds each agent's displayed name, title, kind and location.

The agent list, the subcommands, notifications and the user's `on_…` commands all use these. An agent is named after its
project, so the name stays the same when its session registers, gets a title or is cleared. If names would clash, the
parent folder, the machine (`shop@atlas`) or a suffix (`shop~codex`) is added. The suffix is never a sequence number,
because a number would pass to another agent when one ends.
"""

import os
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from itertools import chain

from sot_tui.agents import catalog
from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.base.paths import split_worktree_path
from sot_tui.base.records import Record
from sot_tui.comm import names
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.machine_keys import prefix_key_with_machine, split_machine_and_key
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import CONVERSATION, AgentAnnotations, UserMarks
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

YOU = "You"
SEPARATOR = " · "
_INNER_WORKTREE = re.compile(r"/([^/]+)/\.(?:claude/)?worktrees/([^/]+)$")
"""Captures the project and the worktree's name in a path such as `/src/shop/.claude/worktrees/login`."""
_GENERATED = re.compile(r"term\d*|[0-9a-f]{6}")
"""The infix that a join adds between project and machine to make a handle unique."""


def spell_agent_kind(key: str) -> str:
    """Return a kind of agent as its maker spells it, such as "Claude Code" for `claude`."""
    return catalog.BUILT_IN[key].name if key in catalog.BUILT_IN else key


def shorten_kind(kind: str) -> str:
    """Return a program's name for a narrow place, such as "Claude" for "Claude Code"."""
    return re.sub(r" (Code|CLI)$", "", kind)


def find_program_at_address(fleet: Fleet, address: str, at: float = 0.0) -> str:
    """Return the name of the program that has an address, or had it at the time `at`. Empty if that is unknown."""
    agent = get_roster(fleet).at_address(address)
    return "" if is_before_agent(agent, at) else spell_agent_kind(_find_agent_kind(agent))


def is_before_agent(agent: AgentView, at: float) -> bool:
    """Return whether a message of that time is an earlier agent's. The next one in a folder takes over the address."""
    created_at = agent.row.created_at if agent.row else None
    return created_at is not None and 0 < at < int(created_at)  # a message's time has whole seconds


class AgentLabel(Record):
    """An agent's name, title, kind and location, for display. All of these strings are untrusted."""

    name: str
    title: str = ""
    """What it works on; empty until it has a task, or the user names it."""
    agent: str = ""
    """The agent's kind, such as `codex`; empty if unknown or not an agent."""
    place: str = ""
    """Where the agent runs, such as "tmux 2:api"; empty in one of our terminals, or if unknown."""
    machine: str = ""
    """Empty for the local machine."""

    @property
    def name_and_title(self) -> str:
        """The name and title, such as "api · Rate limiter"."""
        return SEPARATOR.join(filter(None, (self.name, self.title)))

    @property
    def as_sender(self) -> str:
        """How a message's sender is named, such as "Codex · api · Rate limiter". A cut never takes the program."""
        return SEPARATOR.join(filter(None, (self.kind, self.name_and_title)))

    @property
    def kind(self) -> str:
        return spell_agent_kind(self.agent)

    @property
    def kind_and_location(self) -> str:
        """The agent's kind and location, such as "Codex in tmux 2:api"."""
        place = f"in {self.place}" if self.place else ""
        machine = f"on {self.machine}" if self.machine else ""
        return " ".join(filter(None, (self.kind, place, machine)))


class Project(Record):
    """A project on one machine. Its worktrees belong to it."""

    name: str
    machine: str
    folder: str


def find_project(agent: AgentView, name: str, machine: str) -> Project:
    """Return an agent's project. One without a folder is a project of its own, called `name`."""
    if agent.planned_task:
        root = agent.planned_task.project
    elif agent.row:
        root = agent.row.root
    else:
        root = agent.root
    project = _find_project_of_folder(root, name, machine)
    parent, _, git_folder = agent.check.repository.rpartition("/") if agent.check else ("", "", "")
    # A worktree keeps its folder's name when its project is renamed.
    is_renamed = git_folder == ".git" and os.path.basename(parent) != project.name and split_worktree_path(root)[0]
    return _find_project_of_folder(parent, name, machine) if is_renamed else project


@lru_cache(8192)
def _find_project_of_folder(root: str, name: str, machine: str) -> Project:
    parent, folder_name = os.path.split(split_worktree_path(root)[1] or root)
    project = folder_name.partition("-wt-")[0]  # a worktree beside its project is called PROJECT-wt-NAME
    return Project(project or name, machine, os.path.join(parent, project))


def build_agent_label(fleet: Fleet, agent: AgentView, marks: UserMarks | None = None) -> AgentLabel:
    """Build the name, title, kind and location shown for an agent.

    A name that the user assigned is only used if `marks` is given.
    """
    own_name = get_user_marks(fleet, agent, marks).name if marks else ""
    return build_agent_label_from_unique_name(agent, display_name(fleet, agent), own_name)


def build_agent_label_from_unique_name(agent: AgentView, name: str, title_from_user: str) -> AgentLabel:
    """Build an agent's label from a display name that the caller has already made unique.

    This avoids a scan of all agents.
    """
    if agent.planned_task:
        return AgentLabel(name, agent.planned_task.title, agent.planned_task.agent)
    row = agent.row
    session = agent.session
    return AgentLabel(
        name,
        title=title_from_user or _find_title(agent),
        agent=_find_agent_kind(agent),
        place=session.place if session and not row else "",
        machine="" if agent.is_local else _short_host_name(agent),
    )


def _find_agent_kind(agent: AgentView) -> str:
    if agent.session:
        return agent.session.agent
    row = agent.row
    if row is None:
        return ""
    if row.foreground_agent:
        return row.foreground_agent
    return row.agent if row.is_agent else ""


def _find_title(agent: AgentView) -> str:
    """Return the user's title for an agent's task, else that of its conversation, else the start of its task."""
    row = agent.row
    session = agent.session
    if row and row.title:
        return row.title
    title = session.title if session else ""
    # A terminal that was created over the socket keeps its whole task.
    task = row.task_first_line.strip().partition("\n")[0] if row else ""
    # A title that is only the shortened task says less than the task itself.
    is_cut_task = title.endswith("…") and task.startswith(title[:-1])
    has_no_conversation = not (title or (session and session.transcript))
    return task if is_cut_task or has_no_conversation else title


def get_user_marks(fleet: Fleet, agent: AgentView, marks: UserMarks, machine: str = "") -> AgentAnnotations:
    """Return the custom name, note and pin that the user gave an agent."""
    return marks.get_agent_annotations(find_user_marks_key(fleet, agent, marks, machine))


def find_user_marks_key(fleet: Fleet, agent: AgentView, marks: UserMarks, machine: str = "") -> str:
    """Return the storage key for the custom name, note and pin that the user gave an agent.

    An agent outside sot-tui's terminals is keyed by conversation, because a resumed conversation may get a different
    mail address. If nothing is stored for the conversation, the agent's address is the key, unless the data under that
    address was set for another conversation that is still open.
    """
    own_key = prefix_key_with_machine(machine, make_terminal_agent_id(agent.row.id) if agent.row else agent.id)
    conversation = prefix_key_with_machine(machine, agent.conversation_key) if marks.by_key else ""
    if not conversation:
        return own_key
    key = marks.find_key_for_conversation(conversation)
    if key:
        return key
    owner = marks.get_saved_preference(CONVERSATION, own_key)
    return conversation if owner and get_roster(fleet).find(split_machine_and_key(owner)[1]) else own_key


def list_topics(agent: AgentView) -> tuple[str, ...]:
    """Return what is known of an agent's subject: its task's title and first line, and its conversation's title."""
    topics = [agent.row.title, agent.row.task_first_line] if agent.row else []
    if agent.session:
        topics.append(agent.session.title)
    return tuple(filter(None, topics))


def list_current_topics(agent: AgentView) -> tuple[str, ...]:
    """Like `list_topics`, but without a first prompt that may belong to an earlier conversation, as after `/clear`."""
    row = agent.row
    session = agent.session
    if row is None or session is None or not (session.title or session.transcript):
        return list_topics(agent)
    title = session.title.removesuffix("…")
    task = row.task_first_line
    if title and (task.startswith(title) or title.startswith(task)):
        return list_topics(agent)
    return tuple(filter(None, (row.title, session.title)))


def display_name(fleet: Fleet, agent: AgentView) -> str:
    """Return the unique name under which an agent is listed."""
    return get_display_names_by_key(fleet).get(agent.id) or get_name_before_disambiguation(fleet, agent)


@cache_last_result
def get_display_names_by_key(fleet: Fleet) -> Mapping[str, str]:
    """Return {agent id: unique display name} for all agents. Cached, since it is called once per agent."""
    return assign_unique_names(
        (agent, get_name_before_disambiguation(fleet, agent)) for agent in get_roster(fleet).listed
    )


def assign_unique_names(projects: Iterable[tuple[AgentView, str]]) -> dict[str, str]:
    """Return {agent id: unique display name}. `projects` pairs each agent with its project name, which may clash."""
    groups: dict[str, list[AgentView]] = {}
    for agent, project in projects:
        groups.setdefault(project, []).append(agent)
    unique_names: dict[str, str] = {}
    for project, group in groups.items():
        if len(group) > 1:
            unique_names |= _disambiguate_agent_names(project, group)
        else:
            unique_names[group[0].id] = project
    # A qualified name can still equal another project's name. Fall back to the address or id, which is unique.
    uses = Counter(unique_names.values())
    for agent in chain.from_iterable(groups.values()):
        if uses[unique_names[agent.id]] > 1 and not agent.is_user:
            unique_names[agent.id] = agent.wire_key
    return unique_names


def get_name_before_disambiguation(fleet: Fleet, agent: AgentView) -> str:
    """Return an agent's project name, before any suffix is added to make it unique.

    For a worktree this is `repository/name`.
    """
    if agent.is_user:
        return YOU
    if agent.planned_task:
        return agent.planned_task.listed_as
    row = agent.row
    if row and row.beside:
        owner = get_roster(fleet).find_in_terminal(row.beside)
        owner_name = get_name_before_disambiguation(fleet, owner) if owner else os.path.basename(row.beside)
        return f"{owner_name}/shell"
    hosts = (agent.host, fleet.address_host if agent.is_local else "")
    if row:
        handle = agent.address or row.handle
        # A generated address ends with the machine's name, so any other was chosen by the user.
        is_chosen = bool(handle) and _strip_host_suffix(handle, hosts) == handle
        name = handle if is_chosen else (row.label or row.slug)
        return _format_worktree_name_with_repository(name, row.root)
    session = agent.session
    if session and (not agent.is_registered or _is_generated_handle(agent.address, hosts, agent.root)):
        folder = session.folder or agent.root
        return _format_worktree_name_with_repository(os.path.basename(folder) or session.agent, folder)
    if _is_generated_handle(agent.address, hosts, agent.root):
        return _format_worktree_name_with_repository(os.path.basename(agent.root), agent.root)
    return _format_worktree_name_with_repository(_strip_host_suffix(agent.address, hosts), agent.root)


@lru_cache(8192)
def _strip_host_suffix(handle: str, hosts: tuple[str, ...]) -> str:
    """Remove the machine's name from the end of an agent's mail address.

    `hosts` are the names of that machine. In an address, a long or unusual name is truncated and followed by a hash.
    """
    match = _compile_host_suffix_pattern(hosts).fullmatch(handle) if any(hosts) else None
    return match[1] if match else handle


@lru_cache(64)
def _compile_host_suffix_pattern(hosts: tuple[str, ...]) -> re.Pattern[str]:
    spellings = {name for host in hosts if host for name in (host, host.partition(".")[0])}
    spellings |= {names.sanitize_name_for_handle(name, names.HOST_LIMIT) for name in spellings}
    endings = "|".join(map(re.escape, sorted(spellings)))
    return re.compile(rf"(.+?)-(?:{endings})(?:-[0-9a-f]{{6}})?", re.IGNORECASE)


@lru_cache(8192)
def _is_generated_handle(handle: str, hosts: tuple[str, ...], root: str) -> bool:
    """Return whether an agent's address was generated from its folder name rather than chosen by the user."""
    stem = _strip_host_suffix(handle, hosts)
    folder = os.path.basename(root)
    base = names.derive_handle_base(folder)
    if not f"{stem}-".startswith(f"{base}-"):  # the fallback addresses of a worktree have its name cut as a whole
        base = names.sanitize_name_for_handle(folder, names.BASE_LIMIT)
    if stem == handle or not folder or not f"{stem}-".startswith(f"{base}-"):
        return False
    middle = stem[len(base) + 1 :]
    if not middle or _GENERATED.fullmatch(middle):
        return True
    return middle == names.sanitize_name_for_handle(os.path.basename(os.path.dirname(root)), names.BASE_LIMIT)


@lru_cache(8192)
def _format_worktree_name_with_repository(name: str, root: str) -> str:
    inner = _INNER_WORKTREE.search(root)
    return f"{inner[1]}/{name}" if inner and name.startswith(inner[2]) else name.replace("-wt-", "/", 1)


def _short_host_name(agent: AgentView) -> str:
    return agent.host.partition(".")[0] or "another machine"


def _disambiguate_agent_names(project: str, group: list[AgentView]) -> dict[str, str]:
    """Assign unique names to agents that share a project name."""
    folders = {agent.id: _get_folder_agent_is_named_after(agent) for agent in group if agent.is_local}
    local_roots = set(folders.values()) - {""}
    by_name: dict[str, list[AgentView]] = {}
    for agent in group:
        if agent.is_user or agent.wire_key == project:  # commands match handles first, so this name cannot change
            name = project
        elif agent.planned_task and not all(other.planned_task for other in group):  # its agent is starting
            name = f"{project} (task)"
        elif not agent.is_local:
            name = f"{project}@{_short_host_name(agent)}" if agent.host else agent.address
        elif len(local_roots) > 1:
            name = os.path.join(os.path.basename(os.path.dirname(folders[agent.id])), project)
        else:
            name = project
        by_name.setdefault(name, []).append(agent)
    unique_names: dict[str, str] = {}
    for name, alike in by_name.items():
        first, *others = sorted(alike, key=lambda agent: _rank_agent_for_name_conflict(agent, name))
        # The plain name goes only to a clear winner. After a tie, all of them get a suffix.
        if not others or _rank_agent_for_name_conflict(first, name) < _rank_agent_for_name_conflict(others[0], name):
            unique_names[first.id] = name
        else:
            others.append(first)
        unique_names |= _make_names_unique_with_suffixes(name, others)
    return unique_names


def _get_folder_agent_is_named_after(agent: AgentView) -> str:
    """Return the folder that an agent is named after.

    A session outside sot-tui's terminals uses its working folder rather than the project root in its registry entry.
    Otherwise a session in a subfolder would be renamed when it registers.
    """
    session = None if agent.row else agent.session
    return session.folder if session and session.folder else agent.root


def _rank_agent_for_name_conflict(agent: AgentView, name: str) -> int:
    """Rank agents that share a name, to decide which keeps it without a suffix. The lowest rank wins.

    The order is: an agent whose address matches the name, an agent in a sot-tui terminal, a session running elsewhere,
    a leftover registry entry.
    """
    if agent.is_user or agent.wire_key == name:
        return 0
    if agent.row:
        return 1
    return 2 if agent.session else 3


def _make_names_unique_with_suffixes(name: str, agents: list[AgentView]) -> dict[str, str]:
    """Give each agent that shares `name` a unique name, by appending a suffix.

    The suffixes are tried in this order: the agent's kind, its terminal, the end of its id, its whole id. If none is
    unique, the agent's key is used as its name.
    """

    def get_agent_kind(agent: AgentView) -> str:
        return agent.session.agent if agent.session else ""

    def get_terminal_name(agent: AgentView) -> str:
        # Unlike a pid, it outlasts a restart. The terminal of a server's thread is only a guess.
        session = None if agent.row else agent.session
        return session.terminal.replace("/", "") if session and session.channel != BY_SERVER else ""

    def get_stable_id(agent: AgentView) -> str:
        row = agent.row
        session = agent.session
        if row:
            return row.id.rpartition(".")[0] if row.beside else row.id  # the ids of side shells all end alike
        if session is None:
            return ""
        # Claude Code gets a new session id on /clear but keeps its pid. Threads of one server share a pid.
        return str(session.pid) if session.pid and session.channel != BY_SERVER else session.id

    suffixes: tuple[Callable[[AgentView], str], ...] = (
        get_agent_kind,
        get_terminal_name,
        lambda agent: get_stable_id(agent)[-4:],
        get_stable_id,
    )
    unique_names: dict[str, str] = {}
    for suffix_of in suffixes:
        uses = Counter(map(suffix_of, agents))
        for agent in agents:
            suffix = suffix_of(agent)
            if suffix and uses[suffix] == 1:
                unique_names.setdefault(agent.id, f"{name}~{suffix}")
    return {agent.id: unique_names.get(agent.id, agent.wire_key) for agent in agents}
