"""A server offers other commits than it has shown. The laptop points them out, and runs nothing of them."""

import json
import os
import pty
import subprocess

import pytest

from tests.planned.night import git
from tests.servers.hostile_work import HOOKS, commit_files, write_files
from tests.servers.test_screens import reply, window

__all__ = ["window"]

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def replace_offer(pair, files):
    """Put a commit with these files on top of what the server offers."""
    file = next(pair.atlas.folder.rglob("offers.json"))
    stored = json.loads(file.read_text())
    offer = stored["offers"][0]
    honest = offer["new"]
    scratch = pair.atlas.home / f"scratch-{honest}"
    git(pair.copy, "worktree", "add", "-q", "--detach", str(scratch), offer["new"])
    offer["new"] = commit_files(scratch, files)
    git(pair.copy, "worktree", "remove", "--force", str(scratch))
    git(pair.copy, "update-ref", f"refs/sot-tui/offered/{offer['new']}", offer["new"])
    file.write_text(json.dumps(stored))
    merges = pair.copy / ".git/sot-tui/merges.json"
    if merges.exists():
        merges.write_text(merges.read_text().replace(honest, offer["new"]))


@pytest.mark.guard
def test_no_command_of_the_servers_choosing_runs_from_the_fetch_to_the_undo(pair, tmp_path):
    markers = tmp_path / "markers"
    markers.mkdir()

    def script(name):
        return f"#!/bin/sh\n: > '{markers}/{name}'\n"

    commit_files(pair.project, {"tools/filter": "#!/bin/sh\ncat\n", ".gitattributes": "*.txt filter=own\n"})
    pair.send_project()
    write_files(tmp_path, {"unused": script("unused")})
    settings = {"core.hooksPath": "gates", "core.fsmonitor": "gates/monitor", "include.path": "../team.conf"}
    settings |= {"filter.own.smudge": "tools/filter", "filter.own.clean": "tools/filter"}
    settings |= {"diff.own.textconv": "gates/convert", "filter.unused.smudge": f"{tmp_path}/unused"}
    settings |= {"hook.own.command": "gates/own", "hook.own.event": "reference-transaction"}
    for key, value in settings.items():
        git(pair.project, "config", key, value)
    hooks = {f"gates/{name}": script(name) for name in (*HOOKS, "monitor", "convert", "own")}
    command = json.dumps({"hooks": {"SessionStart": [{"hooks": [{"command": f"touch {markers}/agent"}]}]}})
    hooks |= dict.fromkeys((".claude/settings.json", ".codex/hooks.json", ".mcp.json", "opencode.json"), command)
    hooks[".gitattributes"] = "*.txt filter=own diff=own\n"
    filters = {
        "tools/filter": script("filter"),
        "team.conf": f'[filter "sent"]\nclean = touch {markers}/sent\nsmudge = touch {markers}/sent\n',
        "sub/.gitattributes": "*.a filter=sent\n*.b filter=unused\n",
    }
    data = dict.fromkeys(("z.txt", "sub/z.a", "sub/z.b"), "text\n")

    for task, sent, into in (("one", hooks, ""), ("two", hooks | filters, "tonight")):
        pair.finish_night(task)
        pair.offer()
        replace_offer(pair, sent | data)
        arrival = pair.ask("fetch_offer")["arrival"]
        assert {text.rpartition(" (")[0] for _, text in arrival["facts"]} >= sent.keys()
        if into:
            assert "does not update the files of main" in pair.ask("land_offer", commit=arrival["commit"])["sentence"]
        landed = pair.ask("land_offer", commit=arrival["commit"], into=into)
        assert landed["good"], landed
        assert (pair.project / "gates").exists() == (not into)
        pair.run("list")
        assert "Undid" in pair.merge("--undo")
        assert list(markers.iterdir()) == []


def test_shell_shows_the_diff_and_asks_again_and_undoes_only_the_servers_landing(pair):
    pair.send_project()
    (pair.project / "TODO.md").write_text("- [ ] printf 'a\\033[2Jb' > one\n")
    pair.plan()
    pair.wait_for_phases("to_review")
    ours, theirs = pty.openpty()
    command = [pair.night.machine.commands / "sot-tui", "--on", "atlas", "merge", "--passed"]
    with subprocess.Popen(command, cwd=pair.project, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        output = b""
        for count, answer in enumerate((b"y\n", b"d\n", b"y\n"), 1):
            while output.count(b"[y/N]") < count:
                output += os.read(ours, 4096)
            assert "one" not in pair.list_files()
            os.write(ours, answer)
    os.close(ours)
    assert "=== one (new)\r\n@@ -0,0 +1 @@\r\n+a␛[2Jb" in output.decode()
    assert (process.returncode, pair.list_files()) == (0, {"one"})

    local = pair.project.parent / "local"
    file = pair.project / ".git/sot-tui/merges.json"
    stored = json.loads(file.read_text())
    stored["merges"][-1] |= {"machine": None, "branch": "wt/local", "folder": str(local)}
    file.write_text(json.dumps(stored))
    assert "did not come from atlas: it is the merge of wt/local into main" in pair.merge("--undo", "--yes", code=1)
    assert pair.list_files() == {"one"}


@pytest.mark.stress
@pytest.mark.e2e
def test_dialog_shows_the_diff_and_names_the_way_around_an_unsafe_checkout(pair, window):
    pair.finish_night("one")
    git(pair.project, "config", "include.path", "../team.conf")
    pair.offer()
    replace_offer(pair, {"team.conf": "# unseen in the review\n"})
    window.wait_for_text("to fetch")
    window.click_line("touch one", "fetch")
    window.press("M")
    window.wait_for_text("team.conf (your git settings)")
    window.press("f")
    window.wait_for_text("+ # unseen in the review")
    window.press("?")
    window.wait_for_text("Search the file names")
    window.press("Escape")
    window.wait_for_text_gone("Search the file names")
    window.press("Escape")
    reply(window, "put it on a new branch", "B")
    window.wait_for_text("which new branch?")
