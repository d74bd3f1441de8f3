"""What is expected of a landing, and the few lines that say so in the dashboard and the command. No I/O."""

from __future__ import annotations

from collections import Counter

from sot_tui.base.clock import format_age
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

RESUME_HINT = "An ended agent can be resumed from the history"
"""What an undo says, unless the engine resumes them."""
RESUMES_LABEL = "Resumes"


class LandingForecast(NamedTuple):
    """What becomes of one task when several land in order, if the check passes. All text is untrusted."""

    conflicts: tuple[str, ...] = ()
    conflicts_with: tuple[str, ...] = ()
    """The target's name, or the keys of earlier tasks."""
    follows: str = ""
    """The key of the task that it builds on, if that will not land."""
    problem: str = ""
    """Any other reason why it will not land."""
    has_changes: bool = True
    untried: str = ""
    """Why it is not known whether it conflicts."""
    changelogs: tuple[str, ...] = ()
    merged_changelogs: tuple[str, ...] = ()
    """Those of the changelogs that it adds to which git could not merge."""
    relocking: tuple[str, ...] = ()
    """A sentence for each lock file that is regenerated."""

    @property
    def stays(self) -> bool:
        return bool(self.conflicts or self.follows or self.problem)

    def explain_why_it_stays(self, names: Mapping[str, str]) -> str:
        """Return words to follow the task's name, or "" if it lands."""
        if self.conflicts:
            others = _list_some([names.get(key, key) for key in self.conflicts_with])
            return f" conflicts with {others} in {_list_some(self.conflicts)}"
        if self.follows:
            return f" follows {names.get(self.follows, self.follows)}"
        return self.problem and f": {self.problem}"


def _list_some(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + f" and {len(names) - 3:,} more" * (len(names) > 3)


def describe_check(*, is_checked: bool, secs: int) -> str:
    duration = f" (about {f'{secs} s' if secs < 120 else format_age(secs)})" * bool(secs)
    return f"after one check{duration}" if is_checked else "without a check"


def summarize_landing(
    forecasts: Mapping[str, LandingForecast], names: Mapping[str, str], check: str
) -> list[tuple[str, str]]:
    """Return lines such as `11`, `land together, after one check`. The count is empty where a line adds to the last."""
    landing = [item for item in forecasts.values() if item.has_changes and not item.stays]
    staying = [names[key] + item.explain_why_it_stays(names) for key, item in forecasts.items() if item.stays]
    lines = [(str(len(landing)), f"{'land together' if landing[1:] else 'lands'}, {check}")] * bool(landing)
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
    if idle := len(forecasts) - len(landing) - len(staying):
        lines.append((str(idle), f"{'have' if idle > 1 else 'has'} nothing to merge"))
    if staying[1:]:
        return [*lines, (str(len(staying)), "stay:"), *(("", reason) for reason in staying)]
    return lines + [("1", f"stays: {reason}") for reason in staying]
