"""`sot-tui hook` acts only for its own session and event, and never stops the agent's turn."""

import json
import os
from unittest.mock import Mock

import pytest

from sot_tui.agents.channels import signal_files
from sot_tui.agents.sessions import handle_links
from sot_tui.base.errors import RefusedError, StdoutWriteError
from sot_tui.cli.commands import hook as verb, notify
from sot_tui.client import hook_to_engine
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import hook_events, hook_input, hook_server, mail_notice, plugin, poll_permission, turn_end
from sot_tui.identity import session_identity, terminal_join
from tests.support.in_process_commands import run

__all__ = ["run"]

pytestmark = pytest.mark.guard


SESSION = "11111111-2222-3333-4444-555555555555"


@pytest.fixture
def hook(run, monkeypatch):
    monkeypatch.setattr(hook_to_engine, "find_engine_environ_for_process", lambda *_: os.environ)

    def call(event, *options, **fields):
        monkeypatch.setattr(
            hook_input, "read_hook_input", lambda *_: json.dumps({"session_id": SESSION, **fields}).encode()
        )
        return run("hook", event, *options)

    return call


@pytest.fixture
def replace(monkeypatch):
    """Replace a collaborator's function with one that records its calls."""

    def patch(module, name, result=""):
        monkeypatch.setattr(module, name, recorder := Mock(return_value=result))
        return recorder

    return patch


@pytest.fixture
def bell():
    signal_file = signal_files.get_signal_file(get_current_comm_home(), os.environ, SESSION)
    signal_file.create(1)
    return signal_file


def test_prompt_hook_leaves_the_status_alone_if_it_is_off_or_the_event_is_not_for_it(hook, run, monkeypatch, replace):
    before = run.agents()
    hook("prompt", prompt="go", hook_event_name="Stop")
    assert "there is no prompt" in hook("prompt")[2]
    monkeypatch.setattr(hook_input, "read_hook_input", lambda *_: b"not json")
    assert "nothing was done" in run("hook", "prompt")[2]
    with monkeypatch.context() as patch:
        patch.setenv("SOT_COMM_HOOKS", "off")
        assert run("hook", "no-such-event") == (0, "", "")
        patch.setattr(hook_server, "serve_requests", lambda handle: handle("prompt", b'{"prompt": "go"}'))
        run("hook", "serve")
    with monkeypatch.context() as patch:
        patch.setattr(verb, "_is_superseded_by_installed_hook", lambda *_: True)
        hook("prompt", prompt="go")
    with monkeypatch.context() as patch:
        resolve = session_identity.resolve_identity
        patch.setattr(session_identity, "resolve_identity", lambda *args: resolve(*args).replace(refusal="a sub-agent"))
        hook("prompt", prompt="go")
    is_taken = replace(handle_links, "is_handle_used_by_other_agent", result=True)
    hook("prompt", prompt="go")
    assert run.agents() == before
    is_taken.return_value = False
    hook("prompt", prompt="go")
    assert run.agents() != before


@pytest.mark.parametrize("error", [RefusedError("broken"), KeyError("broken")])
def test_error_does_not_stop_the_turn(hook, replace, error):
    replace(hook_events, "record_turn_start").side_effect = error
    code, out, err = hook("prompt", prompt="go")
    assert (code, out, "broken" in err) == (0, "", True)


def test_hook_creates_no_message_folder_and_reports_an_unreadable_registry(hook, run, monkeypatch, replace):
    announce = replace(mail_notice, "claim_mail_if_notice_is_due", result=False)
    assert hook("mail") == (0, "", "")
    run.registry("damaged")
    assert "could not be read" in hook("blocked")[2]
    hook("mail")
    assert announce.call_count == 1
    monkeypatch.setenv("SOT_COMM_HOME", str(missing := run.project / "missing"))
    hook("prompt", prompt="go")
    assert not missing.exists()


def test_sub_agent_changes_neither_the_turn_nor_the_conversation(hook, bell, replace):
    recorders = [replace(hook_events, name) for name in ("record_interrupt", "record_turn_failure")]
    link = replace(handle_links, "link_handle_to_session")
    hook("after-tool", agent_id="sub")
    assert not bell.has_flag_file(signal_files.TURN)
    bell.create_flag_file(signal_files.TURN)
    for event in ("interrupt", "failure"):
        hook(event, agent_id="sub")
    assert bell.has_flag_file(signal_files.TURN)
    assert not any(recorder.called for recorder in recorders)
    assert SESSION not in str(link.call_args_list)
    assert '"deny"' in hook("subagent", agent_id="sub", tool_name="Bash", tool_input={"command": "sot-tui poll"})[1]


def test_bell_wakes_only_an_idle_agent_and_only_for_its_own_file(hook, bell, replace):
    replace(mail_notice, "claim_mail_if_notice_is_due", result=True)
    assert [hook("bell", file_path=path)[0] for path in (bell.path, "/other")] == [2, 0]
    bell.create_flag_file(signal_files.TURN)
    assert hook("bell", file_path=bell.path)[0] == 0


def test_extended_turn_is_not_announced_as_over(hook, bell, replace):
    replace(turn_end, "decide_whether_turn_may_end", Mock(spec=turn_end.ContinueTurnDecision, reason="Mail", notes=()))
    extended = replace(turn_end, "record_that_turn_was_extended")
    discarded = replace(turn_end, "discard_unsent_notice_files")
    push = replace(notify, "send_push_for_hook_input")
    bell.create_flag_file(signal_files.TURN)
    assert '"block"' in hook("stop", "--notify")[1]
    assert (bell.has_flag_file(signal_files.TURN), push.called, extended.call_count) == (True, False, 1)
    replace(verb, "write_stdout").side_effect = StdoutWriteError("closed", quiet=True)
    hook("stop")
    assert (extended.call_count, discarded.call_count) == (1, 1)


def test_session_outside_the_dashboard_is_joined_and_approved_only_after_setup(hook, replace):
    join = replace(terminal_join, "join_if_unregistered")
    release = replace(terminal_join, "release_auto_joined_address")
    replace(terminal_join, "add_commands_to_path")
    replace(poll_permission, "build_auto_approval", {"permissionDecision": "allow"})
    hook("session-start", source="startup")
    assert hook("allow-poll", tool_input={"command": "sot-tui poll"})[1] == ""
    replace(plugin, "is_plugin_installed", result=True)
    hook("session-start", source="clear")
    hook("session-end", reason="clear")
    assert (join.called, release.called) == (False, False)
    assert "allow" in hook("allow-poll", tool_input={"command": "sot-tui poll"})[1]


def test_turn_flag_lasts_from_the_prompt_to_the_stop_even_without_a_registry(hook, run, bell, replace):
    hook("prompt", prompt="go")
    assert bell.has_flag_file(signal_files.TURN)
    call = {"tool_name": "Bash", "tool_input": {"command": "ls"}}
    bell.create_flag_file(flag := hook_input.HookInput(call).tool_call_hash(os.environ))
    hook("after-tool", **call)
    assert not bell.has_flag_file(flag)
    run.registry("damaged")
    decide = replace(turn_end, "decide_turn_end_without_registry", Mock(notes=()))
    hook("stop")
    assert (decide.call_count, bell.has_flag_file(signal_files.TURN)) == (1, False)
