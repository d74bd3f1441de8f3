"""The examples in the docs and in a new settings file are accepted by the product."""

import re
import shlex
import textwrap

import pytest

from sot_tui.agents.custom_agents import load_agent_definitions
from sot_tui.base import options
from sot_tui.base.config import load_config
from sot_tui.base.disk import Disk
from sot_tui.cli import dispatch
from sot_tui.client.topology import MachineTopology, read_topology
from sot_tui.keys.settings import load_keymap
from sot_tui.screens.live_settings import _create_settings_file_if_missing
from tests.system.test_docs import PAGES


def find_examples(pattern):
    examples = [
        pytest.param(textwrap.dedent(text), id=f"{page.parent.name}/{page.name}-{number}")
        for page in PAGES
        for number, text in enumerate(re.findall(pattern, page.read_text(encoding="utf-8")))
    ]
    assert examples
    return examples


def load_example(folder, text):
    """Load `text` as the file that its first line names, or else as the settings. Return the warnings."""
    named = re.match(r"# ~/\.config/sot/(\S+)", text)
    path = folder / "sot" / (named[1] if named else "tui.toml")
    path.parent.mkdir(parents=True)
    path.write_text(text, encoding="utf-8")
    environ = {"XDG_CONFIG_HOME": str(folder)}
    if path.parent.name == "agents":
        return list(load_agent_definitions(Disk(), environ).errors.values())
    if path.name == "hosts.toml":
        hosts = read_topology(environ)
        return list(hosts.warnings) if isinstance(hosts, MachineTopology) else [hosts]
    settings = load_config(environ)
    assert settings.path == str(path)
    return [*settings.warnings, *load_keymap(settings)[1]]


@pytest.mark.parametrize("text", find_examples(r"(?s)```toml\n(.*?)```"))
def test_toml_example_loads_without_a_warning(tmp_path, text):
    assert load_example(tmp_path, text) == []


@pytest.mark.parametrize("line", find_examples(r"(?m)^    (?:\$ )?sot-tui ([a-z].*)"))
def test_command_example_uses_only_options_that_exist(line):
    verb, *args = shlex.split(re.split(r" (?:&&|\||\\$)", line)[0], comments=True)
    assert verb in dispatch.SUBCOMMANDS
    options.parse_args(args, dispatch.SUBCOMMANDS[verb].load().USAGE)


def test_new_settings_file_fits_one_screen_and_its_examples_load(tmp_path):
    path = tmp_path / "new.toml"
    _create_settings_file_if_missing(str(path))
    lines = path.read_text().splitlines()
    assert len(lines) <= 22
    assert max(map(len, lines)) <= 80
    uncommented, count = re.subn(r"(?m)^# (?=\w+ = |\[keys)", "", path.read_text())
    assert count
    assert load_example(tmp_path, uncommented) == []
