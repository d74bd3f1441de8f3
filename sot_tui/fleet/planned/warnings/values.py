"""A plan's warning, and the kind that says what the user can do about it in a dashboard and in a shell."""

from enum import Enum

from sot_tui.base.records import Record


class PlanWarning(Record):
    """Something that would stop planned tasks while nobody watches, or that guards them less than usual."""

    topic: str
    """Names its `WarningKind`. Programs read it, so it never changes."""
    problem: str
    remedy: str = ""
    """What the user can do about it. Empty where a dashboard and a command each give their own advice."""
    line: int = 0
    """The line of the list that it is about."""
    agent: str = ""
    """The agent that it is about."""
    output: tuple[str, ...] = ()
    """What a failed command printed."""
    issue: int | None = None
    """The number of the issue that it is about."""
    branch: str = ""
    """The branch that it is about."""
    mode: str = ""
    """The permission mode that would avoid it."""


class Solution(Enum):
    """What the dashboard's key for fixing can do. The value completes "Press s to"."""

    MAKE_NESTED_ITEMS_TASKS = "make such lines tasks"
    LEAVE_OUT = "leave it out"
    RUN_IN_ORDER = "run the list in order"
    RUN_IN_PHASES = "give each phase one agent"
    SEND_AS_COMMAND = "send it as a command"
    ATTACH_FILES = "attach it to the tasks"
    READ_ISSUE = "read it, and once more to add it to the task"
    ANSWER_QUESTION = "show its question"
    USE_SANDBOX = "use its sandbox, in which it never asks"
    CHANGE_MODE = "change the mode"
    TRY_AGENT = "try it, which costs one short turn"
    TRY_AGENT_AGAIN = "try again"
    LEAVE_SANDBOX = "leave the sandbox"
    SET_UP_PROJECT = "set up the project"
    REVIEW_COMMANDS = "look at its commands and check again"
    USE_OWN_SETTINGS = "use yours there"
    SEND_SECRETS = "send it"
    KEEP_SERVERS_COMMITS = "keep them on another branch there"


class WarningKind:
    """The warnings of one topic.

    `solution` is for a dashboard, and `shell_remedy` for a command; `{line}` in it stands for the warning's line.
    Both apply to a warning that has no remedy of its own or, with `overrides_remedy`, to all.
    `agent` in the methods is the plan's first agent.
    """

    def __init__(
        self, topic: str, solution: Solution | None = None, shell_remedy: str = "", *, overrides_remedy: bool = False
    ) -> None:
        self.topic = topic
        self._solution = solution
        self._shell_remedy = shell_remedy
        self._overrides_remedy = overrides_remedy

    def covers(self, warning: PlanWarning) -> bool:
        return warning.topic == self.topic

    def find_solution(self, warning: PlanWarning, agent: str) -> Solution | None:
        """Return None if the user must apply the remedy themselves."""
        del agent
        return self._solution if self._advises(warning) else None

    def advise_in_dashboard(self, warning: PlanWarning, agent: str, fix_key: str) -> str:
        if solution := self.find_solution(warning, agent):
            return f"Press {fix_key} to {solution.value}"
        return warning.remedy or "Check its own settings"

    def advise_in_shell(self, warning: PlanWarning, agent: str, *, will_ask: bool) -> str:
        """`will_ask` says whether the command ends with a question."""
        del agent, will_ask
        if self._shell_remedy and self._advises(warning):
            return self._shell_remedy.format(line=warning.line)
        return warning.remedy or "Plan it in the dashboard, which can fix this"

    def _advises(self, warning: PlanWarning) -> bool:
        return self._overrides_remedy or not warning.remedy
