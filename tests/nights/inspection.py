"""Reads what the checker judges: the product's views, and the real state of the processes, the files and git."""

import json
import os
import re
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from types import SimpleNamespace

from tests.nights.agent import list_files
from tests.planned.night import git

WORKTREE = "shop-wt-"


def find_task_name(folder):
    return folder.partition(WORKTREE)[2].split("/")[0].removesuffix(" (deleted)")


def read_view(fleet):
    """Reduce `list --json` to what the promises are about. Releases before the phases give None for those."""
    lines = [
        _read_line(entry)
        for entry in (*fleet["agents"], *fleet["planned"], *fleet["sessions"])
        if WORKTREE in (entry["work_folder"] or "")
    ]
    needs = sorted(need["kind"] for need in fleet["needs_you"])
    return {
        "lines": sorted(lines, key=lambda line: line["name"]),
        "needs": needs,
        "count": fleet["counts"]["needs_you"],
    }


def _read_line(entry):
    check = entry.get("check") or {}
    queue = entry.get("queue", {})
    return {
        "name": find_task_name(entry["work_folder"]),
        "listed_as": entry["listed_as"],
        "folder": entry["work_folder"],
        "id": entry.get("task_id"),
        "row": entry.get("row"),
        "key": f"row:{entry.get('row')}",
        "address": entry.get("handle"),
        "phase": entry.get("phase"),
        "reason": entry.get("phase_reason"),
        "state": entry.get("state", "planned"),
        "summary": entry["summary"],
        "need": entry["needs_you"],
        "check": "retry" if check.get("will_retry") else check.get("state"),
        "queued": queue.get("count", 0),
        "conditional": len(entry.get("waiting_prompts", ())),
        "paused": queue.get("paused"),
        "unread": entry.get("mail", {}).get("unread"),
    }


def is_moving(line):
    is_starting = line["state"] == "planned" and "held" not in line["summary"]
    is_busy = line["state"] in {"working", "no signal"} or line["check"] == "checking" or line["queued"]
    return is_starting or is_busy or line["phase"] in {"working", "checking", "landing"}


def list_processes(home):
    """Return the processes with this home folder. `task` goes by the folder, and `row` marks a terminal."""
    processes = []
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if f"HOME={home}".encode() in (folder / "environ").read_bytes().split(b"\0"):
                command = (folder / "cmdline").read_text(errors="replace").replace("\0", " ").strip()
                task = find_task_name(os.readlink(folder / "cwd"))
                terminal = re.search(r"/sot-capsule .*?/workspaces/(\S+)", command)
                row = terminal[1] if terminal else ""
                processes.append(SimpleNamespace(pid=int(folder.name), command=command, task=task, row=row))
    return processes


class Inspection:
    """One look at a night that may be at rest. What is costly is read only when a promise asks for it."""

    def __init__(self, night, fleet):
        self._night = night
        self.has_engine = "agents" in fleet
        self.view = read_view(fleet) if self.has_engine else {"lines": [], "needs": [], "count": 0}
        self.lines = {line["name"]: SimpleNamespace(**line) for line in self.view["lines"]}

    @cached_property
    def processes(self):
        return self._night.list_processes()

    @cached_property
    def files(self):
        """The names of the files in each task's worktree."""
        files = {}
        for folder in self._night.folder.glob(f"worktrees/{WORKTREE}*"):
            with suppress(FileNotFoundError):
                files[find_task_name(folder.name)] = list_files(folder)
        return files

    @cached_property
    def main_subjects(self):
        return git(self._night.project, "log", "--no-merges", "--format=%s", "main").splitlines()

    @cached_property
    def reachable_commits(self):
        return git(self._night.project, "rev-list", "--all", "--ignore-missing").split()

    @cached_property
    def origin_refs(self):
        return git(self._night.folder / "origin.git", "for-each-ref", "--format=%(objectname)").split()

    @cached_property
    def inboxes(self):
        return "".join(path.read_text() for path in self._night.folder.glob("comm/inbox/*.jsonl"))

    @cached_property
    def drafts(self):
        return json.dumps(self._night.do("load_drafts"))

    @cached_property
    def logs(self):
        paths = (self._night.folder / "service.log", *self._night.folder.glob("state/sot/*.log"))
        return "".join(path.read_text(errors="replace") for path in paths if path.exists())

    @cached_property
    def listed_view(self):
        """The view of `sot-tui list --json`."""
        output = self._night.run("list", "--json").stdout
        return read_view(json.loads(output)) if output else None

    @cached_property
    def screen(self):
        return self._night.dashboard.text() if self._night.dashboard else ""

    @cached_property
    def need_count(self):
        return len(self._night.machine.ask("tui.needs").get("needs", ()))
