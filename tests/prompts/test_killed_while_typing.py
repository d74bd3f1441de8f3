"""The service is killed at each step of typing a prompt. The next one acts only on proof."""

import pytest

from sot_tui.engine.prompts import cut_off, routes
from tests.checks.test_tries import AGENT
from tests.limits.dying_daemon import start_dying_daemon
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import until
from tests.support.programs import build_shebang

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.shorten(routes, CONNECT_SECS=0.2),
    pytest.mark.shorten(cut_off, LOG_SECS=1.0),
]

LOGGING = """
    import sys, time
    (folder := home / ".claude/projects/p").mkdir(parents=True, exist_ok=True)
    with open(folder / f"{sys.argv[2]}.jsonl", "a") as log:
        record = {"type": "user", "timestamp": time.strftime("%FT%TZ", time.gmtime())}
        print(json.dumps(record | {"message": {"role": "user", "content": text}}), file=log)
    text = ""
"""
TEXT = "The check failed:\n> FAILED one"


def kill_while_typing(machine, shortened_waits, point, *, logs=True):
    """The agent has had the same text before, which must not be taken for this prompt."""
    script = AGENT.replace('\n    text = ""\n', LOGGING) if logs else AGENT
    machine.write(".local/bin/claude", f"{build_shebang()}{script}").chmod(0o755)
    row = machine.start_row("claude")
    machine.run_engine_command("send_prompt", to=f"row:{row.id}", text=TEXT)
    row.wait_for_state("done", queue={"count": 0, "paused": None})
    machine.stop()
    start_dying_daemon(machine, point, shortened_waits)
    row.wait_for_state("done")
    machine.ask("tui.do", command="send_prompt", fields={"to": f"row:{row.id}", "text": TEXT})
    machine.daemon.wait(DEADLINE_SECS)
    machine.daemon = None
    return row


def count_prompts(machine):
    heard = (machine.home / "heard").read_text().splitlines()
    assert len(set(heard)) == 1
    return len(heard)


def wait_until_unknown(row):
    until(lambda: "may or may not have arrived" in str(row.line()), row.line)


@pytest.mark.parametrize("point", ["typing.begun", "typing.pasted", "typing.entered"])
def test_prompt_arrives_once(machine, shortened_waits, point):
    row = kill_while_typing(machine, shortened_waits, point)
    machine.start()
    row.wait_for_state("done", queue={"count": 0, "paused": None})
    assert count_prompts(machine) == 2


@pytest.mark.shorten(cut_off, RECOVER_SECS=2.0)
def test_without_a_log_the_user_decides(machine, shortened_waits):
    row = kill_while_typing(machine, shortened_waits, "typing.entered", logs=False)
    machine.start()
    wait_until_unknown(row)
    assert count_prompts(machine) == 2


@pytest.mark.shorten(cut_off, LOG_SECS=10.0, RECOVER_SECS=10.0)
def test_input_box_is_left_alone_once_the_user_has_typed(machine, shortened_waits):
    row = kill_while_typing(machine, shortened_waits, "typing.pasted")
    machine.start()
    row.wait_for_state("done")
    row.type("x")  # the box shows the same placeholder as before
    wait_until_unknown(row)
    assert count_prompts(machine) == 1
