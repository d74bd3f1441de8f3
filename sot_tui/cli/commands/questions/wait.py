"""`sot-tui wait`: wait until an agent answers a question or ends its turn, as the dashboard would detect it.

It always has a timeout, types nothing into any agent and marks no mail as read. It writes only to keep the calling
session listed as online, because an answer cannot be delivered to a session that looks offline.
"""

import gc
import os
import re

from msgspec.structs import asdict

from sot_tui.base import options, paths
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared import agent_lookup, lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_json, print_result
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.comm import inbox, names, questions, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet import notice_policy
from sot_tui.fleet.lifecycle.phases import UNKNOWN_PHASE
from sot_tui.fleet.planned import readiness, task_file
from sot_tui.fleet.queries import recipients, turn_progress
from sot_tui.fleet.queries.agent_names import TaskNotStartedError
from sot_tui.fleet.reading import scan
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.roster import get_roster
from sot_tui.identity import handle_spelling
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.fleet import Fleet

USAGE = """\
Examples:
  sot-tui wait @Docs-mac --done --timeout 900             wait until its turn is over
  sot-tui wait @Docs-mac --check                          wait until its work has passed or failed the check
  sot-tui wait @Docs-mac --reply 3fa9c210 --timeout 60    wait for the answer to a question, and print it
  sot-tui wait @Docs@atlas                                wait for an agent on the machine atlas

Usage: sot-tui wait @AGENT [--done | --check | --reply ID] [--timeout SECS] [--json]

The defaults are --done and 600 seconds; --timeout 0 checks once. Waiting disturbs nobody and marks no message as read.
--check also waits for the tries, and fails unless the work passed or there is none.
Exit codes: 0 answered or done; 1 ended, failed or unanswered; 4 blocked (it prints what the agent asks); 124 timed out.
"""

EXIT_CODES = {"answered": 0, "done": 0, "ended": 1, "failed": 1, "unanswered": 1, "blocked": 4, "timeout": 124}
INBOX_SECS = 0.1
STATE_SECS = 1.0
TOUCH_SECS = 60.0


class AgentWaitResult(Record):
    """How a wait ended. `outcome` is a key of `EXIT_CODES`, and `choice` is set if the reply picked a choice."""

    outcome: str
    text: str
    choice: int | None = None


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui wait`: wait for an agent and print the outcome. Exits with one of `EXIT_CODES`, or 2 (usage).

    The target decides which waiter is used: an agent on another machine, a planned task, an agent without an address,
    or a registered address. Only the last can be waited on for a reply.
    """
    args = options.parse_args(argv, USAGE)
    if len(args.positionals) != 1 or sum(map(args.has_option, ("--done", "--check", "--reply"))) > 1:
        raise options.CommandLineError("give one @AGENT, and one of --done, --check and --reply ID")
    home = get_current_comm_home()
    seconds = parse_timeout(args)
    as_json = args.has_option("--json")
    check = args.has_option("--check")
    awaits_reply = args.has_option("--reply")
    remote = remote_agents.find_remote_agent(home, args.positionals[0], on, by_plain_name=not awaits_reply)
    if remote:
        with remote.session:
            if awaits_reply:
                raise RefusedError("--reply takes the address that the question was sent to, without a machine")
            return RemoteAgentWaiter(home, remote).wait_and_report(seconds, as_json=as_json, check=check)
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError(f"the registry could not be read: {snapshot.why}")
    listed = None if awaits_reply else _create_waiter_by_display_name(home, snapshot, args.positionals[0])
    if listed:
        return listed.wait_and_report(seconds, as_json=as_json, check=check)
    address = recipients.resolve_recipient(home, os.environ, snapshot, args.positionals[0])
    handle = handle_spelling.resolve_handle_spelling(home, snapshot, address)
    if not names.is_file_safe_handle(handle):
        raise RefusedError(names.format_invalid_handle_error(handle))
    lost_folder.note_address(snapshot, handle)
    question = None
    own_handle = ""
    if awaits_reply:
        name = args.values_by_option_name["--reply"].strip().lower()
        own_handle = identify_caller(home).name
        question = questions.read_questions(home, handle).get(name)
        # A question to another machine is stored there, so its id has to be taken on trust.
        is_remote = (
            bool(own_handle)
            and handle not in snapshot.entries_by_handle
            and os.path.lexists(paths.hosts_file_path(os.environ))
        )
        if not question and not (is_remote and re.fullmatch(questions.ID_PATTERN, name)):
            raise RefusedError(f"@{handle} was asked no question with the id {name[:40]}")
        question = question or questions.AgentToAgentQuestion(name, own_handle, handle, text="", choices=())
    return AgentWaiter(home, handle, question, own_handle).wait_and_report(seconds, as_json=as_json, check=check)


def _create_waiter_by_display_name(home: CommHome, snapshot: registry.Registry, target: str) -> AgentWaiter | None:
    """Return an object that waits for the agent whose display name is `target`.

    Returns None if `target` is a messaging address instead, or matches no agent.
    """
    name = handle_spelling.resolve_handle_spelling(home, snapshot, target)
    if name in snapshot.entries_by_handle or recipients.is_operator_alias(target):
        return None
    fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
    # By this name a task is still found while its agent is starting.
    task = next((task for task in fleet.planned_tasks.values() if task.listed_as == name), None)
    if task:
        return PlannedTaskWaiter(home, task)
    if not agent_lookup.find_matching_agents(home, fleet, name):
        return None
    try:
        agent = agent_lookup.resolve_agent(home, fleet, name)
    except TaskNotStartedError as error:
        return PlannedTaskWaiter(home, error.task)
    lost_folder.note_agent(agent)
    if agent.is_registered:
        return AgentWaiter(home, agent.address)
    session = agent.session
    return AddresslessAgentWaiter(home, name, agent.id, session.id if session else "")


def parse_timeout(args: options.ParsedArgs) -> float:
    """Return `--timeout` in seconds. Raises UsageError if it is not a number."""
    text = args.values_by_option_name.get("--timeout", "600").strip()
    if not re.fullmatch(r"[0-9]{1,9}|[0-9]{0,9}\.[0-9]+", text):
        raise UsageError(f"--timeout takes a number of seconds, not '{text[:40]}'")
    return float(text)


class AgentWaiter:
    """Waits for an agent to answer a question or, without a question, to finish its turn.

    `own_handle` is the address of the waiting session.

    This class has the polling loop. Subclasses change only how the agent is found and its state is read.
    """

    def __init__(
        self, home: CommHome, handle: str, question: questions.AgentToAgentQuestion | None = None, own_handle: str = ""
    ) -> None:
        self._home = home
        self._handle = handle
        self._question = question
        self._own_handle = own_handle
        self._state = "not known"
        """The agent's last known status, which is reported on a timeout."""
        self._awaits_check = False

    def wait_and_report(self, seconds: float, *, as_json: bool, check: bool = False) -> int:
        """Wait for the agent, print how the wait ended, and return the exit code for `sot-tui wait`."""
        self._awaits_check = check
        gc.enable()  # subcommands start with it disabled, as most exit at once
        result = self._poll_until_finished(seconds)
        question_id = self._question.id if self._question else None
        if as_json:
            print_json({"handle": self._get_handle_to_report(), "id": question_id, **asdict(result)})
        elif result.outcome == "answered":
            print_result(result.text)
        else:
            message = ": ".join(filter(None, (f"@{self._handle}", result.outcome, sanitize_line(result.text))))
            print_result(message + (f" (question {question_id} is still open)" if question_id else ""))
        return EXIT_CODES[result.outcome]

    def _get_handle_to_report(self) -> str | None:
        return self._handle

    def _poll_until_finished(self, seconds: float) -> AgentWaitResult:
        """Poll until the question has a reply, the agent's state ends the wait, or `seconds` have passed.

        Three things happen at their own intervals: the inbox is checked every `INBOX_SECS`, the agent's state every
        `STATE_SECS` and once more at the timeout, and the asker's `last_seen` is refreshed before it can look offline.
        """
        home = self._home
        question = self._question
        started = self._home.clock.monotonic()
        next_check = next_touch = 0.0
        last_version = None
        while True:
            waited = home.clock.monotonic() - started
            result = None
            if waited >= min(next_check, seconds):
                result = self._get_result_if_wait_is_over()
                next_check = waited + STATE_SECS
            # Check the inbox after the state, so an agent that answers and then exits counts as answered.
            version = inbox.read_inbox_and_cursor_fingerprint(home, question.asker) if question else None
            if question and version != last_version:
                last_version = version
                reply = questions.find_reply(home, question)
                if reply:
                    return AgentWaitResult(
                        "answered" if reply.kind == questions.ANSWER else "unanswered", reply.text, reply.choice
                    )
            if result or waited >= seconds:
                return result or AgentWaitResult("timeout", f"waited {seconds:g} s; status: {self._state}")
            if question and question.asker == self._own_handle and waited >= next_touch:
                next_touch = waited + min(TOUCH_SECS, registry.read_agent_liveness_timeout() / 3)
                registry.update_last_seen(home, self._own_handle)
            home.clock.sleep(min(INBOX_SECS, seconds - waited))

    def _get_result_if_wait_is_over(self) -> AgentWaitResult | None:
        snapshot = registry.read_registry(self._home)
        if isinstance(snapshot, registry.RegistryReadFailed):
            self._state = "not known, as the address book cannot be read"
            return None
        return self._get_result_if_agent_is_done(snapshot)

    def _get_result_if_agent_is_done(self, snapshot: registry.Registry) -> AgentWaitResult | None:
        home = self._home
        if self._handle not in snapshot.entries_by_handle:
            # A question to an address without an inbox here went to another machine, so its reply can still come.
            is_remote = self._question is not None and not home.disk.exists(home.inbox_path(self._handle))
            return None if is_remote else AgentWaitResult("ended", "it is not in the list")
        # Count the mail before reading the state: an agent that has read it in between is then seen working.
        unread = scan.count_unread_mail(home, self._handle, locked=False).unread
        fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
        agent = get_roster(fleet).at_address(self._handle)
        turn_is_due = bool(unread) and notice_policy.does_new_mail_start_turn(agent)
        return self._get_result_if_turn_is_over(fleet, agent, turn_is_due=turn_is_due)

    def _get_result_for_unlisted_agent(self, fleet: Fleet) -> AgentWaitResult | None:
        if fleet.are_terminals_unknown:
            self._state = UNKNOWN_PHASE
            return None
        return AgentWaitResult("ended", "it is not in the list")

    def _get_result_if_turn_is_over(
        self, fleet: Fleet, agent: AgentView, *, turn_is_due: bool
    ) -> AgentWaitResult | None:
        progress = turn_progress.check_whether_turn_has_ended(
            fleet, agent, self._home.clock.now(), turn_is_due=turn_is_due, awaits_reply=bool(self._question)
        )
        if self._awaits_check:
            progress = turn_progress.include_check(progress, fleet, agent, self._home.clock.now())
        self._state = progress.status
        return AgentWaitResult(progress.outcome, progress.text) if progress.outcome else None


class RemoteAgentWaiter(AgentWaiter):
    """Waits for an agent on another machine to finish its turn. Reconnects as needed until the timeout."""

    def __init__(self, home: CommHome, agent: remote_agents.RemoteAgent) -> None:
        super().__init__(home, f"{agent.name}@{agent.session.machine.name}")
        self._agent = agent

    def _get_handle_to_report(self) -> str | None:
        return self._agent.handle or None

    def _get_result_if_wait_is_over(self) -> AgentWaitResult | None:
        try:
            reply = self._agent.session.send_request("tui.agent", key=self._agent.key)
        except MachineUnreachable as error:
            self._state = f"not known: {error.message}"
            return None
        checked = reply.get("checked")
        if self._awaits_check and isinstance(checked, dict):
            reply = checked
        self._state = get_str(reply, "status")
        outcome = get_str(reply, "outcome")
        return AgentWaitResult(outcome, get_str(reply, "text")) if outcome in EXIT_CODES else None


class AddresslessAgentWaiter(AgentWaiter):
    """Waits for an agent that has no messaging address yet, and keeps tracking it if it gets one meanwhile."""

    def __init__(self, home: CommHome, name: str, key: str, session_id: str) -> None:
        super().__init__(home, name)
        self._key = key
        self._session_id = session_id

    def _get_handle_to_report(self) -> str | None:
        return None

    def _get_result_if_agent_is_done(self, snapshot: registry.Registry) -> AgentWaitResult | None:
        fleet = read_fleet(self._home, os.environ, snapshot, is_brief=True)
        keys = (self._key, *(key for key, session in fleet.sessions.items() if session.id == self._session_id))
        matches = (get_roster(fleet).find(key) for key in keys)
        agent = next((match for match in matches if match), None)
        if not agent:
            return self._get_result_for_unlisted_agent(fleet)
        return self._get_result_if_turn_is_over(fleet, agent, turn_is_due=False)


class PlannedTaskWaiter(AgentWaiter):
    """Waits for a task to start, and then for its agent."""

    def __init__(self, home: CommHome, task: PlannedTask) -> None:
        super().__init__(home, task.listed_as)
        self._task = task

    def _get_handle_to_report(self) -> str | None:
        return None

    def _get_result_if_agent_is_done(self, snapshot: registry.Registry) -> AgentWaitResult | None:
        # Read first: a task leaves this file only after its agent is listed.
        task = task_file.TASK_FILE.load(self._home.disk, os.environ).planned.get(self._task.id)
        if task:
            self._state = task.describe_wait(self._home.clock.now())
            return AgentWaitResult("failed", self._state) if task.held_since else None
        fleet = read_fleet(self._home, os.environ, snapshot, is_brief=True)
        agent = readiness.find_agent_in_folder(fleet, self._task.folder)
        if agent:
            return self._get_result_if_turn_is_over(fleet, agent, turn_is_due=False)
        return self._get_result_for_unlisted_agent(fleet)
