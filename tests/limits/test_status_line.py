"""The status line in real shells. Its input is made from the documented fields; tests/system/live has the real one."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from sot_tui.agents import claude
from sot_tui.agents.sessions import claude_files
from sot_tui.agents.transcripts.summaries import codex_log, follower
from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import status_line
from tests.answers.conftest import claude as session, machine

__all__ = ["machine", "session"]

OWN = {"type": "command", "command": """cat; printf '\\033[1m%s' "it's $j$(umask)"; exit 3 # mine""", "padding": 2}


def run(settings, given, shell="/bin/sh"):
    words = [shell, "-c", settings["statusLine"]["command"]]
    environ = {**os.environ, "j": "J", "CLAUDE_CODE_SESSION_ID": ""}
    done = subprocess.run(words, input=given, capture_output=True, env=environ, check=False)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize("shell", ["/bin/sh", "bash"])
@pytest.mark.parametrize("has_folder", [True, False])
def test_wrapped_status_line_of_the_user_has_the_same_bytes_in_and_out(tmp_path, shell, has_folder):
    environ = {"XDG_STATE_HOME": f"{tmp_path}/it's $here"}
    own = {"statusLine": OWN}
    if has_folder:
        Path(paths.usage_data_folder(environ)).mkdir(parents=True)
    for given in (b"", b'{"session_id":"../up"}', ' {\n "session_id": "a", "x": "é \\n %s $(id) *"}\n\n'.encode()):
        assert run(status_line.with_status_line_installed(own, environ), given, shell) == run(own, given)
        for known in ("", "a"):
            assert run(status_line.with_status_line_installed({}, environ, known), given, shell) == (0, b"", b"")
    kept = [(one.name, one.stat().st_mode & 0o777) for one in tmp_path.glob("it*/**/*") if one.is_file()]
    assert kept == [("a", 0o600)] * has_folder


def test_installed_status_line_lists_figures_and_uninstall_restores_the_file(machine, session):
    path = machine.write(".claude/settings.json", {"statusLine": OWN, "env": {"A": "é"}})
    before = path.read_bytes()
    machine.run("hooks", "install", "--usage")
    machine.run("hooks", "diff", "--usage")
    assert machine.list_json()["sessions"][0]["usage"] is None
    windows = {"five_hour": {"used_percentage": 9, "resets_at": 5}, "seven_day": {"used_percentage": 61.5}}
    said = {"session_id": session.id, "context_window": {"used_percentage": None}, "rate_limits": windows}
    for model in ("a longer name than the next", "Opus"):
        run(json.loads(path.read_text()), json.dumps({**said, "model": {"display_name": model}}).encode())
    usage = machine.list_json()["sessions"][0]["usage"]
    assert (usage["model"], usage["context_percent"]) == ("Opus", None)
    assert [one["used_percent"] for one in usage["windows"]] == [None, 61.5]
    run(
        status_line.with_status_line_installed({}, os.environ, session.id),
        json.dumps({**said, "session_id": "another"}).encode(),
    )
    assert machine.list_json()["sessions"][0]["usage"] is None
    machine.run("hooks", "uninstall")
    assert path.read_bytes() == before


def test_uninstall_keeps_a_status_line_that_was_extended():
    for own in ({}, {"statusLine": OWN}):
        edited = status_line.with_status_line_installed(own, os.environ)
        assert status_line.with_status_line_uninstalled(edited) == own
        edited["statusLine"]["command"] += "; date"
        assert status_line.with_status_line_uninstalled(edited) == edited


def test_nearest_status_line_of_several_files_runs_and_ours_is_left_out_if_in_doubt(machine):
    def arguments(table=claude.TABLE, below=""):
        return status_line.build_status_line_arguments(
            get_current_comm_home(), table, os.environ, f"{machine.project}{below}"
        )

    for name in (".claude/settings.json", "../Api/.claude/settings.json", "../Api/.claude/settings.local.json"):
        machine.write(
            name, status_line.with_status_line_installed({"statusLine": {**OWN, "command": name}}, os.environ)
        )
        assert status_line.with_status_line_uninstalled(json.loads(arguments()[1])) == {
            "statusLine": {**OWN, "command": name}
        }
    assert not arguments(below="/package")
    assert not arguments(claude.TABLE.replace(start=("--settings=mine.json",)))
    for broken in ("{", {"statusLine": "date"}, {"statusLine": None}, {"statusLine": {"command": 1}}):
        machine.write("../Api/.claude/settings.local.json", broken)
        assert not arguments()


@pytest.mark.parametrize("bad", [None, True, -1, "61", [], {}, float("nan"), float("inf"), 10**400], ids=type)
def test_figure_that_is_not_a_sensible_number_is_unknown(bad):
    said = {"context_window": {"used_percentage": bad}, "rate_limits": {"five_hour": {"used_percentage": bad}}}
    count = {"type": "token_count", "rate_limits": {"primary": {"used_percent": bad}, "secondary": bad}}
    count["info"] = {"last_token_usage": {"total_tokens": bad}, "model_context_window": 9}
    of_claude = claude_files._parse_session_usage(json.dumps(said).encode())[1]
    for usage in (
        of_claude,
        follower.summarise_records(json.dumps({"payload": count}).encode(), codex_log.FORMAT).usage,
    ):
        assert (usage.context, usage.windows) == (None, ())
