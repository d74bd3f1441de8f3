"""The base of the classes that hold some of a screen's actions. `BaseScreen.get_action_owner` finds them."""

from __future__ import annotations

from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from sot_tui.screens.base_screen import BaseScreen

P = ParamSpec("P")
G = TypeVar("G", bound="ActionGroup")


class ActionGroup:
    def __init__(self, screen: BaseScreen[None]) -> None:
        self._screen, self.window_state = screen, screen.window_state


def in_worker(
    group: str,
) -> Callable[[Callable[Concatenate[G, P], Coroutine[Any, Any, None]]], Callable[Concatenate[G, P], None]]:
    """Run a method in a worker of its group's screen, as Textual's `work` does for a widget's method."""

    def decorate(method: Callable[Concatenate[G, P], Coroutine[Any, Any, None]]) -> Callable[Concatenate[G, P], None]:
        @wraps(method)
        def start(self: G, /, *args: P.args, **kwargs: P.kwargs) -> None:
            async def run() -> None:
                await method(self, *args, **kwargs)

            self._screen.run_worker(run, group=group, exit_on_error=False)  # type: ignore[arg-type]

        return start

    return decorate
