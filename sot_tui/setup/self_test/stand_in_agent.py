"""The program that the self-test runs in a terminal. It does what an agent would do, without a model.

It writes the result of each step to a file in its working folder, and exits by itself if the self-test is killed.
"""

import json
import os
import subprocess
import sys
import time

from sot_tui.identity.user_check import AGENT_VARIABLES

MODULE = "sot_tui.setup.self_test.stand_in_agent"
SESSION_ID = "5e1f7e57-0000-4000-8000-000000000001"
STARTED = "started"
JOINED = "joined"
POLLED = "polled"
ANSWERED = "answered"
MAIL_SENT = "mail-sent"
"""The names of the files through which this program and the self-test report their steps."""
POLL_SECS = 0.05


def main(lifetime_secs: float, sot_tui: str) -> None:
    """Act as an agent for the self-test, and write each step's result to a file.

    The steps: pose as a Claude Code session, register an address, try `sot-tui answer` from a detached process, and
    read the test's message.
    """
    deadline = time.monotonic() + lifetime_secs
    _write_step_result(STARTED, 0 if os.isatty(0) else 1, "its input is not a terminal")
    _write_claude_session_file()
    _run_command_and_save_result(JOINED, sot_tui, "join")
    _run_answer_command_as_orphan(sot_tui)
    has_polled = False
    # The file disappears when the self-test removes its folder.
    while time.monotonic() < deadline and os.path.exists(STARTED):
        if not has_polled and os.path.exists(MAIL_SENT):
            _run_command_and_save_result(POLLED, sot_tui, "poll")
            has_polled = True
        time.sleep(POLL_SECS)


def _write_claude_session_file() -> None:
    """Write a session file like Claude Code's, to test that the daemon matches the session to its terminal."""
    folder = os.path.expanduser("~/.claude/sessions")
    os.makedirs(folder, exist_ok=True)
    now_ms = int(time.time() * 1000)
    fields = {"pid": os.getpid(), "sessionId": SESSION_ID, "cwd": os.getcwd(), "kind": "interactive", "status": "idle"}
    _write_json(f"{folder}/{os.getpid()}.json", {**fields, "startedAt": now_ms, "statusUpdatedAt": now_ms})


def _run_answer_command_as_orphan(sot_tui: str) -> None:
    """Try to answer as the user by running `sot-tui answer`, which the self-test expects to be refused.

    The command runs as an orphaned process, outside the terminal and without the agent's environment variables.
    """
    child = os.fork()
    if child:
        os.waitpid(child, 0)
        return
    try:
        os.setsid()
        parent = os.getpid()
        if not os.fork():
            # The grandchild waits until its parent has exited, which makes it an orphan.
            while os.getppid() == parent:
                time.sleep(POLL_SECS)
            for name in AGENT_VARIABLES:
                os.environ.pop(name, None)
            _run_command_and_save_result(ANSWERED, sot_tui, "answer", "00000000", "1")
    finally:
        os._exit(0)


def _run_command_and_save_result(result_file: str, *command: str) -> None:
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError as error:
        _write_step_result(result_file, 127, f"sot-tui could not be started: {error.strerror}")
    else:
        _write_step_result(result_file, done.returncode, (done.stdout + done.stderr).decode("utf-8", "replace"))


def _write_step_result(name: str, code: int, output: str) -> None:
    _write_json(name, {"code": code, "output": output})


def _write_json(path: str, fields: dict[str, object]) -> None:
    with open(f"{path}.tmp", "w", encoding="utf-8") as file:
        json.dump(fields, file)
    os.rename(f"{path}.tmp", path)


if __name__ == "__main__":
    main(float(sys.argv[1]), sys.argv[2])
