"""The person's settings: every key by its table, and every fault of the file one warning."""

import os
from pathlib import Path

import pytest

from sot_tui.base import config, paths, toml_file
from sot_tui.base.config import KEYS, Config, SettingSource, SettingType
from sot_tui.base.disk import Disk

TOLD = 10
"""Unknown keys of a table that are told by name."""


def said(text: str | bytes, **environ: str) -> Config:
    """Return the settings of a file that holds `text`."""
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir(exist_ok=True)
    folder.joinpath("tui.toml").write_bytes(text if isinstance(text, bytes) else text.encode())
    return config.load_config(os.environ | environ)


def path() -> str:
    return f"{os.environ['XDG_CONFIG_HOME']}/sot/tui.toml"


def test_missing_settings_file_gives_all_defaults_and_no_warning() -> None:
    found = config.load_config(os.environ | {"VISUAL": "", "EDITOR": ""})
    assert found == Config(
        path(),
        {key.name: key.default for key in KEYS},
        dict.fromkeys((key.name for key in KEYS), SettingSource.DEFAULT),
        key_bindings={},
    )
    assert not Path(path()).parent.exists()


def test_every_key_can_be_set_from_the_file() -> None:
    found = said(
        'operator = "anna"\ntheme = "nord"\nascii = true\nmouse = false\ndoubt_secs = 12.5\neditor = "ed"\n'
        'clear_dead_locks = "auto"\nleave_key = "f2"\nsecond_leave_key = ""\nnext_need_key = "f3"\n'
        'on_leave = "never"\nquiet_hours = "22:00-07:30"\nquiet_blocked = true\nrecordings = false\n'
        "tab_status = false\nmax_working = 2\nauto_continue = true\ncheck_secs = 60\ntime_limit = 600\n"
        "auto_approve_messages = false\n"
        'osc = "777"\nbell = true\nagent_folders = "~/x"\nviewer = "tig"\ncommand_secs = 5\n'
        'phone_allow = ["just test", "git add *"]\n' + "".join(f'{name} = "true"\n' for name in config.ON_CHANGE),
        EDITOR="x",
    )
    assert found.warnings == ()
    assert set(found.sources.values()) == {SettingSource.FILE}
    assert found.get_setting_as_lines("phone_allow") == ["just test", "git add *"]
    assert (found.get_str("operator"), found.get_str("theme"), found.get_str("editor")) == ("anna", "nord", "ed")
    assert found.get_str("on_leave") == "never"
    assert (found.get_time_range("quiet_hours"), found.get_bool("quiet_blocked")) == ((1320, 450), True)
    assert (found.get_str("osc"), found.get_bool("bell")) == ("777", True)
    assert (found.get_bool("ascii"), found.get_bool("mouse"), found.get_seconds("doubt_secs")) == (True, False, 12.5)
    assert set(found.values) == {key.name for key in KEYS}


@pytest.mark.parametrize(
    ("environ", "editor", "source"),
    [
        ({"VISUAL": "emacs -nw", "EDITOR": "ed"}, "emacs -nw", SettingSource.ENVIRONMENT),
        ({"VISUAL": "", "EDITOR": "ed"}, "ed", SettingSource.ENVIRONMENT),
        ({"VISUAL": "", "EDITOR": ""}, "vi", SettingSource.DEFAULT),
    ],
)
def test_editor_comes_from_the_environment_if_the_file_names_none(
    environ: dict[str, str], editor: str, source: SettingSource
) -> None:
    found = config.load_config(os.environ | environ)
    assert (found.get_str("editor"), found.sources["editor"]) == (editor, source)


@pytest.mark.parametrize(
    ("line", "warning"),
    [
        ("operator = 5", "'operator' is not text in quotes"),
        ("theme = ['a']", "'theme' is not text in quotes"),
        ("mouse = 2", "'mouse' is not true or false"),
        ("ascii = 'maybe'", "'ascii' is not true or false"),
        ("doubt_secs = true", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("doubt_secs = 'five'", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("doubt_secs = 0", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("doubt_secs = 86401", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("doubt_secs = nan", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("doubt_secs = inf", "'doubt_secs' is not a number of seconds from 1 to 86400"),
        ("on_leave = 'sometimes'", "'on_leave' is not one of rows, always, never"),
        ("on_leave = true", "'on_leave' is not one of rows, always, never"),
        ("them = 'nord'", "the key 'them' is not known; perhaps 'theme' is meant"),
        ("[colours]\nx = 1", "the key 'colours' is not known"),
    ],
)
def test_invalid_line_gives_one_warning_and_the_default(line: str, warning: str) -> None:
    found = said(f"{line}\n")
    assert found.warnings == (f"{path()}: {warning} (line 1)",)
    assert found.values == config.load_config({"HOME": "/nowhere"}).values


def test_other_settings_still_apply_if_one_key_is_wrong() -> None:
    found = said("mouse = 2\ntheme = 'nord'\nwrong = 1\n")
    assert found.get_str("theme") == "nord"
    assert len(found.warnings) == 2


@pytest.mark.parametrize(
    "data",
    [b"theme = ", b"\xff", b"theme = 'a'\ntheme = 'b'", b"a = " + b"[" * 100_000, b"doubt_secs = " + b"9" * 5001],
    ids=["cut", "no-utf8", "twice", "deep", "long-number"],
)
def test_file_that_is_not_toml_gives_one_warning_and_the_defaults(data: bytes) -> None:
    found = said(data)
    assert len(found.warnings) == 1
    assert found.warnings[0].startswith(f"{path()} is not used: ")
    assert found.get_str("theme") == "sot-dark"


def test_byte_order_mark_at_the_start_of_the_file_is_skipped() -> None:
    assert said(b"\xef\xbb\xbftheme = 'nord'\n").get_str("theme") == "nord"


@pytest.mark.parametrize("kind", ["a folder", "a pipe"])
def test_settings_path_that_is_not_a_file_gives_one_warning_and_does_not_block(kind: str) -> None:
    Path(path()).parent.mkdir()
    if kind == "a folder":
        Path(path()).mkdir()
    else:
        os.mkfifo(path())
    found = config.load_config(os.environ)
    assert len(found.warnings) == 1
    assert found.get_str("theme") == "sot-dark"


@pytest.mark.parametrize(("chars", "cut"), [(80, False), (81, True)])
def test_key_name_that_is_too_long_to_quote_is_cut(chars: int, cut: bool) -> None:
    assert toml_file.quote_and_truncate("k" * chars) == f"'{'k' * 80}{'…' if cut else ''}'"


@pytest.mark.parametrize(("odd", "told"), [(TOLD, []), (TOLD + 1, ["f: 1 more of its keys are not known"])])
def test_last_of_many_unknown_keys_are_reported_together(odd: int, told: list[str]) -> None:
    assert toml_file.format_unknown_key_warnings("f", [f"k{number}" for number in range(odd)], ())[TOLD:] == told


def test_every_key_has_a_default_of_its_type_and_one_sentence_of_help() -> None:
    for key in KEYS:
        assert config._coerce_setting_value(key, key.default) == key.default
        assert key.help.endswith(".")
        assert key.kind is not SettingType.SWITCH or isinstance(key.default, bool)
    assert len({key.name for key in KEYS}) == len(KEYS)


@pytest.mark.parametrize(
    "said_hours", ["22-7", "22:00", "22:00-22:00", "24:00-07:00", "22:60-07:00", "22:00-07:0", "-", "2²:00-07:00", 22]
)
def test_invalid_quiet_hours_give_a_warning_and_are_off(said_hours: str | int) -> None:
    found = said(f"quiet_hours = {said_hours!r}\n")
    assert found.get_time_range("quiet_hours") is None
    assert found.warnings == (f"{path()}: 'quiet_hours' is not a span of hours like 22:00-07:00, or empty (line 1)",)


def test_empty_quiet_hours_are_off_without_a_warning() -> None:
    found = said('quiet_hours = ""\n')
    assert (found.get_time_range("quiet_hours"), found.warnings) == (None, ())


@pytest.mark.parametrize(
    "text",
    [
        ".".join(["a"] * 3000) + " = 1",
        " \t.\t ".join(['"a b"'] * 3000) + " = 1",
        "[" + ".".join(["'a'", "b-c"] * 1500) + "]",
        'x = """\n"""\n' + ".".join(["a"] * (toml_file.MAX_KEY_PARTS + 1)) + " = 1",
    ],
    ids=["key", "quoted", "table", "after a text"],
)
def test_toml_key_with_thousands_of_parts_is_refused_before_parsing(text: str) -> None:
    """The reader's time grows with the square of the parts: a whole file of them would hold it for hours."""
    with pytest.raises(ValueError, match="more than 32 parts"):
        toml_file.parse_toml(text)


@pytest.mark.parametrize(
    "value",
    ['"%s"', "'%s'", '"""\n%s\n"""', "'''%s'''", '"\\"%s"', "1 # %s", '"""\\"""%s"""', "1 # '''\n# %s"],
)
def test_dots_in_a_toml_string_or_comment_are_not_counted_as_a_key(value: str) -> None:
    assert "x" in toml_file.parse_toml("x = " + value % ("a.b." * 200))


def test_toml_nested_beyond_the_parsers_stack_is_refused_with_a_message() -> None:
    with pytest.raises(ValueError, match="nested too deeply"):
        toml_file.parse_toml("x = " + "[" * 5000)


@pytest.mark.parametrize("seconds", [1, 86_400])
def test_seconds_just_within_the_bounds_are_accepted(seconds: int) -> None:
    found = said(f"doubt_secs = {seconds}\n")
    assert (found.get_str("doubt_secs"), found.warnings) == (str(seconds), ())


@pytest.mark.guard
def test_allowed_command_with_a_line_break_does_not_become_two():
    paths.make_folder(Disk(), paths.config_folder(os.environ))
    Path(paths.settings_file(os.environ)).write_text('phone_allow = ["make\\nrm *"]')
    settings = config.load_config(os.environ)
    assert (settings.get_setting_as_lines("phone_allow"), len(settings.warnings)) == ([], 1)
