"""The flags, settings, actions and worker modules of b35f239 and later releases still exist. No daemon is needed."""

import json
import subprocess
from collections import defaultdict
from pathlib import Path

import sot_tui
from sot_tui import cli
from sot_tui.base.options import parse_options_from_usage
from sot_tui.keys import keymap, settings, table
from tests.compat.surface import find_lost_facts_since, observe_settings


def test_help_of_each_command_still_lists_its_flags(machine):
    """The parser reads its options from the help, so this is what each command accepts."""
    helps = {verb: machine.run(verb, "--help") for verb in cli.VERBS}
    helps["sot-tui"] = machine.run("--help")
    helps["sotd"] = subprocess.check_output(["sotd", "--help"], text=True)
    observed = {
        command: {"--help", *(flag + " VALUE" * valued for flag, valued in parse_options_from_usage(text).items())}
        for command, text in helps.items()
    }
    assert find_lost_facts_since("b35f239", "flags", observed) == []


def test_actions_keep_their_names_and_default_keys():
    observed = defaultdict(set)
    for action in table.TABLE:
        facts = [f"{action.name} = {key}" for key in keymap.get_default_keys(action)]
        observed[settings.get_section_name_for_key_context(action.where)].update([action.name, *facts])
    assert find_lost_facts_since("b35f239", "actions", observed) == []


def test_each_listed_setting_has_its_default_or_its_written_value(machine, monkeypatch):
    for name in ("EDITOR", "VISUAL"):
        monkeypatch.delenv(name, raising=False)
    for part, text in {"defaults": "", "settings": "max_working = 9\ncheck_secs = 60\nauto_continue = true\n"}.items():
        machine.write("../config/sot/tui.toml", text)
        assert find_lost_facts_since("b0aee30", part, observe_settings(json.loads(machine.run("info", "--json")))) == []


def test_modules_that_a_released_process_starts_are_still_runnable_after_an_upgrade():
    """b0aee30 has every `python -m` path of the earlier releases. The self-test never outlives an upgrade."""
    package = Path(sot_tui.__path__[0])
    programs = {
        ".".join(path.relative_to(package.parent).with_suffix("").parts)
        for path in package.rglob("*.py")
        if "self_test" not in path.parts and b'__name__ == "__main__"' in path.read_bytes()
    }
    assert find_lost_facts_since("b0aee30", "modules", {"python -m": programs}) == []
