"""What is really so, worked out from the history alone. Like the promises, this imports nothing of the product."""

from collections import Counter
from dataclasses import dataclass, field


@dataclass
class TaskTruth:
    name: str
    follows: str
    has_started: bool = False
    pid: int = 0
    """That of its agent, while it runs."""
    outcome: str = ""
    """`turn`, `dialog`, `cut_off`, or how its last turn ended. Empty before the first."""
    has_turn_in_this_run: bool = False
    is_unattended: bool = True
    """Only the engine has moved it so far, and it has never stopped, so it must have had a place all along."""
    has_been_sound: bool = False
    """It has finished with work that passes, or the user has taken its work as it was."""
    heard: Counter = field(default_factory=Counter)
    may_hear_again: bool = False
    """The user has sent a prompt once more, having been told that it may have arrived."""
    pieces: list = field(default_factory=list)
    finished_pieces: set = field(default_factory=set)
    """Those of turns that have finished, and those that the user has accepted."""
    left_pids: list = field(default_factory=list)
    decision: str = ""
    """The last one that the engine has confirmed."""
    accepted_files: list | None = None
    may_be_accepted: list = field(default_factory=list)
    """Each version that the user has accepted since they last decided otherwise."""
    may_be_rejected: bool = False
    may_be_stopped_by_user: bool = False
    """A rejection has ended its agent, which has not started since. Reopening the task does not start it."""
    is_landing_from_shell: bool = False
    has_doubted_since_decision: bool = False
    renamer: str | None = None
    """The task whose new name it uses, because of that one's message."""
    asked: object = None
    """The user's latest decision, which the engine may not have taken."""

    @property
    def is_at_work(self):
        return bool(self.pid) and self.outcome in {"", "turn"}


class Truth:
    def __init__(self, scenario):
        self.max_working = scenario.max_working
        self.tasks = {task.name: TaskTruth(task.name, task.follows) for task in scenario.tasks}
        self.prompts = {}
        """The task of each prompt that the engine has taken, by its text. `notes` is the same for filed messages."""
        self.notes = {}
        self.read_notes = Counter()
        self.commits = []
        self.passed_trees = set()
        self.main_commits = set()
        """Wherever main has been."""
        self.main_files = []
        self.ever_landed = set()
        self.origin_commits = []
        """Wherever origin's main has been, in order."""
        self.colleague_files = set()
        self.files_to_land_on = None
        """What the colleague had pushed when the user asked for the landing that is under way."""
        self.is_logged_out = False
        self.lines = {}
        """What the engine has last shown."""

    def apply(self, event):
        task = self.tasks.get(event.who) or self.tasks.get(getattr(event, "task", ""))
        if handler := getattr(self, f"_on_{event.what}", None):
            handler(event, task)

    def _on_starts(self, event, task):
        self._on_exits(None, task)
        task.has_started = True
        task.pid = event.pid
        task.may_be_stopped_by_user = task.may_be_rejected

    def _on_exits(self, event, task):
        if event and event.pid != task.pid:
            return
        task.pid = 0
        task.has_turn_in_this_run = False
        if getattr(event, "has_crashed", False):
            task.is_unattended = False
        if task.outcome in {"turn", "dialog"}:
            task.outcome = "cut_off"

    def _on_kills(self, event, _):
        for task in self.tasks.values():
            if task.pid in event.pids:
                self._on_exits(None, task)

    def _on_hears(self, event, task):
        if task.heard[event.text] and not event.text.startswith(("continue", "[sot-comm]")):
            task.may_hear_again = False
        task.heard[event.text] += 1
        task.outcome = "turn"
        task.has_turn_in_this_run = True

    def _on_opens_dialog(self, _, task):
        task.outcome = "dialog"
        task.is_unattended = False

    def _on_closes_dialog(self, _, task):
        task.outcome = "turn"

    def _on_ends(self, event, task):
        task.outcome = event.outcome
        task.is_unattended = False
        self.is_logged_out |= event.outcome == "logged_out"
        if event.outcome == "done":
            task.finished_pieces.update(task.pieces)
            task.has_been_sound |= not is_broken(event.files)

    def _on_writes_piece(self, event, task):
        task.pieces.append(event.piece)

    def _on_resolves(self, event, task):
        if event.method == "rebase":  # the agent itself gives up the originals
            self.commits = [commit for commit in self.commits if commit.who != task.name]

    def _on_uses_new_name(self, event, task):
        task.renamer = event.renamer

    def _on_leaves(self, event, task):
        task.left_pids.append(event.pid)

    def _on_commits(self, event, _):
        if event.who != "colleague":
            self.commits.append(event)

    def _on_pushes(self, event, _):
        self.origin_commits.append(event.commit)
        if event.who == "colleague":
            self.colleague_files = {name for name in event.files if name.startswith("by-colleague")}

    def _on_lands(self, *_):
        if self.files_to_land_on is None:
            self.files_to_land_on = self.colleague_files

    def _on_begins_landing(self, _, task):
        task.is_landing_from_shell = True

    def _on_may_end_landing(self, _, task):
        task.is_landing_from_shell = False

    def _on_doubts(self, _, task):
        task.has_doubted_since_decision = True

    def _on_rests(self, *_):
        self.files_to_land_on = None

    def _on_files(self, event, _):
        self.notes[event.note] = event.to
        if event.to in self.tasks:
            self.tasks[event.to].is_unattended = False

    def _on_reads(self, event, _):
        self.read_notes.update(event.notes)

    def _on_prompts(self, _, task):
        task.is_unattended = False

    _on_continues = _on_answers = _on_prompts

    def _on_resumes_queue(self, event, task):
        task.is_unattended = False
        task.may_hear_again = "may or may not have arrived" in event.told

    def _on_logs_in(self, *_):
        self.is_logged_out = False

    def _on_starts_now(self, _, task):
        task.is_unattended = False
        task.follows = ""

    def _on_takes_prompt(self, event, task):
        self.prompts[event.text] = task.name

    def _on_decides(self, event, task):
        task.asked = event
        task.has_doubted_since_decision = False
        task.is_unattended = False
        task.may_be_rejected |= event.command == "reject_task"
        task.may_be_stopped_by_user |= event.command == "reject_task"
        if event.command == "accept_task":
            task.may_be_accepted.append(event.files)
            task.finished_pieces.update(event.files)
            task.has_been_sound = True

    def _on_takes_decision(self, _, task):
        task.decision = task.asked.command
        task.may_be_rejected = task.decision == "reject_task"
        task.accepted_files = task.asked.files if task.decision == "accept_task" else None
        task.may_be_accepted = [task.accepted_files]

    def _on_passed(self, event, _):
        self.passed_trees.add(event.tree)

    def _on_moves(self, event, _):
        self.main_commits |= {event.old, event.commit}
        self.main_files = event.files
        self.ever_landed.update(event.files)

    def _on_shows(self, event, _):
        self.lines = {line["name"]: line for line in event.lines}
        for line in event.lines:
            if line["need"] and line["state"] != "planned":  # it has given up its place
                self.tasks[line["name"]].is_unattended = False


def is_broken(files):
    return any(name.endswith(".broken") for name in files)
