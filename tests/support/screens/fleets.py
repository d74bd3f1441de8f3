"""Hard-coded dashboard data, and a fake client that serves it without an engine, so that snapshots are reproducible."""

import asyncio
import os
from collections.abc import Callable
from copy import replace
from typing import Any, cast

from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import ProcessRecord
from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import ReclaimMarker, RegistryLockReclaimMarkers
from sot_tui.engine.client import (
    AttachmentReport,
    BranchSuggestions,
    BroadcastResult,
    CheckAttachments,
    ClearStaleRegistryLock,
    Command,
    CommandOutcome,
    CompleteWord,
    Completions,
    CreateRow,
    DeleteDraft,
    DiscardPreview,
    EventLogEntry,
    EventLogPage,
    EventTopic,
    FolderSuggestions,
    GetResumeCommand,
    HandOverPlan,
    InboxMessage,
    InspectAllLocks,
    InspectRegistryLock,
    ListBranches,
    ListFolders,
    ListShellWarnings,
    ListThreads,
    LoadDrafts,
    LockRecoveryResult,
    LockRecoveryStatus,
    MailSearchResult,
    MessageKind,
    MessagePage,
    PlanDiscard,
    PlanHandOver,
    ProjectQuestionResult,
    ReadDialogInEnlargedTerminal,
    ReadEventLog,
    ReadInbox,
    ReadProjectQuestion,
    ReadTerminalDialog,
    ReadThread,
    RegistryAndInboxLockStates,
    ResumeCommandLine,
    SavedDraft,
    SavedDraftList,
    SaveDraft,
    SearchMail,
    SendBroadcast,
    SendMessage,
    StartRowResult,
    TerminalDialogContent,
    TerminalUnavailable,
    ThreadList,
    ThreadPage,
    ThreadSummary,
)
from sot_tui.engine.commands import HANDLERS, CommandContext
from sot_tui.engine.core import EngineCore
from sot_tui.engine.history import service as history_commands
from sot_tui.engine.system import machine_setup
from sot_tui.fleet.from_registry import parse_agent
from sot_tui.fleet.proc_locks import InboxLockHolders, InboxLockScan, ProcessUsingInboxLock
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot

NOW = 1_780_000_000.0
"""The current time in every snapshot."""
FREE_LOCK = RegistryLockState(RegistryLockPhase.FREE)
DEAD_HOLDER_LOCK = RegistryLockState(
    RegistryLockPhase.HELD,
    record="box:2f1c9d0e4b7a4c0f:5b1c7a52-9a51-4d0e-8a43-7d5a7c7f0a11:4026531836:4121:88231",
    holder="box pid 4121 start 88231",
    age_s=12.0,
    dead=True,
    verdict="dead: same boot, pid 4121 is gone",
    recovery="If it is dead, run any comm command on box.",
    inspection_count=3,
    inspected_at=NOW,
)
OTHER_MACHINE_LOCK = DEAD_HOLDER_LOCK.replace(
    record="laptop:77aa:0c0c:4026531836:90:12",
    holder="laptop pid 90 start 12",
    dead=False,
    verdict="cannot be proved from here: another machine",
    recovery="If it is dead: run any comm command on laptop, or, if laptop will not run again or a comm command there "
    "says it cannot prove a death, remove /home/me/.sot-comm/.registry.lock by hand.",
)


def entry(host: str = "box", seen: float = 8, at: float | None = 8, **facts: object) -> dict[str, object]:
    """Return a registry entry that was seen `seen` seconds ago and changed `at` seconds ago."""
    fields: dict[str, object] = {"host": host, "workspace_id": "", "repo": "r", "status": "idle"}
    fields |= {"joined": format_timestamp(NOW - 90_000), "last_seen": format_timestamp(NOW - seen)}
    if at is not None:
        fields["status_at"] = format_timestamp(NOW - at)
    return fields | facts


def agents(entries: dict[str, dict[str, object]]) -> frozendict[str, RegistryEntry]:
    """Parse registry entries into `Agent`s, sorted by handle."""
    return frozendict({handle: parse_agent(handle, fields) for handle, fields in sorted(entries.items())})


def unread_summary(unread: int, oldest: float = 300) -> InboxSummary:
    """Return an inbox summary whose oldest unread message is `oldest` seconds old."""
    return InboxSummary(MailCountStatus.COUNTED, unread, format_timestamp(NOW - oldest) if unread else "")


ENTRIES: dict[str, dict[str, object]] = {
    "MyRepo-box": entry(
        at=12,
        state="blocked",
        summary="Allow Bash?",
        dialog="Allow Bash?",
        workspace_id="ws-myrepo-9f31",
        root="/home/me/src/MyRepo",
        repo="MyRepo",
    ),
    "Docs-box": entry(
        at=190,
        state="done",
        done=True,
        summary="rebuilt the reference pages",
        note="rebuilt the reference pages",
        root="/home/me/src/Docs",
    ),
    "Analysis-wt-rot-box": entry(
        state="working", summary="fitting rotation model · 4/9", floor="user", note="fitting rotation model · 4/9"
    ),
    "Slow-box": entry(at=840, state="working", summary="compiling everything twice", floor="machine"),
    "Backend-box": entry(at=1270, state="waiting", summary="for CI", waiting="for CI"),
    "Notes-box": entry(at=4000, state="idle", summary=""),
    "Fresh-box": entry(at=None),
    "Paper-laptop": entry(host="laptop", at=400, state="done", done=True, summary="figures are in"),
    "Old-laptop": entry(host="laptop", seen=7300, at=7300, state="working", summary="long gone", floor="user"),
    "operator-box": entry(at=None, root="/home/me/.sot-comm"),
}


def fleet(**changes: object) -> Fleet:
    """Return the standard dashboard data for snapshots, with the given fields replaced."""
    default = Fleet(
        home="/home/me/.sot-comm",
        host="box",
        operator="operator-box",
        revision=1,
        registry_entries=agents(ENTRIES),
        mail=frozendict(
            dict.fromkeys(ENTRIES, unread_summary(0))
            | {
                "MyRepo-box": unread_summary(2),
                "Analysis-wt-rot-box": unread_summary(1),
                "Old-laptop": unread_summary(3),
                "operator-box": unread_summary(2, 240),
            }
        ),
        registry=RegistryReadResult(RegistryReadStatus.PRESENT, NOW, version=1),
        lock=FREE_LOCK,
    )
    return default.replace(**changes)  # type: ignore[arg-type]  # the keys are fields of Fleet


ROWS = {
    row.id: row
    for row in (
        RowSnapshot(
            "ws-myrepo-9f31", "myrepo", "MyRepo", "/home/me/src/MyRepo", "claude", "ready", "MyRepo-box", is_woken=True
        ),
        RowSnapshot("ws-notes-41", "notes", "Notes", "/home/me/src/Notes", "none", "ready"),
        RowSnapshot(
            "ws-paper-52", "paper", "Paper", "/home/me/src/Paper", "codex", "ended_no_respawn", end_reason="exit 3"
        ),
        RowSnapshot("ws-fit-63", "fit", "fit", "/home/me/src/fit", "make", "starting"),
    )
}
"""Four terminals: a blocked agent, a shell without an address, an agent that has exited, and one that is starting."""
DIALOG = TerminalDialogContent(
    (
        "Bash command",
        "",
        "  rm -rf build && make all",
        "  Remove the build folder and build anew",
        "",
        "Do you want to proceed?",
        "❯ 1. Yes",
        "  2. Yes, and don't ask again for rm in this project",
        "  3. No, and tell it what to do differently (esc)",
    ),
    ("1", "2", "3"),
)
RECENT_FOLDERS = ("/home/me/src/Docs", "/home/me/src/MyRepo", "/home/me/work/analysis/fit-of-the-rotation-model")


def fleet_with_rows(**changes: object) -> Fleet:
    """Return the standard dashboard data, plus the terminals in `ROWS`."""
    return fleet(rows=frozendict(ROWS), **changes)


def sample_messages() -> tuple[InboxMessage, ...]:
    """Return the user's inbox as the snapshots show it."""
    schema = (
        "schema v3 is on main\n\nPlease look at the migration before noon: it drops the column `legacy_id`,\n"
        "and two readers still use it.\n\n> which readers?\n\n- Analysis\n- Paper"
    )
    return (
        inbox_message(1, "Docs-box", "numbers please", 5000, read=True, opened=True),
        inbox_message(2, "Backend-box", "going down for CI", 900, kind=MessageKind.BROADCAST, read=True, opened=True),
        inbox_message(3, "Backend-box", schema, 240),
        inbox_message(4, "", "{not json", None, kind=MessageKind.UNPARSED),
    )


def inbox_message(
    line: int,
    sender: str,
    text: str,
    age: float | None,
    *,
    inbox: str = "operator-box",
    kind: MessageKind = MessageKind.DIRECTED,
    read: bool = False,
    opened: bool = False,
) -> InboxMessage:
    """Return a message that was sent `age` seconds ago."""
    at = "" if age is None else format_timestamp(NOW - age)
    to = inbox if kind is MessageKind.DIRECTED else ""
    repo = sender.partition("-")[0]
    mark = f"{line}-{len(text)}"
    return InboxMessage(line, kind, sender, to, repo, text, at, read, inbox, mark, len(text), opened)


MARKERS = RegistryLockReclaimMarkers(
    (
        ReclaimMarker(
            "/home/me/.sot-comm/.registry.lock.reclaim.box.2f1c.5b1c.4026531836.4121.88231",
            ProcessRecord("box", "2f1c", "5b1c", "4026531836", "4121", "88231"),
            LockFileState.HELD,
            ProcessRecord("box", "2f1c", "5b1c", "4026531836", "4390", "90155"),
            "dead: same boot, pid 4390 is gone",
        ),
    ),
    3,
)
"""The marker of a process that died while it was reclaiming a dead holder's lock."""
INBOXES = InboxLockScan(
    (
        InboxLockHolders(
            "Backend-box", (ProcessUsingInboxLock(812, writes=True, start="5512", name="python3"),), (), 97.0
        ),
        InboxLockHolders(
            "Docs-box",
            (ProcessUsingInboxLock(4402, writes=False, start="90411", name="sot-tui"),),
            (ProcessUsingInboxLock(4410, writes=True, start="90500", name="sot-tui"),),
            99.6,
        ),
    ),
    mono=100.0,
)
"""One inbox that a writer has locked for three seconds, and one that a reader has locked while a writer waits."""
EVENTS_FILE = "/home/me/.local/state/sot/tui/events.log"
EVENTS = (
    EventLogEntry(1, NOW - 90_000, EventTopic.ENGINE, "started, watching /home/me/.sot-comm"),
    EventLogEntry(2, NOW - 3_600, EventTopic.OPERATOR, "joined as @operator-box"),
    EventLogEntry(3, NOW - 1_800, EventTopic.MAIL, "filed -> @Docs-box"),
    EventLogEntry(
        4, NOW - 1_200, EventTopic.MAIL, "FAILED -> @Old-laptop: no live session holds @Old-laptop", succeeded=False
    ),
    EventLogEntry(5, NOW - 900, EventTopic.DONE, "marked @Docs-box as seen"),
    EventLogEntry(
        6, NOW - 300, EventTopic.DUTY, "watch: No such file or directory; next try in 0.5 s", succeeded=False
    ),
    EventLogEntry(7, NOW - 299, EventTopic.DUTY, "watch: it works again"),
    EventLogEntry(
        8,
        NOW - 60,
        EventTopic.LOCK,
        "the registry lock is held for 2s by box pid 4121 start 88231: dead: same boot, pid 4121 is gone",
        succeeded=False,
    ),
    EventLogEntry(
        9, NOW - 40, EventTopic.LOCK, "cleared registry lock /home/me/.sot-comm/.registry.lock, held by box pid 4121"
    ),
)


_DISK_ONLY_COMMANDS = (
    history_commands.SearchConversations,
    history_commands.ListFinishedWork,
    machine_setup.PreviewHookSetup,
    machine_setup.ApplyHookSetup,
    machine_setup.PreviewPushSetup,
)
"""The commands that need no running engine, so their real handlers answer from the test's home folder."""


class FakeClient:
    """An engine client that serves fixed data, records each command, and replies from `answers`."""

    def __init__(self, shown: Fleet) -> None:
        self.fleet = shown
        self.moment = NOW
        self.commands: list[Command[object]] = []
        self.messages = sample_messages()
        """The messages of all threads, oldest first."""
        self.answers: dict[type, object] = {
            ListThreads: self._list_threads,
            ReadThread: self._read_thread,
            ReadInbox: MessagePage("operator-box", sample_messages(), 4),
            SendMessage: CommandOutcome(succeeded=True, message="filed -> @Docs-box"),
            ClearStaleRegistryLock: LockRecoveryResult(
                LockRecoveryStatus.CLEARED, "cleared registry lock, held by box pid 4121"
            ),
            ReadProjectQuestion: ProjectQuestionResult(),
            CompleteWord: Completions(),
            CheckAttachments: AttachmentReport(succeeded=True),
            PlanDiscard: DiscardPreview(),
            LoadDrafts: SavedDraftList(),
            SearchMail: MailSearchResult(tuple(reversed(sample_messages()))),
            ListBranches: BranchSuggestions("main", ("v2", "main", "origin/main", "origin/v2")),
            ListShellWarnings: CommandOutcome(succeeded=True),
            ListFolders: FolderSuggestions(RECENT_FOLDERS, RECENT_FOLDERS, ("default", "work")),
            PlanHandOver: HandOverPlan(("claude", "codex"), "Take over. Read /notes.md", "/notes.md"),
            ReadTerminalDialog: DIALOG,
            ReadDialogInEnlargedTerminal: DIALOG,
            GetResumeCommand: ResumeCommandLine(
                "/home/me/.local/bin/claude --model opus --permission-mode plan --resume 1a2b3c4d"
            ),
            CreateRow: StartRowResult(
                succeeded=True, message="started agent 'Api' in /home/me/src/Api", row="ws-api-77"
            ),
            SendBroadcast: BroadcastResult(succeeded=True, message="Broadcast to 9 agent(s)."),
        }
        self._core: EngineCore | None = None
        self.drafts: dict[str, SavedDraft] = {}
        self.viewers: dict[str, object] = {}
        self.locks = RegistryAndInboxLockStates(shown.lock, MARKERS, INBOXES)
        self._listeners: list[Callable[[], None]] = []

    def now(self) -> float:
        return self.moment

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def run_command[T](self, command: Command[T]) -> T:
        self.commands.append(cast("Command[object]", command))
        if isinstance(command, InspectRegistryLock):
            return cast("T", self.fleet.lock)
        if isinstance(command, InspectAllLocks):
            return cast("T", replace(self.locks, registry=self.fleet.lock))
        if isinstance(command, ReadEventLog):
            return cast("T", EventLogPage(tuple(line for line in EVENTS if line.number > command.after), EVENTS_FILE))
        if isinstance(command, _DISK_ONLY_COMMANDS) and type(command) not in self.answers:
            return cast("T", await self._run_real_handler(command))
        answer = self.answers.get(type(command), CommandOutcome(succeeded=True))
        if isinstance(command, SaveDraft):
            self.drafts[command.draft.slot] = command.draft
        if isinstance(command, DeleteDraft):
            self.drafts.pop(command.slot, None)
        if isinstance(command, LoadDrafts) and isinstance(answer, SavedDraftList):
            return cast("T", replace(answer, drafts=(*answer.drafts, *self.drafts.values())))
        if callable(answer):
            return cast("T", await answer(command))
        if isinstance(command, ReadInbox) and isinstance(answer, MessagePage):
            matching = [message for message in answer.messages if not command.before or message.line < command.before]
            newest = tuple(replace(message, inbox=command.handle) for message in matching[-command.newest :])
            return cast("T", replace(answer, handle=command.handle, messages=newest, batch=7 if command.poll else 0))
        return cast("T", answer)

    def _is_new_to_user(self, message: InboxMessage) -> bool:
        return message.inbox == self.fleet.operator and not message.opened

    async def _list_threads(self, command: ListThreads) -> ThreadList:
        summaries = []
        for thread, latest in {message.thread: message for message in self.messages}.items():
            if command.party in {"", latest.inbox, *thread.parties}:
                new = [message for message in filter(self._is_new_to_user, self.messages) if message.thread == thread]
                unread = sum(message.kind is MessageKind.DIRECTED for message in new)
                summaries.append(ThreadSummary(thread, latest, unread, has_unshown=bool(new)))
        return ThreadList(tuple(summaries))

    async def _read_thread(self, command: ReadThread) -> ThreadPage:
        messages = (message for message in self.messages if message.thread == command.thread)
        return ThreadPage(tuple(replace(message, opened=not self._is_new_to_user(message)) for message in messages))

    async def _run_real_handler(self, command: Command[Any]) -> object:
        self._core = self._core or EngineCore(get_current_comm_home(), os.environ, self.fleet)
        self._core.fleet = self.fleet
        context = CommandContext(self._core)
        context.in_thread = asyncio.to_thread
        return await HANDLERS[type(command)].run(context, command)

    async def open_viewer(self, row: str):
        return self.viewers.get(row) or TerminalUnavailable("it has never run")

    def show(self, shown: Fleet) -> None:
        """Replace the served data and notify the listeners."""
        self.fleet = shown.replace(revision=self.fleet.revision + 1)
        for changed in tuple(self._listeners):
            changed()

    def commands_of_type(self, kind: type) -> list[Command[object]]:
        return [command for command in self.commands if isinstance(command, kind)]


__all__ = [
    "DEAD_HOLDER_LOCK",
    "ENTRIES",
    "FREE_LOCK",
    "NOW",
    "OTHER_MACHINE_LOCK",
    "FakeClient",
    "State",
    "agents",
    "entry",
    "fleet",
    "inbox_message",
    "sample_messages",
    "unread_summary",
]
