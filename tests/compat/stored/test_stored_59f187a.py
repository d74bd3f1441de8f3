"""What 59f187a stored is all there, and the hooks that it installed still work."""

import json
import os
import tomllib

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.git.reviews.store import ReviewStore
from tests.answers.scripted_claude import answer_socket_path
from tests.compat.release import document, run
from tests.compat.release_59f187a import COUPONS, WORKTREE, read_agent_start
from tests.support.polling import until, until_listening

HOOK_FILES = {
    "claude": ".claude/settings.json",
    "codex": ".codex/hooks.json",
    "gemini": ".gemini/settings.json",
    "copilot": ".copilot/hooks/sot-tui.json",
}


def installed(machine, agent):
    """Return the event, the matcher and the command of each hook entry."""
    hooks = json.loads((machine.home / HOOK_FILES[agent]).read_text())["hooks"]
    groups = ((event, group) for event, groups in hooks.items() for group in groups)
    return [(event, group.get("matcher"), entry["command"]) for event, group in groups for entry in group["hooks"]]


def test_commands_read_all_the_stored_data(stored):
    written = tomllib.loads((stored.home / ".config/sot/tui.toml").read_text())
    assert {one["key"]: one["value"] for one in document("info")["settings"] if one["source"] == "file"} == written
    sessions = stored.ids["sessions"]
    for _ in ("with the stored index", "after updating it"):
        for word, handle in (("marmalade", COUPONS), ("rhubarb", "api-fixbox")):
            assert [hit["session_id"] for hit in document(f"find {word}")["hits"]] == [sessions[handle]]
        assert run("sot-tui find --index")[0] == 0
    assert "The quince login is in" in {turn["answered"] for turn in document("finished")["turns"]}
    changes = document(f"changes @{COUPONS}")
    assert (changes["branch"], changes["base"]) == ("wt/coupons", "main")
    assert [file["path"] for file in changes["files"]] == ["coupons.py", "todo.txt"]
    (tree,) = document("worktree-status", "shop")["worktrees"]
    assert (tree["shortname"], tree["made_here"]) == ("coupons", True)
    assert "test -s README.md" in run(f"sot-tui merge @{COUPONS} --dry-run", both=True)[1]


def test_stored_marks_and_comments_keep_their_state(stored):
    marks = UserPreferencesFile(get_current_comm_home(), os.environ).read()
    (row,) = stored.home.glob(f".local/state/sot/workspaces/ws-{WORKTREE}-*")
    mark = marks.get_agent_annotations(f"row:{row.name}")
    assert (mark.name, mark.note, mark.pinned) == ("Spring sale", "ask Ben about VAT", True)
    assert "light" in marks.get_saved_preference("theme")
    review = ReviewStore(os.environ, f"{stored.home}/src/worktrees/{WORKTREE}")
    comments, faults = review.load_comments()
    assert not review.is_worktree_removed()
    states = [(comment.text[:14], bool(comment.sent), comment.draft) for comment in comments]
    assert states == [
        ("Ten is a magic", True, False),
        ("Round it to ce", False, False),
        ("Half a thought", False, True),
    ]
    assert not faults


def test_daemon_resumes_the_stored_agents_and_keeps_their_questions(stored):
    stored.start()
    ids = stored.ids
    assert f"--resume {ids['sessions'][COUPONS]}" in read_agent_start(stored, WORKTREE)
    assert "--permission-mode default" in read_agent_start(stored, WORKTREE)
    assert f"resume {ids['sessions']['api-fixbox']}" in read_agent_start(stored, "api")
    assert read_agent_start(stored, "nest").startswith("--plain --resume ")
    assert "ROBIN_MOOD=bright" in read_agent_start(stored, "nest")

    needs = until(lambda: (found := document("needs"))["needs"] and found)
    answers = {need["id"]: [answer["label"] for answer in need["answers"]] for need in needs["needs"]}
    assert (answers[ids["open"]], ids["answered"] in answers, needs["away"]) == (["yes, ship", 'say "no"'], False, True)
    assert {line["handle"] for line in document("list")["agents"] if line["set_aside"]} == {"Work-fixbox"}
    assert [run(f"sot-tui answer {ids[key]} 2", "shop")[0] for key in ("answered", "open")] == [1, 0]
    for handle, key, text in (
        ("operator-fixbox", "answered", "grotesque"),
        ("operator-fixbox", "open", 'say "no"'),
        ("Work-fixbox", "between", "eighty-eighty"),
    ):
        assert document(f"wait @{handle} --reply {ids[key]} --timeout 0", "Docs")["text"] == text
    assert "a draft about paging" in str(stored.run_engine_command("load_drafts"))


def test_installed_hook_entries_still_work(stored, claude):
    entries = installed(stored, "claude")

    def fire(event, **fields):
        given = json.dumps({"session_id": claude.id, "hook_event_name": event, "cwd": str(stored.project), **fields})
        return [claude.start("sh", "-c", command, stdin_text=given) for name, _, command in entries if name == event]

    def state_after(event, **fields):
        assert {job.result()[0] for job in fire(event, **fields)} == {0}
        return json.loads((stored.home / ".sot-comm/registry.json").read_text())["agents"]["baker"]["state"]

    stored.start()
    assert claude.start("sot-tui", "join", "--name", "baker").result()[0] == 0
    assert state_after("UserPromptSubmit", prompt="bake") == "working"
    until_listening(stored.home / ".local/state/sot/tui" / answer_socket_path(stored).name)
    claude.set_status("waiting")
    tool = {"tool_name": "Bash", "tool_input": {"command": "make cake"}}
    (hook,) = fire("PermissionRequest", **tool)
    (request,) = until(stored.answerable_requests)
    stored.run("answer", request["id"], "1")
    assert hook.decision()["behavior"] == "allow"
    claude.set_status("idle")
    assert run("sot-tui send @baker 'use less sugar'", "Docs")[0] == 0
    assert "additionalContext" in "".join(job.result()[1] for job in fire("PostToolUse", **tool))
    claude.start("sot-tui", "poll").result()
    assert state_after("Stop", last_assistant_message="The cake is baked") == "done"


@pytest.mark.parametrize("agent", HOOK_FILES)
def test_arguments_of_the_installed_hook_entries_are_still_recognized(stored, agent):
    commands = {command.partition("/sot-tui hook ")[2] for _, _, command in installed(stored, agent)} - {""}
    assert commands
    for words in commands:
        output = run(f"sot-tui hook {words}", stdin_text='{"session_id": "s", "cwd": "/", "prompt": "go"}', both=True)[
            1
        ]
        assert "sot-tui hook" not in output, words


def test_reinstalling_and_removing_hooks_leaves_only_those_of_the_user(stored):
    status = {one["agent"]: one for one in document("hooks status")["agents"]}
    assert {agent: one.get("fault") or None for agent, one in status.items()} == dict.fromkeys(HOOK_FILES)
    assert {state for one in status.values() for state in one["skills"].values()} <= {"ours", "other"}
    assert status["claude"]["usage"]
    assert [run(f"sot-tui hooks {verb}")[0] for verb in ("diff", "install", "status")] == [1, 0, 0]
    assert len(installed(stored, "claude")) == len(set(installed(stored, "claude")))
    run("sot-tui hooks uninstall")
    assert installed(stored, "claude") == [("Stop", None, "true own-hook")]
    settings = json.loads((stored.home / HOOK_FILES["claude"]).read_text())
    assert settings["statusLine"]["command"] == f"{stored.home}/own-line"
