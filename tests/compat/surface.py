"""Compares the public surface with a release's record in `data/COMMIT/surface.json`.

A test observes a part of the surface as sets of facts. Every recorded fact must still hold; new ones may be added.
To record a release, copy this folder into an install of it, and run the tests there with RECORD_SURFACE=COMMIT.
"""

import json
import os
import re

from tests.compat.release import DATA, key_paths, run
from tests.compat.release_59f187a import read_agent_start

RELEASES = ("b35f239", "b0aee30", "049137a", "2d6cb4a", "473d09c", "d538620", "f219219")
"""Those whose record has this form, oldest first."""
_CHANGED_ON_PURPOSE = {
    (call, fact)
    for call in (
        "wait @shop-wt-rounding-fixbox --check --timeout 0 --json",
        "01 wait @shop/stray --check --timeout 0 --json",
    )
    for fact in ("exit 0", "outcome done")
}
"""These tasks changed nothing and gave no report, so they now need the user."""
_CHANGED_ON_PURPOSE.add(("hooks", "--sandbox"))  # it installed rules that let Codex out of its sandbox
_CHANGED_ON_PURPOSE.add(("python -m", "sot_tui.hooks.task_permission"))  # without it, an earlier helper asks the user


def find_lost_facts(release, part, observed):
    record = DATA / release / "surface.json"
    recorded = json.loads(record.read_text())
    if os.environ.get("RECORD_SURFACE") == release:
        recorded[part] = {subject: sorted(facts) for subject, facts in observed.items()}
        record.write_text(json.dumps(recorded, indent=1, sort_keys=True) + "\n")
    expected = [(name, fact) for name, facts in recorded[part].items() for fact in facts]
    lost = [(name, fact) for name, fact in expected if fact not in observed.get(name, ())]
    return [item for item in lost if item not in _CHANGED_ON_PURPOSE]


def find_lost_facts_since(first, part, observed):
    """Compare with the records of a release and of all later ones, which added to the same part."""
    releases = RELEASES[RELEASES.index(first) :]
    return [(release, *fact) for release in releases for fact in find_lost_facts(release, part, observed)]


def observe_call(line):
    """Run a command in the project `shop`, and return its exit code, outcome and JSON keys."""
    code, output = run(f"sot-tui {line}", "shop")
    printed = json.loads(output) if "--json" in line else {}
    outcome = [f"outcome {printed['outcome']}"] if "outcome" in printed else []
    return {f"exit {code}", *outcome, *key_paths(printed)}


def observe_calls_in_order(lines):
    return {f"{step:02} {line}": observe_call(line) for step, line in enumerate(lines)}


def observe_settings(info):
    """Return each setting's value and source, and the names of the variables, from `info --json`."""
    observed = {setting["key"]: [f"{setting['source']} {setting['value']!r}"] for setting in info["settings"]}
    return observed | {"variables": [variable["name"] for variable in info["variables"]]}


def observe_agent_variables(machine, folder):
    return set(re.findall(r"(?m)^SOT\w+", read_agent_start(machine, folder))) - os.environ.keys()
