"""What the last release's user docs promise still holds. Names and keys may be added, but not changed or removed.

Each test observes one part of the interface as facts by subject, and compares them with `last_release.json`.
To break a promise on purpose, list it in `CHANGED_ON_PURPOSE` and under "Upgrading" in the changelog.

At a release, empty that list and write the record anew:

    RECORD_PROMISES=1 .venv/bin/pytest tests/compat/promises
"""

import json
import os
import re
import subprocess
from collections import defaultdict
from pathlib import Path

from msgspec import StructMeta
from msgspec.structs import fields

from sot_tui.agents import custom_agents
from sot_tui.base.json_values import encode_value
from sot_tui.base.options import read_syntax
from sot_tui.cli import dispatch
from sot_tui.engine.client import COMMANDS
from sot_tui.keys import keymap, settings, table
from tests.compat.packed_home import wait_for_phases
from tests.compat.promises import calls
from tests.compat.release import key_paths, run
from tests.compat.release_f219219 import PHASES
from tests.compat.test_old_client import HELLO, connection
from tests.support.polling import until
from tests.support.suites import ROOT

RECORD = Path(__file__).with_name("last_release.json")  # of f219219
IS_RECORDING = bool(os.environ.get("RECORD_PROMISES"))
CHANGED_ON_PURPOSE = {
    ("flags", "hooks", "--sandbox"): "it installed rules that let Codex out of its sandbox",
}
"""The reason for each lost fact, by its part, subject and text."""


def find_broken_promises(part, observed):
    """Return the recorded facts that no longer hold, and the listed changes that have not happened."""
    record = json.loads(RECORD.read_text())
    if IS_RECORDING:
        record[part] = {subject: sorted(facts) for subject, facts in observed.items()}
        RECORD.write_text(format_record(record))
    promised = {(part, subject, fact) for subject, facts in record[part].items() for fact in facts}
    lost = {(part, subject, fact) for _, subject, fact in promised if fact not in observed.get(subject, ())}
    listed = {change for change in CHANGED_ON_PURPOSE if change[0] == part}
    problems = [f"{subject} has lost {fact}" for _, subject, fact in lost - listed]
    problems += [f"{subject} is listed as having lost {fact}, but has not" for _, subject, fact in listed - lost]
    return sorted(problems)


def format_record(record):
    """Return the record as JSON with one line for each subject."""
    parts = []
    for part, subjects in sorted(record.items()):
        lines = ",\n".join(f"  {json.dumps(subject)}: {json.dumps(facts)}" for subject, facts in subjects.items())
        parts.append(f" {json.dumps(part)}: {{\n{lines}\n }}")
    return "{\n" + ",\n".join(parts) + "\n}\n"


def test_commands_keep_their_flags(machine):
    """The parser reads its options from the help, so this is what each command accepts."""
    helps = {verb: machine.run(verb, "--help") for verb in dispatch.SUBCOMMANDS}
    helps["sot-tui"] = machine.run("--help")
    helps["sotd"] = subprocess.check_output(["sotd", "--help"], text=True)
    observed = {}
    for command, text in helps.items():
        options = read_syntax(text).options
        observed[command] = {"--help", *(f"{flag} VALUE" if has_value else flag for flag, has_value in options.items())}
    assert find_broken_promises("flags", observed) == []


def test_actions_keep_their_names_and_default_keys():
    observed = defaultdict(set)
    for action in table.TABLE:
        section = settings.get_section_name_for_key_context(action.where)
        observed[section].add(action.name)
        observed[section].update(f"{action.name} = {key}" for key in keymap.get_default_keys(action))
    assert find_broken_promises("keys", observed) == []


def test_settings_variables_and_scripts_keep_their_names_and_defaults(machine, comm_home, monkeypatch):
    for name in ("EDITOR", "VISUAL"):
        monkeypatch.delenv(name, raising=False)
    machine.run("install", "--steward")
    info = json.loads(machine.run("info", "--json"))
    observed = {
        "tui.toml": {f"{setting['key']} = {json.dumps(setting['value'])}" for setting in info["settings"]},
        "an agent's file": custom_agents.KEYS,
        "variables": {variable["name"] for variable in info["variables"]},
        "scripts": {path.name for path in (comm_home / "bin").glob("[!.]*")},
    }
    assert find_broken_promises("settings and scripts", observed) == []


def test_page_of_json_output_keeps_its_keys_and_values():
    """The calls below cannot produce every key. `test_json.py` compares the output with this page."""
    sections = (ROOT / "docs/reference/json.md").read_text().split("\n## ")[1:]
    observed = {text.partition("\n")[0].strip("`"): set(re.findall(r"`([a-z_]+)`", text)) for text in sections}
    assert find_broken_promises("json.md", observed) == []


def describe_fields(kind):
    """Return the key of each field of a command or an outcome, and for an optional one also its default."""
    facts = set()
    for field in fields(kind):
        facts.add(field.encode_name)
        if not field.required:
            facts.add(f"{field.encode_name} = {json.dumps(encode_value(field.default))}")
    return facts


def test_commands_of_the_socket_keep_their_fields_and_need_no_new_ones():
    observed = {}
    for name, kind in sorted(COMMANDS.items()):
        required = [field.encode_name for field in fields(kind) if field.required]
        observed[name] = {f"requires {json.dumps(sorted(required))}", *describe_fields(kind)}
        if isinstance(kind.spec.result, StructMeta):
            observed[name].update(f"outcome.{field.encode_name}" for field in fields(kind.spec.result))
    assert find_broken_promises("tui.do", observed) == []


def observe_call(line):
    """Run a command in the project `shop`, and return its exit code and the keys of its JSON."""
    code, output = run(f"sot-tui {line}", "shop")
    printed = json.loads(output) if "--json" in line else {}
    return {f"exit {code}", *key_paths(printed)}


def observe_socket(midnight):
    seen = defaultdict(set)
    with connection(seen) as ask:
        ask("hello", **HELLO)
        for op in ("tui.fleet", "tui.needs", "tui.person", "tui.state", "version.query", "workspace.list"):
            ask(op)
        ask("tui.agent", name="shop/footer")
        ask("tui.agent", name="nobody")
        ask("tui.project", folder=str(midnight.project))
        ask("tui.do", command="set_away", fields={"unknown": 1})
        ask("tui.fate", once="never sent", age=0)
    return {op: keys for op, keys in seen.items() if not op.endswith(".changed")}  # events may not come


def test_calls_on_a_stored_night_keep_their_exit_codes_and_json_keys(midnight):
    def find_problems_in_reading():
        observed = {line: observe_call(line) for line in calls.READING}
        return find_broken_promises("reading", observed) + find_broken_promises("socket", observe_socket(midnight))

    (midnight.home / "hold").unlink()
    midnight.write("spring.md", "- [ ] Tulips\n- [ ] Roses\n")
    midnight.start()
    wait_for_phases(midnight, to_review=("stock", "cart", "labels", *PHASES["to_review"]), accepted=["coupons"])
    until(lambda: not find_problems_in_reading(), find_problems_in_reading)  # some keys appear late
    observed = {f"{step:02} {line}": observe_call(line) for step, line in enumerate(calls.WRITING)}
    assert find_broken_promises("writing", observed) == []
