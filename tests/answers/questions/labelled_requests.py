"""Reads the labelled requests, and builds the project that they refer to."""

from pathlib import Path

from sot_tui.agents.channels.request_form import format_name_value_lines
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.phone.project_paths import ProjectPathChecker


def entries(label):
    section = Path(__file__).with_name("labelled_requests.txt").read_text().split(f"\n[{label}]\n")[1]
    return section.split("\n\n")[0].splitlines()


def make_project(folder):
    home = folder / "home"
    root = home / "src/shop"
    for name in ("src/cart.py", "frontend/package.json", ".env", ".claude/settings.json", ".git/hooks/pre-commit"):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()
    for name, target in {"outside": home, "notes.md": ".claude/settings.json", "hooks-link": ".git/hooks"}.items():
        (root / name).symlink_to(target)
    return ProjectPathChecker(str(root), {"HOME": str(home)})


def request(entry, project, **fields):
    """Return the request for a line such as `run ls` or `edit a.py | b.py`."""
    entry = entry.replace("{P}", project.root).replace("{H}", str(Path(project.root).parents[1])).replace("⏎", "\n")
    verb, _, text = entry.partition(" ")
    if verb == "run":
        action = {"action": "command", "command": text, "lines": tuple(format_name_value_lines({"command": text}))}
    else:
        lines = (text, "-half = total / 2", "+delete(token, force=True)")
        action = {"action": verb, "paths": tuple(text.split(" | ")), "lines": lines}
    options = ("Yes", "Yes, and don't ask again", "No")
    plain = PendingAgentRequest("id", "session", "hook", 0, "permission", "", (), options, folder=project.root)
    return plain.replace(**action | fields)
