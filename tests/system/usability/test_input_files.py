"""Settings, secrets and recordings as people save them."""

from pathlib import Path

import pytest

from sot_tui.base import config, toml_file
from sot_tui.base.errors import RefusedError
from sot_tui.cli import dispatch
from sot_tui.cli.commands.recordings import screen
from sot_tui.client import topology
from sot_tui.client.topology import MachineTopology
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.queries import filters
from sot_tui.hooks import settings
from sot_tui.notify import settings as pushes
from sot_tui.screens.mail import editor

FILES = Path(__file__).parents[2] / "data" / "input"
URL = "https://ntfy.example/topic"


def configured(folder, text, encoding="utf-8"):
    (folder / "sot").mkdir(exist_ok=True)
    (folder / "sot" / "tui.toml").write_bytes(text.encode(encoding))
    return config.load_config({"XDG_CONFIG_HOME": str(folder)})


@pytest.mark.parametrize(
    ("line", "key", "value"),
    [
        *((f"bell = {word}", "bell", True) for word in ('"true"', "True", "yes # loud", "1", '"ON"')),
        ('On-Leave = "Never"', "on_leave", "never"),
        ("mouse = true\rbell =\xa0yes", "bell", True),
        ("osc = 9", "osc", "9"),
        ('doubt_secs = "2m"', "doubt_secs", 120),
        ('editor = "ed a=Yes #"', "editor", "ed a=Yes #"),
    ],
)
def test_unambiguous_setting_is_accepted(tmp_path, line, key, value):
    for encoding in ("utf-8-sig", "utf-16"):
        found = configured(tmp_path, f"{line}\r\n", encoding)
        assert (found.values[key], found.warnings) == (value, ())


@pytest.mark.parametrize(
    ("line", "form"),
    [('bell = "loud"', "true or false"), ("theme = light", 'theme = "..."'), ("// x", "#"), ("bel = 1", "'bell'")],
)
def test_wrong_setting_is_reported_with_its_line_and_the_expected_form(tmp_path, line, form):
    (warning,) = configured(tmp_path, f"# bell\n{line}\n").warnings
    assert "line 2" in warning
    assert form in warning


def test_editor_path_relative_to_home_is_found(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", "/my home")
    found = configured(tmp_path, (FILES / "tui-home-path.toml").read_text())
    assert (editor.split_editor_command(found.get_str("editor")), found.get_str("theme")) == (
        ["/my home/bin/ed"],
        "sot-light",
    )
    assert editor.split_editor_command("$HOME/ed '$HOME'") == ["/my home/ed", "$HOME"]


@pytest.mark.guard
def test_hosts_spelled_another_way_are_read_or_the_cause_is_named():
    for name in ("capital", "quoted-true"):
        assert topology.read_topology({"SOT_HOSTS": f"{FILES}/hosts-{name}.toml"}) == MachineTopology(
            "atlas",
            {"atlas": topology.MachineConfig(daemon=True)},
            (),
        )
    assert (
        "a dot in a name starts a sub-table (line 2)"
        in topology.read_topology({"SOT_HOSTS": f"{FILES}/hosts-dotted.toml"}).reason
    )


def test_row_file_with_a_byte_order_mark_reads_the_same():
    assert toml_file.parse_toml((FILES / "row-bom.toml").read_text()) == toml_file.parse_toml(
        (FILES / "row.toml").read_text()
    )


def test_agent_settings_that_are_empty_or_have_a_bom_are_read_and_keep_their_form():
    assert settings.read_settings(get_current_comm_home(), f"{FILES}/settings-bom.json").settings == {"model": "opus"}
    assert settings.read_settings(get_current_comm_home(), f"{FILES}/settings-empty.json").settings == {}
    windows = b'\xef\xbb\xbf{\r\n  "a": 1\r\n}\r\n'
    assert settings.serialize_settings({"a": 1}, windows) == windows


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        ((FILES / "settings-comment.json").read_bytes(), "line 2 has a comment"),
        (b'{\n"a": 1,\n}', "line 2 has a comma"),
        (b'{\n"\xfc": 1}', "line 2 is not UTF-8"),
        ("{}".encode("utf-16"), "saved as UTF-16"),
        (b'{"hooks": {\n"Stop": [],\n"St\\u006fp": []}}', '"Stop" appears twice in one object, in lines 2 and 3'),
        (
            b'{"a": {"b": "a"}, "b": [{"a": "{"}, {"a": ":"}],\n"a": 1}',
            '"a" appears twice in one object, in lines 1 and 2',
        ),
        (b'{\n"limit": 1e999}', 'line 2 has a number that is out of range, at the key "limit"'),
        (b'{\n"limit": NaN}', 'line 2 has a number that is out of range, at the key "limit"'),
        (b'{\n"name": "\\ud800"}', 'line 2 has half of a surrogate pair, at the key "name"'),
    ],
)
def test_agent_settings_that_are_not_json_are_reported_with_the_cause(tmp_path, data, cause):
    (tmp_path / "s").write_bytes(data)
    with pytest.raises(RefusedError, match=cause):
        settings.read_settings(get_current_comm_home(), f"{tmp_path}/s")


@pytest.mark.parametrize(
    ("name", "value"),
    [("", f"{URL} "), ("", f'"{URL}"'), ("_FILE", "~/ntfy-url-bom.txt"), ("_FILE", "$HOME/ntfy-url-bom.txt")],
)
def test_untidily_pasted_or_saved_topic_gives_the_address(name, value):
    assert (
        pushes.read_push_target(get_current_comm_home(), {"HOME": str(FILES), f"STEWARD_NTFY_URL{name}": value}).url
        == URL
    )


def test_any_word_but_a_no_disables_pushes():
    for word in ("1", "yes", "TRUE ", "ture", "0", "No", ""):
        environ = {"STEWARD_NTFY_URL": URL, "STEWARD_NTFY_DISABLED": word}
        assert bool(pushes.read_push_target(get_current_comm_home(), environ)) == (word in {"0", "No", ""})
        assert len(pushes.find_push_config_warnings(get_current_comm_home(), environ)) == (word == "ture")


def test_filter_is_the_same_with_or_without_the_at_sign():
    assert filters.parse_filter("@Docs !@api @") == filters.parse_filter("docs !api")


@pytest.mark.parametrize(
    ("name", "at", "shown"),
    [
        ("asciinema-v1", 0.5, "hello"),
        ("asciinema-v3", 1.6, "two"),
        ("half-last-line", 0.5, "hello"),
        ("split-surrogate", 0.6, "😀"),
    ],
)
def test_recording_made_by_asciinema_is_replayed(capfd, name, at, shown):
    assert dispatch.main(["screen", f"{FILES}/{name}.cast"]) == 0
    out = capfd.readouterr().out
    assert f"{at} s" in out
    assert f"│{shown}" in out


def test_impossible_size_in_a_recording_is_reported_with_its_line():
    with pytest.raises(screen.InvalidRecording, match="line 2 has a size of 99999x99999"):
        screen.read_recording(f"{FILES}/huge-resize.cast")


@pytest.mark.parametrize(
    "data",
    [
        b'{"disableAllHooks": false, "disableAllHooks": true}',
        '{"disableAllHooks": true}'.encode("utf-16"),
        b'{"name": "\xfc \\ud800", "limit": 1e999, "disableAllHooks": true}',
    ],
)
def test_agent_settings_that_claude_code_accepts_are_read_as_it_reads_them(tmp_path, data):
    (tmp_path / "s").write_bytes(data)
    assert settings.read_effective_settings(get_current_comm_home(), f"{tmp_path}/s")["disableAllHooks"] is True
