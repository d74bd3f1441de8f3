"""`sot-tui` and `sotd` refuse bad arguments and settings before they act, and replace a daemon only when they may."""

import gc
import os
import signal
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from sot_tui import sotd
from sot_tui.agents import catalog
from sot_tui.base import config, options, paths, processes, toml_file
from sot_tui.cli import dispatch
from sot_tui.client import bridge, daemon_lock, topology
from sot_tui.engine.daemon import moving, restart

pytestmark = pytest.mark.guard


HOSTS = 'hub = "hub"\n[host.hub]\ndaemon = true\n'


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def must_not_run(*_args):
    pytest.fail("the command was carried out")


@pytest.mark.parametrize(
    ("command", "code", "message"),
    [
        ("stop --dry-run", 2, "unknown option --dry-run"),
        ("run --replace=no", 2, "--replace takes no value"),
        ("run now", 2, "unexpected word now"),
        ("run --socket sot.sock", 2, "is absolute"),
        ("moved a b c", 2, "two folders"),
        ("moved -- -a", 2, "two folders"),
        ("stdio-bridge --host hub --start", 2, "takes one of"),
        ("stdio-bridge --host a/b", 2, "not a valid machine name"),
        ("stdio-bridge --endpoint ssh:hub", 2, "only to a unix: socket"),
        ("stdio-bridge", 2, "SOT_SOCKET is no absolute path"),
        ("topology relay-endpoint", 1, "names no hub"),
        ("topology plan --self hub", 1, "names no hub"),
    ],
)
def test_sotd_explains_bad_input_and_does_nothing(monkeypatch, capfd, command, code, message):
    monkeypatch.setattr("sot_tui.engine.daemon.foreground.main", must_not_run)
    monkeypatch.setattr(restart, "stop_daemon", must_not_run)
    monkeypatch.setattr(restart, "start_daemon_if_absent", must_not_run)
    monkeypatch.setattr(moving, "rewrite_paths_after_folder_move", must_not_run)
    monkeypatch.setattr(bridge, "bridge_to_daemon_socket", must_not_run)
    monkeypatch.setenv("SOT_SOCKET", "sot.sock")
    write(paths.hosts_file_path(os.environ), "")
    assert sotd.main(command.split()) == code
    output = capfd.readouterr()
    assert message in output.err
    assert not output.out


@pytest.mark.parametrize(
    ("verb", "row", "is_outdated", "is_replaced"),
    [
        ("poll", "", True, True),
        ("poll", "", False, False),
        ("poll", "api", True, False),
        ("hook", "", True, False),
        ("status", "", True, False),
        ("doctor", "", True, False),
    ],
)
def test_daemon_is_not_replaced_if_it_is_current_or_a_hook_or_agent_calls(
    monkeypatch, verb, row, is_outdated, is_replaced
):
    write(paths.daemon_lock_path(os.environ), "5\n/comm\ndaemon\n0.0.0\n")
    monkeypatch.setenv("SOT_WORKSPACE_ID", row)
    monkeypatch.setattr(dispatch.SUBCOMMANDS[verb].load(), "main", lambda _: 0)
    monkeypatch.setattr(daemon_lock, "is_daemon_lock_held_by_process", lambda *_: is_outdated)
    monkeypatch.setattr(restart, "upgrade_daemon", upgrade := mock.Mock(return_value=None))
    assert dispatch.main([verb]) == 0
    assert upgrade.called == is_replaced


def test_command_run_by_a_shared_server_does_not_act_as_the_servers_terminal(monkeypatch):
    seen = {}
    server = ["codex", "app-server", catalog.BUILT_IN["codex"].server_arguments.shared]
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([5]))
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: server)
    monkeypatch.setattr(dispatch.SUBCOMMANDS["poll"].load(), "main", lambda _: seen.update(os.environ) or 0)
    with mock.patch.dict(os.environ, CODEX_THREAD_ID="thread", SOT_WORKSPACE_ID="api"):
        assert dispatch.main(["poll"]) == 0
    assert "SOT_WORKSPACE_ID" not in set(seen)


def test_no_later_file_can_take_the_number_of_a_closed_stdin():
    saved = os.dup(0)
    try:
        os.close(0)
        assert dispatch.main(["--version"]) == 0
        assert os.path.samestat(os.fstat(0), os.stat(os.devnull))
    finally:
        os.dup2(saved, 0)
        os.close(saved)


def test_dashboard_does_not_open_if_a_pinned_library_has_another_version(monkeypatch, capfd):
    monkeypatch.setenv("TEXTUAL_DRIVER", "any")
    monkeypatch.setattr("sot_tui.cli.dashboard.describe_library_conflict", lambda **_: "it needs textual==1")
    monkeypatch.setattr("sot_tui.screens.launch.main", must_not_run)
    with mock.patch.object(signal, "signal"), mock.patch.object(gc, "disable"):
        assert dispatch.main([]) == 1
    assert "it needs textual==1" in capfd.readouterr().err


def test_hosts_file_that_lists_a_machine_in_two_spellings_is_refused():
    write(paths.hosts_file_path(os.environ), HOSTS + "[host.HUB]\ndaemon = true\n")
    assert "listed twice" in topology.read_topology(os.environ).reason


def test_keys_setting_that_is_not_a_table_is_reported_and_the_rest_applies():
    write(paths.settings_file(os.environ), 'keys = "vim"\nbell = true\n')
    settings = config.load_config(os.environ)
    assert (settings.key_bindings, settings.get_bool("bell")) == (None, True)
    assert "'keys' is not a table" in settings.warnings[0]


def test_error_that_quotes_bad_input_is_short_and_has_no_control_characters():
    with pytest.raises(options.CommandLineError) as error:
        options.parse_args(["--a\x1b[2J"], "Usage: x [--all]")
    assert "\x1b" not in error.value.message
    with pytest.raises(ValueError, match="declare") as error:
        toml_file.parse_toml(f"[{'x' * 5000}]\n" * 2)
    assert len(str(error.value)) < 500


def test_sotd_help_does_not_run_the_command(monkeypatch, capfd):
    monkeypatch.setattr(restart, "stop_daemon", must_not_run)
    assert sotd.main(["stop", "--help"]) == 0
    assert "Usage: sotd stop" in capfd.readouterr().out


def test_plan_reports_a_missing_hosts_file(capfd):
    assert sotd.main(["topology", "plan", "--self", "hub"]) == 1
    assert "no hosts.toml" in capfd.readouterr().err


def test_command_is_refused_on_windows(monkeypatch, capfd):
    monkeypatch.setattr(dispatch, "os", SimpleNamespace(**{**vars(os), "name": "nt"}))
    assert dispatch.main(["--version"]) == 1
    assert "Windows is not supported" in capfd.readouterr().err


def test_traceback_is_saved_if_the_dashboard_crashes_at_startup(monkeypatch, private_folder):
    monkeypatch.setenv("TEXTUAL_DRIVER", "any")
    monkeypatch.setattr("sot_tui.cli.dashboard.describe_library_conflict", lambda **_: "")
    monkeypatch.setattr("sot_tui.screens.launch.main", mock.Mock(side_effect=KeyError("bug")))
    with mock.patch.object(signal, "signal"), mock.patch.object(gc, "disable"):
        assert dispatch.main([]) == 1
    assert any("KeyError" in path.read_text() for path in private_folder.rglob("*") if path.is_file())
