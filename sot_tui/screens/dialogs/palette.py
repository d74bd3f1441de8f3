"""The command palette: fuzzy search over the current screen's actions and all agents.

Like the key hints and the help, it is generated from the action table. An unavailable action is still listed, with the
reason, which is also shown if it is chosen. Names and summaries are untrusted, so they are never passed as plain
strings, which Textual's palette would parse as markup.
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
"""Score of a match in the description; lower than that of any match in a name."""
_NAMES = {"compose": "new message", "broadcast": "to all", "recover": "clear lock"}
"""Display names for actions that have no key hint label and whose internal name is unsuitable."""
DISCOVERED = 60
"""Maximum number of agents listed before anything is typed; about as many as one user runs."""


class Palette(CommandPalette):
    """Textual's command palette with the dashboard's top bar above it."""

    def __init__(self, desk: Desk) -> None:
        super().__init__([Everything], placeholder="Find an action or an agent …", id="--command-palette")
        self._top = TopBar(desk, lambda: False)

    def compose(self) -> ComposeResult:
        """Add the top bar, and refresh it every second."""
        self.set_interval(1.0, self._top.tell)
        yield self._top
        yield from super().compose()


class Everything(Provider):
    """Supplies the palette with the current screen's actions and the agents to jump to."""

    async def discover(self) -> Hits:
        """List the actions and then the agents, with unavailable actions last."""
        # Textual sorts hits by their hidden text, so number them to keep this order.
        for number, (name, run, description) in enumerate(
            sorted(self._all(DISCOVERED), key=lambda entry: entry[2].startswith(_NOT_NOW))
        ):
            yield DiscoveryHit(_prompt(show.words(name), description), run, f"{number:05}")

    async def search(self, query: str) -> Hits:
        """Yield fuzzy matches on names and, with a lower score, substring matches on descriptions."""
        matcher = self.matcher(query)
        for name, run, description in self._all(None):
            score, offsets = matcher.fuzzy_search.match(query, name)
            if score > 0:
                label = show.words(name)
                for offset in offsets:
                    label = label.stylize(self.match_style or "b", offset, offset + 1)
                yield Hit(score, _prompt(label, description), run, name)
            elif query.casefold() in description.casefold():
                yield Hit(_TOLD_SCORE, _prompt(show.words(name), description), run, name)

    def _all(self, max_agents: int | None) -> Iterator[tuple[str, Callable[[], None], str]]:
        """Yield (name, callback, description) for each action and agent. All text is sanitized."""
        screen = self.screen
        if not isinstance(screen, Place):
            return
        screen_actions = actions.of(screen.where)
        names = {action.name for action in screen_actions}
        for action in (
            *screen_actions,
            *(general for general in actions.of(Where.EVERYWHERE) if general.name not in names),
        ):
            if action.each:
                continue  # it has several keys, and the palette cannot know which one is meant
            yield f"{_name(action)}  ({actions.spoken_keys(action)})", self._runner(action), _about(screen, action)
        if not isinstance(screen, Dialog):
            desk = screen.desk
            for key, line in list(desk.glance.lines.items())[:max_agents]:
                name = line.label.heading if line.one.label else f"{line.label.heading}  @{key}"
                yield (
                    show.plain(name),
                    partial(_go_to, screen, key),
                    show.plain(wording.status(desk.fleet, line, desk.now())),
                )

    def _runner(self, action: Action) -> Callable[[], None]:
        return partial(_run, self.app, actions.call_from_anywhere(action))


def _prompt(name: Content, description: str) -> Content:
    """Build a palette entry as `Content`, because the palette would parse a string as markup."""
    return Content("\n").join([name, show.words(description, "not bold $faint")])


def _name(action: Action) -> str:
    return action.label or _NAMES.get(action.name) or action.name.replace("_", " ")


def _about(screen: Place[object], action: Action) -> str:
    reason = screen.why_not(action.name) if action.where is screen.where else ""
    return _NOT_NOW + show.plain(reason) if reason else action.help


def _run(app: App[object], call: str) -> None:
    app.run_worker(app.run_action(call), exit_on_error=False)


def _go_to(screen: Place[object], handle: str) -> None:
    nav = screen.app.screen_stack[0]
    if isinstance(nav, NavScreen):
        nav.go_to(handle)
