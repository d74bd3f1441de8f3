"""What is expected of a landing, and the few lines that say so in the dashboard and the command. No I/O."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.base.clock import format_age
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record

RESUME_HINT = "An ended agent can be resumed from the history"
"""What an undo says, unless the engine resumes the agents itself."""
RESUMES_LABEL = "Resumes"
NO_COMMITS = "has no commits to merge"
"""What a plan and its result say of a task that is only cleaned up."""
NOT_PUSHED = "Not pushed:"
"""Begins the last sentence of a landing, which says how far the target is ahead of its upstream."""


class LandingForecast(Record):
    """What becomes of one task when several land in order, if the check passes. All text is untrusted."""

    conflicts: tuple[str, ...] = ()
    conflicts_with: tuple[str, ...] = ()
    """The target's name, or the keys of earlier tasks."""
    follows: str = ""
    """The key of the task that this one builds on, if that task will not land."""
    problem: str = ""
    """Any other reason why the task will not land."""
    has_changes: bool = True
    untried: str = ""
    """Why the trial merge could not be made, so that conflicts are unknown."""
    changelogs: tuple[str, ...] = ()
    merged_changelogs: tuple[str, ...] = ()
    """`changelogs` are those that the task adds to. These are the ones that git could not merge, but we did."""
    relocking: tuple[str, ...] = ()
    """A sentence for each lock file that is regenerated."""
    upstream: str = ""
    """How its target stands to the remote's, if there is anything to say."""

    @property
    def stays(self) -> bool:
        return bool(self.conflicts or self.follows or self.problem)

    @property
    def lands(self) -> bool:
        return self.has_changes and not self.stays

    def explain_why_it_stays(self, names: Mapping[str, str]) -> str:
        """Return words to follow the task's name, or "" if it lands."""
        if self.conflicts:
            others = _list_some([names.get(key, key) for key in self.conflicts_with])
            return f" conflicts with {others} in {_list_some(self.conflicts)}"
        if self.follows:
            return f" follows {names.get(self.follows, self.follows)}"
        return f": {self.problem}" if self.problem else ""


def _list_some(names: Sequence[str]) -> str:
    listed = ", ".join(names[:3])
    return f"{listed} and {len(names) - 3:,} more" if len(names) > 3 else listed


def format_landing_title(method: str, forecasts: Iterable[LandingForecast], targets: str) -> str:
    """Return the heading for several tasks, such as `Merge 3 tasks into main`. It counts only those that land."""
    count = sum(forecast.lands for forecast in forecasts)
    if not count:
        return f"Go on, although no task would land on {targets}"
    tasks = pluralize(count, "task")
    if method == "pr":
        return f"Send {tasks} as one pull request into {targets}"
    preposition = "onto" if method == "rebase" else "into"
    return f"{method.capitalize()} {tasks} {preposition} {targets}"


def describe_check(*, is_checked: bool, secs: int) -> str:
    if not is_checked:
        return "without a check"
    if not secs:
        return "after one check"
    duration = f"{secs} s" if secs < 120 else format_age(secs)
    return f"after one check (about {duration})"


def list_conflicts_between_requests(forecasts: Mapping[str, LandingForecast], names: Mapping[str, str]) -> list[str]:
    """Say which tasks conflict with each other if each gets a pull request. A forge merges no changelog by entries."""
    warnings = [
        names[key] + item.explain_why_it_stays(names)
        for key, item in forecasts.items()
        if any(other in forecasts for other in item.conflicts_with)
    ]
    entries = Counter(path for item in forecasts.values() for path in item.changelogs)
    merged = dict.fromkeys(path for item in forecasts.values() for path in item.merged_changelogs)
    return warnings + [
        f"{entries[path]} tasks conflict with each other in {path}" for path in merged if entries[path] > 1
    ]


def _describe_staying_task(name: str, forecast: LandingForecast, names: Mapping[str, str]) -> str:
    is_named = forecast.problem.startswith(f"{name} ")
    return forecast.problem if is_named else name + forecast.explain_why_it_stays(names)


def summarize_landing(
    forecasts: Mapping[str, LandingForecast], names: Mapping[str, str], check: str, *, for_request: bool = False
) -> list[tuple[str, str]]:
    """Return the summary of a landing as (count, text) lines, such as `11`, `land together, after one check`.

    The count is empty where a line adds to the one above. `names` gives each task's name by its key.
    """
    landing = [item for item in forecasts.values() if item.lands]
    staying = [_describe_staying_task(names[key], item, names) for key, item in forecasts.items() if item.stays]
    lines = []
    if landing:
        verb = "land together" if len(landing) > 1 else "lands"
        if for_request:
            verb = "go out together" if len(landing) > 1 else "goes out"
        lines.append((str(len(landing)), f"{verb}, {check}"))
    entries = Counter(path for item in landing for path in item.changelogs)
    for path in dict.fromkeys(path for item in landing for path in item.merged_changelogs):
        tasks = f"{entries[path]} tasks" if entries[path] > 1 else "both sides"
        lines.append(("", f"{path}: entries from {tasks} are all kept"))
    lines += [("", sentence) for sentence in dict.fromkeys(text for item in landing for text in item.relocking)]
    lines += [
        ("", f"Conflicts of {names[key]} are not known: {item.untried}")
        for key, item in forecasts.items()
        if item.untried
    ]
    lines += [("", sentence) for sentence in dict.fromkeys(item.upstream for item in forecasts.values()) if sentence]
    idle = len(forecasts) - len(landing) - len(staying)
    if idle:
        lines.append((str(idle), f"{'have' if idle > 1 else 'has'} nothing to merge"))
    if len(staying) > 1:
        return [*lines, (str(len(staying)), "are left out:"), *(("", reason) for reason in staying)]
    return lines + [("1", f"is left out: {reason}") for reason in staying]
