"""Asks an engine, here or on another machine, to prompt an agent. Every subcommand sends its prompts through this."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def send_prompt[T](run_command: Callable[..., T], to: str, text: str, **options: object) -> T:
    """`options` are further fields of `SendPrompt`. Unset ones are left out, because older engines may refuse them."""
    return run_command("send_prompt", to=to, text=text, **{name: value for name, value in options.items() if value})
