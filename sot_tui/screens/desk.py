"""What all screens of one dashboard share: the engine's client, the drafts, and the last thing that was said.

The desk outlives a screen: a draft stays on it until its message is filed, and an outcome that arrives after its screen
was closed is still told.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import Outcome
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.own_marks import Marks, MarksFile
from sot_tui.fleet.values import Stance, State
from sot_tui.screens.messages.drafts import DraftBox
from sot_tui.screens.prompts.sending import PromptSender
from sot_tui.screens.requests.ticks import Ticks
from sot_tui.screens.terminal.own_keys import OwnKeys

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import Client
    from sot_tui.fleet.glance import Glance, Line
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.changes.git_watch import GitWatch
    from sot_tui.screens.dialogs.spawn_form import Form
    from sot_tui.screens.messages.drafts import Draft
    from sot_tui.screens.opener import Opener

SAID_FOR_SECS = 8.0
"""Seconds that an outcome stays on the message line: read twice over, and gone before it is taken for news."""


_LISTED_SECS, _LISTED_LOOKS = 3.0, 60
"""How long a command's effect is waited for, and how often it is looked for: the engine may be another process."""
_STEPS = {
    "watch": "the list may be up to two seconds late",
    "look": "the list may be out of date; run sot-tui doctor",
    "mail": "message counts may be out of date; run sot-tui doctor",
    "home": "run sot-tui doctor",
    "log": "events are shown here but not saved",
    "operator": "you cannot send or receive messages for now",
    "socket": "other windows are read-only for now",
}
"""What a fault of a duty means for the person, and what can be done, by the duty's name."""


AHEAD_SECS = 20
"""How far the list is worked out ahead. The clock alone must not change a line and change it back within this time."""


class _Glanced(NamedTuple):
    """A list, what it was made of, and the seconds for which it is true."""

    fleet: Fleet
    marks: Marks
    seconds: range
    seen: Glance
    ahead_from: int
    """The second from which it is worth looking ahead."""


def _but_for_looks(fleet: Fleet) -> Fleet:
    """Return a fleet without the times of the last look, which every tick changes."""
    return fleet._replace(registry=fleet.registry._replace(read_at=None), lock=fleet.lock._replace(looked_at=0.0))


@dataclass(slots=True)
class Desk:
    """The things that the screens share."""

    client: Client
    editor: str = "vi"
    """The command of the person's editor."""
    said: Outcome | None = None
    said_at: float = 0.0
    on_said: Callable[[], None] | None = None
    open: Opener = field(init=False)
    drafts: DraftBox = field(init=False)
    prompts: PromptSender = field(init=False)
    answered: dict[str, tuple[object, float]] = field(default_factory=dict)
    """Which blocked handles the person has answered: what each said then, and when."""
    unsent_answers: dict[str, str] = field(default_factory=dict)
    """Words that were written for a request and not sent, by the request's id."""
    ticks: Ticks = field(default_factory=Ticks)
    form: Form | None = None
    """The form of a new row as it was left; once its row is started, an empty one for the same agent."""
    keys: OwnKeys = field(default_factory=OwnKeys)
    typed_at: float = 0.0
    """When the key or click that is being answered was made, by the monotonic clock."""
    screen_lag: float = 0.0
    """Seconds by which the terminal's picture was behind at that time, because its output was blocked."""
    clicked_at: float | None = None
    set_theme: str = ""
    """The theme that the settings name."""
    marks: Marks = field(default_factory=Marks)
    marks_file: MarksFile | None = None
    home: Home | None = None
    """Only the real dashboard has one, and so can set up hooks and pushes."""
    git: GitWatch | None = None
    """The facts of git, once the first frame stands."""
    viewer: str = ""
    """The command that shows changes in the editor's place."""
    offers: dict[str, str] = field(default_factory=dict)
    """What a first start offers to set up, each with its words."""
    marked: set[str] = field(default_factory=set)
    """The lines that the person has chosen for the wall or a message, each by its identity."""
    on_marks: Callable[[], object] = lambda: None
    on_answered: Callable[[str], object] = lambda _: None
    on_open_prompt: Callable[[Draft], object] = lambda _: None
    """Goes back to the list, and opens the prompt box on a draft."""
    _saving: asyncio.Task[None] | None = None
    _unsaved: list[tuple[str, dict[str, object]]] = field(default_factory=list)
    _glanced: _Glanced | None = None

    def __post_init__(self) -> None:
        self.drafts = DraftBox(self.client, self.say, self.have_answered)
        self.prompts = PromptSender(self)

    @property
    def fleet(self) -> Fleet:
        """Return the newest fleet."""
        return self.client.fleet

    @property
    def was_clicked(self) -> bool:
        """Tell whether the latest input was a click, and not a key."""
        return self.clicked_at == self.typed_at

    def now(self) -> float:
        """Return the moment that ages are taken against."""
        return self.client.now()

    @property
    def glance(self) -> Glance:
        """Return the list as it is now. If it will be the same a while ahead, it is not worked out until then."""
        fleet, now, last = self.fleet, self.now(), self._glanced
        second = int(now)
        if last and last.fleet is not fleet and _but_for_looks(last.fleet) == _but_for_looks(fleet):
            last = self._glanced = last._replace(fleet=fleet)
        if last is None or last.fleet is not fleet or last.marks is not self.marks or second < last.seconds.start:
            ahead_from = second + 2  # a busy fleet has changed again by then
        elif second in last.seconds:
            return last.seen
        elif second < last.ahead_from:
            ahead_from = last.ahead_from
        elif second == last.seconds.stop and glance.at(fleet, self.marks, second + AHEAD_SECS) == last.seen:
            self._glanced = last._replace(seconds=range(second, second + AHEAD_SECS))
            return last.seen
        else:
            ahead_from = second + AHEAD_SECS
        self._glanced = _Glanced(
            fleet, self.marks, range(second, second + 1), glance.at(fleet, self.marks, now), ahead_from
        )
        return self._glanced.seen

    @property
    def has_nobody(self) -> bool:
        """Tell whether the list is empty but for the person."""
        return all(key == self.fleet.operator and not one.why for key, one in self.glance.lines.items())

    @property
    def offer(self) -> str:
        """Return the offers of a first start in one line."""
        return f"Press {', '.join(self.offers.values())}" if self.offers else ""

    def names(self, keys: Iterable[str]) -> str:
        """Return what the lines with these keys are called."""
        return ", ".join(sorted(line.name for line in map(self.line, keys) if line))

    def line(self, key: str | None) -> Line | None:
        """Return a line by its key or its identity; None when it is gone."""
        one = rules.line_of(self.fleet, key) if key else None
        return one and self.glance.lines.get(one.handle)

    def mark(self, key: str, **values: object) -> None:
        """Change the person's own marks at once, and save them unless this window is read-only."""
        self.marks = self.marks.changed(key, values)
        self._unsaved.append((key, values))
        self.on_marks()
        self.share_marks()

    def share_marks(self) -> None:
        """Save what was marked here, and take up what other windows have marked."""
        if self.marks_file is not None and (self._saving is None or self._saving.done()):
            self._saving = asyncio.create_task(self._share(self.marks_file))

    async def _share(self, file: MarksFile) -> None:
        while True:
            while self._unsaved:
                if self.fleet.stance is Stance.READ_ONLY:
                    return
                if fault := await asyncio.to_thread(file.change, *self._unsaved[0]):
                    if fault != self.marks.fault:
                        self.marks = self.marks._replace(fault=fault)
                        self.refuse(f"Not saved: {fault}")
                    return
                del self._unsaved[0]
            found = await asyncio.to_thread(file.read)
            if not self._unsaved:
                break
        if not found.fault and found != self.marks:
            self.marks = found
            self.on_marks()

    async def settle(self) -> None:
        """Keep what is not kept yet: the dashboard ends."""
        await self.prompts.settle()
        await self.drafts.settle()
        if self._saving is not None:
            await self._saving

    def have_answered(self, handle: str) -> None:
        """Take note that a blocked handle was answered just now; one that is not blocked asked nothing."""
        one = self.fleet.agents.get(handle)
        if one is not None and rules.verdict(self.fleet, one, self.now()).state is State.BLOCKED:
            self.answered[handle] = (rules.verdict(self.fleet, one, self.now()), self.now())
            self.on_answered(handle)

    def answered_at(self, handle: str) -> float | None:
        """Return when the person answered a handle, as long as it says what it said then; else None."""
        said, one = self.answered.get(handle), self.fleet.agents.get(handle)
        return (
            said[1]
            if said is not None and one is not None and said[0] == rules.verdict(self.fleet, one, self.now())
            else None
        )

    def say(self, outcome: Outcome) -> None:
        """Tell an outcome on the message line of whatever screen is open."""
        if outcome.sentence:
            self.said, self.said_at = outcome, self.now()
            if self.on_said is not None:
                self.on_said()

    def tell(self, words: str) -> None:
        """Say what an action did."""
        self.say(Outcome(good=True, sentence=words))

    def report(self, outcome: Outcome, words: str) -> None:
        """Tell a good outcome in the screen's own words, and any other as it is."""
        self.say(Outcome(good=True, sentence=words) if outcome.good else outcome)

    async def listed(self, row: str) -> bool:
        """Wait until a row that was started has a line: the next key is meant for that one, and no other."""
        return await self.wait_until(lambda: row in self.fleet.rows)

    async def wait_until(self, condition: Callable[[], bool]) -> bool:
        """Wait briefly for the fleet to show a command's effect, and tell whether it did."""
        for _ in range(_LISTED_LOOKS):
            if condition():
                return True
            await asyncio.sleep(_LISTED_SECS / _LISTED_LOOKS)
        return False

    def refuse(self, reason: str) -> None:
        """Say why an action did nothing."""
        self.say(Outcome(good=False, sentence=reason))

    def standing(self, *, in_list: bool) -> Outcome | None:
        """Return what the message line says now: an outcome of a moment ago, else a fault of the engine."""
        if self.said is not None and 0 <= self.now() - self.said_at < SAID_FOR_SECS:
            return self.said
        if self.fleet.faults:
            *others, fault = self.fleet.faults
            more = f" · {len(others)} more: e lists them" if others else ""
            step = _STEPS.get(fault.duty, "")
            return Outcome(good=False, sentence=f"{fault.duty}: {fault.sentence}{f' · {step}' if step else ''}{more}")
        if in_list and self.offers and self.said is None and not self.has_nobody:
            return Outcome(good=True, sentence=self.offer)
        return None
