"""A simulated morning: twenty tasks, worded as people word them, in the states in which a night leaves them."""

from contextlib import asynccontextmanager

from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.reading.entries import ANSWER, PROMPT, TranscriptEntry
from sot_tui.engine.client import (
    AcceptTask,
    CheckOutput,
    CommandOutcome,
    ConversationPage,
    ReadCheckOutput,
    ReadConversationPage,
    RejectTask,
    ReopenTask,
)
from sot_tui.fleet.planned.conditions import AFTER, MERGED, StartCondition
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.attention import Absence
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.decisions.values import Decision
from sot_tui.git.status import ChangedFile, GitStatus, sum_changed_files_and_lines
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene, open_scene, press

TASKS = (
    ("move-invoices", "Move invoices to the new store", "? psql -f migrate_invoices.sql", ""),
    ("round-tax", "Round tax per line, half up, instead of on the total", "! Tax is now rounded per line.", ""),
    ("cart-py", "In shop/cart.py, let a coupon take a percentage off the total", "+ Coupons take a percentage.", ""),
    ("cart-py-2", "In shop/cart.py, charge for shipping unless the order is large", "+ Shipping is charged.", ""),
    ("let-coupons", "Let coupons expire after thirty days", "+ Coupons now expire after thirty days.", ""),
    ("e-mail", "E-mail customers a day before a coupon expires", "+ A reminder is sent.", "let-coupons"),
    ("unit-tests", "Please add unit tests for the public functions in refund.py", "+ Added nine tests.", ""),
    ("unit-tests-2", "Please add unit tests for the public functions in stock.py", "+ Added six tests.", ""),
    ("fix-https", "Fix https://github.com/acme/shop/issues/1482", "+ An empty cart no longer crashes.", ""),
    ("fix-https-2", "Fix https://github.com/acme/shop/issues/1519", "+ Prices keep their cents.", ""),
    ("as-a-customer", "As a customer I want to be able to save my cart for later", "+ Carts can be saved.", ""),
    ("as-a-customer-2", "As a customer I want to be able to sort results by price", "+ Results can be sorted.", ""),
    ("bump-django", "bump django to 5.2 and fix the deprecation warnings", "+ No warnings are left.", ""),
    ("search-is-slow", "Search is slow with more than 10k products, find out why", "+ An index was missing.", ""),
    ("readme", "The README still mentions the old CLI flags", "+ The README is up to date.", ""),
    ("raise-vat", "Raise the VAT rate to 21 %", "+ The rate is 21 %.", ""),
    ("translate", "Translate the checkout pages into French", "* Editing checkout.po", ""),
    ("rate-limit", "Rate-limit the login endpoint by API key", "* Running pytest -q", ""),
    ("show-tax", "Show the tax of each line on invoices", "held: shop/round-tax failed its check", "round-tax"),
    ("remove-old", "Remove the old coupon API", "", "let-coupons"),
)
"""Each task's worktree, text, activity and predecessor. An activity is as in `Scene.put`, or `!` for a failed check."""
FAILURE = "FAILED test_tax.py::test_half_cent"


def find_folder(name, project="shop"):
    return f"/src/worktrees/{project}-wt-{name}"


class Night(Scene):
    """A machine with tasks, as in `TASKS`. `conversations` holds each agent's prompts and answers, in turn."""

    def __init__(self, tasks=TASKS, project_of=lambda _name: "shop"):
        super().__init__({})
        self.answers |= dict.fromkeys((AcceptTask, RejectTask, ReopenTask), self._decide)
        self.conversations = {}
        self.answers[ReadConversationPage] = self._read_conversation
        self.answers[ReadCheckOutput] = CheckOutput()
        self.show(self.fleet.replace(absence=Absence(NOW - 34500, NOW)))
        for number, (name, text, activity, parent) in enumerate(tasks):
            add = self._add_agent if activity[1:2] == " " else self._add_planned_task
            add(number, project_of(name), name, text, activity, parent)

    async def _read_conversation(self, command):
        texts = enumerate(self.conversations[command.conversation])
        entries = tuple(TranscriptEntry((PROMPT, ANSWER)[at % 2], text, key=(at, 0)) for at, text in texts)
        return ConversationPage(entries, 0, len(entries))

    def put(self, name, activity, age=0):
        """A task that changes its state stays in its worktree."""
        before = self.fleet.rows.get(name)
        super().put(name, activity, age)
        if before:
            fleet = self.fleet
            handle = f"{name}-box"
            agents = {**fleet.registry_entries, handle: fleet.registry_entries[handle].replace(root=before.root)}
            rows = {
                **fleet.rows,
                name: fleet.rows[name].replace(root=before.root, task_first_line=before.task_first_line),
            }
            self.show(fleet.replace(registry_entries=agents, rows=rows))

    def get_status(self, folder):
        return self.fleet.git[folder]

    async def _decide(self, command):
        agent = get_roster(self.fleet).find(command.agent)
        version = self.get_status(agent.work_folder).work_version
        decisions = {key: decision for key, decision in self.fleet.decisions.items() if key != agent.task_id}
        verdict = {AcceptTask: "accepted_version", RejectTask: "rejected_version"}.get(type(command))
        if verdict:
            decisions[agent.task_id] = Decision(decided_at=NOW, version=version, read_at=NOW, **{verdict: version})
        self.show(self.fleet.replace(decisions=decisions))
        return CommandOutcome(succeeded=True)

    def _add_planned_task(self, number, project, name, text, note, parent):
        root = f"/src/{project}"
        folder = find_folder(name, project)
        when = StartCondition(AFTER if note else MERGED, 0, f"{project}/{parent}", find_folder(parent, project))
        task = PlannedTask(f"task:{name}", text, root, root, folder, name, "claude", when, note=note, position=number)
        self.show(
            self.fleet.replace(planned_tasks={**self.fleet.planned_tasks, task.id: task.replace(is_held=bool(note))})
        )

    def _add_agent(self, number, project, name, text, activity, parent):
        row = f"{project}-wt-{name}"
        folder = find_folder(name, project)
        is_done = activity[0] in "+!"
        self.put(row, activity.replace("!", "+"), age=(9 * 60 - 25 * number) * 60)
        self.conversations[name] = [text, activity[2:]][: 1 + is_done]
        fleet = self.fleet
        handle = f"{row}-box"
        base = f"wt/{parent}" if parent else "main"
        at = get_roster(fleet).find_in_terminal(row).status(NOW).since
        session = Session("claude", name, folder, row=row, transcript=f"/logs/{name}", title=text)
        session = session.replace(answer=activity[2:], finished=at) if is_done else session
        files = (
            ChangedFile(f"{project}/{name.split('-')[0]}.py", "modified", added=7 * number % 90 + 4, removed=number),
            ChangedFile(f"tests/test_{name.split('-')[0]}.py", "added", added=12 + number, removed=0),
        )
        git = GitStatus(NOW, folder, f"/src/{project}/.git", f"wt/{name}", "1" * 40, base, True, 1, 0, True)
        git = git.replace(totals=sum_changed_files_and_lines(files), largest_files=files, version=name, contents=name)
        check = WorkCheck(
            CheckState.PASSED, "", at, at, git.branch, base, "", git.common, turn_ended_at=at, merge_order=at
        )
        check = check.replace(state=CheckState.FAILED, summary=FAILURE) if activity[0] == "!" else check
        self.show(
            fleet.replace(
                registry_entries={
                    **fleet.registry_entries,
                    handle: fleet.registry_entries[handle].replace(root=folder),
                },
                rows={**fleet.rows, row: fleet.rows[row].replace(root=folder, task_first_line=text)},
                sessions={**fleet.sessions, f"row:{row}": session},
                git={**fleet.git, folder: git},
                checks={**fleet.checks, f"row:{row}": check if is_done else WorkCheck()},
            )
        )


@asynccontextmanager
async def open_night(size, *, spread=False):
    """Open the dashboard on the twenty tasks: in one project, or `spread` over three on two machines."""
    projects = {
        name: "shop" if at < 8 or at > 17 else "api" if at % 2 else "web" for at, (name, *_) in enumerate(TASKS)
    }
    remote = [task for task in TASKS if spread and projects[task[0]] == "api"]
    local = Night([task for task in TASKS if task not in remote], projects.get if spread else lambda _: "shop")
    async with open_scene(local, size) as opened:
        if remote:
            opened.app.dashboard.add_machine("atlas", Night(remote, projects.get))
            opened.app.post_fleet_changed()
            await press(opened)
        yield opened
