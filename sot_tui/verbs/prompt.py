"""`sot-tui prompt`: give an agent a prompt, as if the user had typed it in its terminal."""

from __future__ import annotations

import os

from sot_tui.base import options, saved_text
from sot_tui.base.errors import Exit, Refused
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.fleet import glance
from sot_tui.verbs.shared import agent_folder, fleet_look
from sot_tui.verbs.shared.console import answer, failed, misused, say_json
from sot_tui.wire.own_engine import NO_ENGINE, OwnEngine

USAGE = """\
Examples:
  sot-tui prompt @shop 'add a test for expired coupons'   send it now, or queue it if the agent is busy
  sot-tui prompt @shop /compact                           slash commands work too
  sot-tui prompt @shop --file plan.md                     read the prompt from a file; - is standard input
  sot-tui prompt @shop --resume                           let a paused queue go on

Usage: sot-tui prompt @AGENT [--json] TEXT...
       sot-tui prompt @AGENT [--json] --file PATH
       sot-tui prompt @AGENT --resume

AGENT is a name from the dashboard, an address, or a session's ID. Only you can prompt: agents use sot-tui send.
The exit code is 0 if the prompt was delivered or queued, and 1 if it was neither.
"""

_FILE_BYTES = 1 << 20


def main(argv: list[str]) -> int:
    """Send or queue the prompt. Exit codes: 0, 1 (refused), 2 (usage)."""
    args = options.read(argv, USAGE, text_after=1)
    text, path, resumes = " ".join(args.words[1:]), args.values.get("--file", ""), args.has("--resume")
    if args.wrong or not args.words or [bool(text.strip()), bool(path), resumes].count(True) != 1:
        return misused(USAGE, f"sot-tui prompt: {args.wrong or 'give an agent, and either a text or --file'}")
    home = home_here()
    engine = OwnEngine(home, os.environ)
    if not engine.endpoint:
        return failed(f"sot-tui prompt: {NO_ENGINE}")
    fleet = fleet_look.read(home)
    if fleet is None:
        return Exit.FAILED
    try:
        to = glance.identity(fleet, agent_folder.named(home, fleet, args.words[0]))
        if resumes:
            outcome = engine.do("pause_queue", to=to, paused=False)
        else:
            text = _read(path) if path else text
            outcome = engine.do("send_prompt", to=to, text=text.encode("utf-8", "replace").decode())
    except Refused as refused:
        return failed(f"sot-tui prompt: {visible(refused.sentence)}")
    if args.has("--json") and not resumes:
        say_json({"id": outcome["id"], "delivered": outcome["delivered"], "text": outcome["sentence"]})
    else:
        answer(visible(outcome["sentence"]))
    return Exit.OK


def _read(path: str) -> str:
    try:
        with open(0 if path == "-" else path, "rb", closefd=path != "-") as file:
            data = file.read(_FILE_BYTES + 1)
        if len(data) > _FILE_BYTES:
            raise Refused(f"{path} is too large for a prompt; name the file in the prompt instead")
        return saved_text.text(data)
    except OSError as error:
        raise Refused(f"{path} could not be read: {error.strerror}") from error
    except ValueError as error:
        raise Refused(f"{path}: {error}") from error
