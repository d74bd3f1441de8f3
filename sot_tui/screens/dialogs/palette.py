"""The palette: every action that works on the screen below, and every handle, found by a few letters.

It is made of the table of actions like the key line and the help. An action that can do nothing now is listed all the
same, with the reason beside it, and says the reason when it is chosen. Names and summaries are foreign: nothing of them
is handed over as text, which Textual's palette would parse as markup.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from textual.command import CommandPalette, DiscoveryHit, Hit, Provider
from textual.content import Content

from sot_tui.screens import actions, show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog, Place
from sot_tui.screens.list import wording
from sot_tui.screens.list.nav import NavScreen
from sot_tui.screens.widgets.top_bar import TopBar

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from textual.app import App, ComposeResult
    from textual.command import Hits

    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk
_NOT_NOW = "Not now: "
_TOLD_SCORE = 0.01
"""Below that of any name that fits."""
_NAMES = {"compose": "new message", "broadcast": "to all", "recover": "clear lock"}
"""What is called otherwise than in the code, and has no word in the key line."""
DISCOVERED = 60
"""Handles that are listed before anything is typed; as many sessions a person may run."""


class Palette(CommandPalette):
    """Textual's palette, under the top bar."""

    def __init__(self, desk: Desk) -> None:
        super().__init__([Everything], placeholder="Find an action or an agent …", id="--command-palette")
        self._top = TopBar(desk, lambda: False)

    def compose(self) -> ComposeResult:
        """Lay out the bar, and keep it up to date."""
        self.set_interval(1.0, self._top.tell)
        yield self._top
        yield from super().compose()


class Everything(Provider):
    """What can be done on the screen below, and where a person can go."""

    async def discover(self) -> Hits:
        """List the actions, then the agents, each in their own order; what cannot be done now comes last."""
        # The list is sorted by the text that is not shown, so that this order stands.
        for number, (name, run, about) in enumerate(
            sorted(self._all(DISCOVERED), key=lambda one: one[2].startswith(_NOT_NOW))
        ):
            yield DiscoveryHit(_prompt(show.words(name), about), run, f"{number:05}")

    async def search(self, query: str) -> Hits:
        """List what fits the letters, the best first, and behind that what is told in these very words."""
        matcher = self.matcher(query)
        for name, run, about in self._all(None):
            score, places = matcher.fuzzy_search.match(query, name)
            if score > 0:
                found = show.words(name)
                for place in places:
                    found = found.stylize(self.match_style or "b", place, place + 1)
                yield Hit(score, _prompt(found, about), run, name)
            elif query.casefold() in about.casefold():
                yield Hit(_TOLD_SCORE, _prompt(show.words(name), about), run, name)

    def _all(self, most: int | None) -> Iterator[tuple[str, Callable[[], None], str]]:
        """Yield names, each with what it does and one sentence about it, all of them fit to be shown."""
        screen = self.screen
        if not isinstance(screen, Place):
            return
        own = actions.of(screen.where)
        names = {action.name for action in own}
        for action in (*own, *(general for general in actions.of(Where.EVERYWHERE) if general.name not in names)):
            if action.each:
                continue  # which of its keys is meant is not known here
            yield f"{_name(action)}  ({actions.spoken_keys(action)})", self._runner(action), _about(screen, action)
        if not isinstance(screen, Dialog):
            desk = screen.desk
            for key, line in list(desk.glance.lines.items())[:most]:
                name = line.label.heading if line.one.label else f"{line.label.heading}  @{key}"
                yield (
                    show.plain(name),
                    partial(_go_to, screen, key),
                    show.plain(wording.status(desk.fleet, line, desk.now())),
                )

    def _runner(self, action: Action) -> Callable[[], None]:
        return partial(_run, self.app, actions.call_from_anywhere(action))


def _prompt(name: Content, about: str) -> Content:
    """Return what the palette lists: as content, because whatever it is given as text it takes for markup."""
    return Content("\n").join([name, show.words(about, "not bold $faint")])


def _name(action: Action) -> str:
    return action.label or _NAMES.get(action.name) or action.name.replace("_", " ")


def _about(screen: Place[object], action: Action) -> str:
    why = screen.why_not(action.name) if action.where is screen.where else ""
    return _NOT_NOW + show.plain(why) if why else action.help


def _run(app: App[object], call: str) -> None:
    app.run_worker(app.run_action(call), exit_on_error=False)


def _go_to(screen: Place[object], handle: str) -> None:
    nav = screen.app.screen_stack[0]
    if isinstance(nav, NavScreen):
        nav.go_to(handle)
