"""The simulated Codex, which `tools/demo.py` runs instead of `codex`, through `demo_codex.sh`.

    codex app-server --listen unix://SOCKET     its server (`demo_codex_server.py`)
    codex --remote unix://SOCKET [resume ID]    its terminal

As with the real one, the engine starts both, and prompts and notices reach the terminal through the server. It plays
the reviewer in `demo_review.py`, and accepts tasks as prompts and as messages.
"""

import os
import sys
import tty
import uuid
from itertools import pairwise
from pathlib import Path

import demo_codex_server
import demo_review
from demo_agent import STEP_SECS, Message, SimulatedAgent, run_git
from demo_records import RolloutWriter

from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base.clock import SystemClock

_YEAR_SECS = 365 * 86400.0
_REVIEWS = {
    demo_review.REQUEST: (demo_review.FINDING, demo_review.REVIEWED),
    demo_review.SECOND_REQUEST: (demo_review.APPROVAL, demo_review.REVIEWED_AGAIN),
}
"""For each request, the reply and the answer that ends the turn."""


class SimulatedCodex(SimulatedAgent[RolloutWriter]):
    name = "Codex"
    app = "codex"
    bullet = "•"
    prompt_mark = "›"
    command_format = "\x1b[1mRan\x1b[m {}"

    def __init__(self, folder: Path, socket: str, thread_id: str) -> None:
        super().__init__(folder, RolloutWriter(folder / "home", Path.cwd(), thread_id))
        self._server = WebSocket(SystemClock())
        self._server.set_deadline(_YEAR_SECS)
        self._server.connect(socket)
        self._server.send(method=demo_codex_server.OPEN_THREAD, params={"threadId": thread_id})

    def format_footer(self, typed: str, working_secs: float | None) -> tuple[list[str], str, list[str]]:
        spinner = [] if working_secs is None else [f"◦ Working ({working_secs:.0f}s • esc to interrupt)", ""]
        first, *others = typed.split("\n")
        *rows, cursor_row = [f"\x1b[1m›\x1b[m {first}", *(f"  {line}" for line in others)]
        return [*spinner, *rows], cursor_row, ["", "  \x1b[2m? for shortcuts\x1b[m"]

    def submit_prompt(self, prompt: str) -> None:
        self._server.send(method="turn/start", params={"input": [{"type": "text", "text": prompt}]})

    def fetch_prompts(self) -> None:
        while self._server.is_readable():
            message = self._server.receive()
            if message.get("method") == demo_codex_server.RUN_TURN:
                self.prompts.append(message["params"]["text"])

    def simulate_command(self, command: str, output: str, seconds: float = 0) -> None:
        self._server.send(method=demo_codex_server.SET_COMMANDS, params={"commands": [command]})
        super().simulate_command(command, output, seconds)
        self._server.send(method=demo_codex_server.SET_COMMANDS, params={"commands": []})

    def end_turn(self, answer: str) -> None:
        super().end_turn(answer)
        self._server.send(method=demo_codex_server.END_TURN, params={"text": answer})

    def play_review_turn(self, message: Message) -> str | None:
        if message.text not in _REVIEWS:
            return None
        reply, answer = _REVIEWS[message.text]
        diff = run_git(*demo_review.DIFF_COMMAND.split()[1:])
        self.simulate_command(demo_review.DIFF_COMMAND, diff or "(no output)", 2 * STEP_SECS)
        self.send_mail("answer", message.question_id, "--text", reply)
        return answer


def main() -> None:
    folder = Path(os.environ["DEMO_FOLDER"])
    options = dict(pairwise(sys.argv))
    if "--listen" in options:
        demo_codex_server.serve(options["--listen"].removeprefix("unix://"), folder / "home")
    if "--remote" not in options:
        sys.exit("The demo's Codex runs only in a terminal, with its server.")
    tty.setcbreak(0)
    thread_id = options.get("resume") or str(uuid.uuid4())
    agent = SimulatedCodex(folder, options["--remote"].removeprefix("unix://"), thread_id)
    agent.greet()
    while True:
        agent.wait_for_prompts(3600)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt, FileNotFoundError, ConnectionError:  # the demo's folder or the server is gone
        sys.exit(0)
