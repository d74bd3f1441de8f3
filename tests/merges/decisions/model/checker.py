"""Judges the target and the forge by their whole history. Every line of a task is unique, and so is every secret."""

import re

from sot_tui.git.branches.landed import SQUASH_TRAILER
from tests.merges.decisions.people import read_phases
from tests.outcomes.history import list_turn_refs, read_plan
from tests.pulls.local_github import git

_TASK_LINE = re.compile(r"line-\S+")
_WORD = re.compile(r"\w[\w/-]*")
_GIT_WORDS = {"Merge"}


class Checker:
    def __init__(self, project, colleague, tasks):
        self._project = project
        self._colleague = colleague
        self._tasks = tasks
        self.users_lines = set()
        """The lines that the user and the colleague have written."""
        self.colleagues_lines = set()
        """Those that the forge must not lose."""
        self._words = set(_GIT_WORDS)

    def allow_words(self, *texts):
        """Note words that the user has written or was shown."""
        self._words.update(*map(_WORD.findall, texts))

    @property
    def _repository(self):
        return self._colleague.remote if self._colleague else self._project.work

    def read_lines(self, branch):
        return set(re.findall(r"(?m)^(?:line|theirs)-\S+", git(self._repository, "grep", "-h", "", branch)))

    def read_lines_in_history(self, revision):
        commits = git(self._repository, "rev-list", revision, "--").split()
        return set(git(self._repository, "grep", "-h", "", *commits).splitlines())

    def read_messages(self, revision):
        log = git(self._repository, "log", "--format=%B", revision, "--")
        return re.sub(rf"(?m)^{SQUASH_TRAILER}[0-9a-f]+$", "", log)

    def read_request(self):
        branch = self._colleague and self._colleague.branch
        return self.read_lines(branch) if branch else set()

    def read_folder(self, task):
        return set(_TASK_LINE.findall(git(task.agent.folder, "grep", "-h", "--untracked", "")))

    def read_kept_lines(self):
        commits = list_turn_refs(self._project)
        return set(_TASK_LINE.findall(self._project.git("grep", "-h", "", *commits))) if commits else set()

    def assert_no_rejected_line(self, branch):
        lines = self.read_lines_in_history(branch)
        for task in self._tasks:
            assert task.decision != "rejected" or lines.isdisjoint(task.lines), f"{task.name} is rejected, and arrived"

    def check(self, target, open_tasks):
        self.assert_no_rejected_line(target)
        self._assert_all_was_shown("--all" if self._colleague else target)
        arrived = self.read_lines(target)
        assert self.colleagues_lines <= arrived | self.read_request(), "a colleague's line is lost"
        phases = read_phases(self._project)
        kept = self.read_kept_lines()
        for task in self._tasks:
            if task not in open_tasks or phases.get(task.agent.handle) == "landed":
                assert task.lines <= arrived, f"{task.name} counts as landed, and the target lacks it"
            assert task.kept <= arrived | kept, f"a line of a finished turn of {task.name} has no ref"
            state = read_plan(self._project, task.name, key=task.agent.plan_key)
            assert state, f"{task.name} would be planned again"
            assert state == "merged" or task in open_tasks, f"{task.name} has landed, and is not known as such"
            assert state != "merged" or task.lines & arrived, f"{task.name} is recorded as landed, and is not"

    def _assert_all_was_shown(self, revision):
        lines = self.read_lines_in_history(revision)
        messages = self.read_messages(revision)
        secrets = set(re.findall(r"secret-[\w-]+", "\n".join((*lines, messages))))
        assert not secrets, f"secrets have arrived: {sorted(secrets)}"
        unseen_lines = lines.difference(self.users_lines, *(task.seen for task in self._tasks))
        assert not unseen_lines, f"unseen lines have arrived: {sorted(unseen_lines)}"
        self.allow_words(*(message for task in self._tasks for message in task.agent.messages))
        unseen_words = set(_WORD.findall(messages)) - self._words
        assert not unseen_words, f"unseen words have arrived: {sorted(unseen_words)}"
