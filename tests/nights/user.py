"""What the user does. Each action chooses among the lines that the engine shows, and records what it was told."""

import base64
import os
import subprocess
import time
from types import SimpleNamespace

from tests.nights import faults
from tests.nights.agent import ANSWER, DOUBTS, list_files
from tests.nights.scenario import EventTable
from tests.planned.night import git
from tests.support.held_landing import hold_landing
from tests.support.polling import until

ACTIONS = EventTable()
MORNING_ROUNDS = 4
REFLOG_ACTION = "by hand"


def plan_tasks(night):
    assert night.do("save_project_settings", folder=str(night.project), answer={"check": "sh ~/check"})["good"]
    scenario = night.scenario
    depths = {"": -1}
    items = []
    for task in scenario.tasks:
        depths[task.name] = depths[task.follows] + 1
        if task.habit != "hangs":
            items.append(f"{'  ' * depths[task.name]}- {task.name.title()}\n")
    if items:
        shape = ("--run", "side-by-side", "--nested", "followers")
        options = ("--tries", str(scenario.tries), "--time-limit", "none")
        night.machine.run("spawn", "--tasks", "-", *shape, *options, stdin_text="".join(items))
    for task in scenario.tasks:
        if task.habit == "hangs":
            night.machine.run("spawn", "--task", task.name.title(), "--when", "in turn", "--time-limit", "4s")
    night.history.add("user", "plans")


def spend_morning(night):
    """Read everything, see to every need, and then decide and land, with a look at the promises after each step."""
    for line in _list_started(night):
        _read(night, line)
    night.settle()
    _land_renamed_pair(night)
    for _ in range(MORNING_ROUNDS):
        if not _see_to_needs(night):
            break
        night.settle()
    for line in _list_started(night, "to_review"):
        if night.rng.random() < 0.8:
            _accept(night, line)
    if night.rng.random() < 0.5:
        night.rng.choice((faults.set_clock_back, faults.set_clock_back, faults.set_clock_forward))(night)
    if night.rng.random() < 0.6:
        night.rng.choice((prompt, ask_for_doubts))(night)
    night.settle()
    if night.scenario.has_colleague:
        if night.rng.random() < 0.5:
            pull_and_push(night)
        let_colleague_push(night)
    if night.rng.random() < 0.5:
        land_slowly(night)
        night.settle()
    for action in (night.rng.choice((land_accepted, land_passed)), night.rng.choice((undo, undo, land_passed))):
        action(night)
        night.compare_views()
        night.settle()


def _land_renamed_pair(night):
    """Land a finished task together with the one whose new name it uses."""
    tasks = night.checker.truth.tasks
    listed = {line.name for line in _list_started(night, "to_review", "accepted", "needs_you")}
    for name in sorted(listed):
        pair = (tasks[name].renamer, name)
        if all(one in listed and tasks[one].outcome == "done" and not tasks[one].follows for one in pair):
            night.history.add("user", "lands")
            _run_and_record(night, "merge", *(f"@shop/{one}" for one in pair), "--commit", "--yes")
            night.settle()
            return


def _list_started(night, *phases):
    lines = (SimpleNamespace(**line) for line in night.lines if line["state"] != "planned")
    return [line for line in lines if not phases or line.phase in phases]


def _choose(night, *phases):
    """Return a list with one started task in these phases, or an empty one."""
    lines = _list_started(night, *phases)
    return [night.rng.choice(lines)] if lines else []


def _see_to_needs(night):
    """Return whether there were any."""
    lines = [SimpleNamespace(**line) for line in night.lines]
    lines = [line for line in lines if line.need not in {None, "done"} or line.phase == "needs_you"]
    if (night.folder / "logged-out").exists():
        night.history.add("user", "logs_in")
        (night.folder / "logged-out").unlink()
    for line in lines:
        _see_to_need(night, line)
    return bool(lines)


def _see_to_need(night, line):
    needs = [need for need in night.machine.ask("tui.needs").get("needs", ()) if need["row"] == line.row]
    dialog = next((need for need in needs if need["kind"] == "permission"), None)
    question = next((need for need in needs if need["door"] == "mail"), None)
    if line.state == "planned":
        outcome = night.do("change_task", id=line.id or "", when={})
        night.history.add("user", "starts_now", task=line.name, told=outcome.get("sentence"))
    elif dialog:
        was_taken = False
        if dialog["answers"]:
            was_taken = night.do("answer_need", id=dialog["id"], numbers=[1]).get("good")
        if not was_taken:
            night.machine.ask("pty.input", workspace_id=dialog["row"], data_b64=base64.b64encode(b"1").decode())
        night.history.add("user", "allows", task=line.name)
    elif question:
        night.history.add("user", "answers", task=line.name)
        night.do("answer_need", id=question["id"], text=ANSWER)
    elif line.state in {"interrupted", "limited", "ended"}:
        night.history.add("user", "continues", task=line.name)
        if not night.do("continue_limited", only=line.key).get("good"):
            night.do("resume_row", row=line.row)
            _prompt(night, line)
    elif line.paused:
        night.history.add("user", "resumes_queue", task=line.name, told=line.reason)
        night.do("pause_queue", to=line.key, paused=False)
    else:
        _prompt(night, line)


@ACTIONS.add(weight=3)
def answer(night):
    for line in _choose(night):
        if line.need not in {None, "done"} or line.phase == "needs_you":
            _see_to_need(night, line)


@ACTIONS.add(weight=3)
def prompt(night):
    for line in _choose(night):
        _prompt(night, line)


@ACTIONS.add(weight=1)
def ask_for_doubts(night):
    night.look()  # an acceptance may be newer than the last look
    for line in _choose(night, "accepted"):
        _prompt(night, line, f" {DOUBTS}")


def _prompt(night, line, ending=""):
    text = f"Go on, request {len(night.history.read())}.{ending}"
    night.history.add("user", "prompts", task=line.name, text=text)
    outcome = night.do("send_prompt", to=line.key, text=text)
    if outcome.get("good"):
        night.history.add("engine", "takes_prompt", task=line.name, text=text)
    else:
        night.history.add("engine", "refuses", told=outcome.get("sentence"))


@ACTIONS.add(weight=2)
def send_message(night):
    for line in _choose(night):
        _send_message(night, line)


def _send_message(night, line):
    note = f"note-{len(night.history.read())}-by-hand"
    if line.address and night.machine.ask("comm.file", to=line.address, text=note, **{"from": "other-box"}).get("ok"):
        night.history.add("user", "files", note=note, to=line.name)


@ACTIONS.add(weight=2)
def read(night):
    for line in _choose(night):
        _read(night, line)


def _read(night, line):
    night.history.add("user", "looks_at", task=line.name)
    night.do("clear_done", handle=line.address or line.key)


@ACTIONS.add(weight=3)
def accept(night):
    for line in _choose(night, "to_review") or _choose(night, "needs_you"):
        _accept(night, line)


def _accept(night, line):
    try:
        files = list_files(line.folder)
        version = night.do("read_diff", folder=line.folder).get("status", {}).get("work")
        is_steady = list_files(line.folder) == files
    except FileNotFoundError:  # it has just landed
        return
    if version and is_steady:
        _decide(night, line, "accept_task", files, version=version)


def _decide(night, line, command, files=(), **fields):
    # The intention is recorded first, because the engine may act on it before it replies.
    night.history.add("user", "decides", task=line.name, command=command, files=files)
    outcome = night.do(command, agent=line.key, **fields)
    what = "takes_decision" if outcome.get("good") else "refuses"
    night.history.add("engine", what, task=line.name, told=outcome.get("sentence"))


@ACTIONS.add(weight=1)
def reject(night):
    for line in _choose(night, "to_review", "needs_you", "working"):
        _decide(night, line, "reject_task")


@ACTIONS.add(weight=1)
def reopen(night):
    for line in _choose(night, "accepted", "rejected"):
        _decide(night, line, "reopen_task")


@ACTIONS.add(weight=2)
def land_passed(night):
    method = night.rng.choice(("--merge", "--squash", "--rebase"))
    night.history.add("user", "lands")
    _run_and_record(night, "merge", "--passed", method, "--ask-agent", "--yes")


@ACTIONS.add(weight=2)
def land_slowly(night):
    """Land one task from the shell. Meanwhile it gets mail, and the engine or the command may be killed."""
    lines = _list_started(night, "to_review", "accepted")
    lines = [line for line in lines if line.check == "passed" and not line.unread]
    followers = {task.name for task in night.scenario.tasks if task.follows}
    lines = [line for line in lines if line.name not in followers]
    if not lines:
        return
    line = night.rng.choice(lines)
    night.history.add("user", "lands")
    with hold_landing(night.machine, night.project, f"@{line.address}", "--commit") as command:
        if command is None:
            return
        night.history.add("command", "begins_landing", task=line.name)
        _send_message(night, line)
        if night.rng.random() < 0.3:
            faults.kill_engine(night)
        night.let_time_pass()
        night.compare_views()
        night.history.add("command", "may_end_landing", task=line.name)
        if night.rng.random() < 0.2:
            night.kill("the landing", lambda process: process.pid == command.pid)


@ACTIONS.add(weight=2)
def land_accepted(night):
    """Do what `M` and `y` do. The engine lands them while the night goes on."""
    keys = [line.key for line in _list_started(night, "accepted")]
    previews = night.do("plan_merges", agents=keys).get("previews", ()) if keys else ()
    choices = {"method": night.rng.choice(("merge", "squash", "rebase")), "removal_shown": True}
    requests = [
        {"shown": preview["shown"], "choices": choices | {"commit_message": preview["commit_message"]}}
        for preview in previews
        if preview["shown"] and not _is_blocked(preview)
    ]
    if requests:
        night.history.add("user", "lands", tasks=[request["shown"]["name"] for request in requests], **choices)
        outcome = night.do("queue_merges", batch=os.urandom(8).hex(), requests=requests)
        night.history.add("engine", "replies", told=outcome.get("sentence"))


def _is_blocked(preview):
    """The dialog refuses `y` for such a plan, as for a follower whose predecessor does not land."""
    blockers = [variant.get("blocker") for variant in preview.get("descriptions", ())]
    return bool(blockers) and all(blockers)


@ACTIONS.add(weight=1)
def undo(night):
    _run_and_record(night, "merge", "--undo", "--yes")


def _run_and_record(night, *words):
    night.history.add("user", "runs", words=words)
    result = night.run(*words)
    night.history.add("command", "prints", told=(result.stderr or result.stdout).strip().splitlines()[-2:])


@ACTIONS.add(weight=2)
def commit_to_main(night):
    _commit_by_hand(night, "user", night.project)


@ACTIONS.add(weight=1)
def let_colleague_push(night):
    clone = night.folder / "colleague"
    _run_git_script(clone, "git pull -q --ff-only")
    commit = _commit_by_hand(night, "colleague", clone)
    git(clone, "push", "-q")
    night.history.add("colleague", "pushes", commit=commit, files=list_files(clone))


@ACTIONS.add(weight=1)
def pull_and_push(night):
    if night.scenario.has_colleague:
        _run_git_script(night.project, "git pull -q --no-rebase --no-edit && git push -q")
        night.history.add("user", "pushes", commit=git(night.folder / "origin.git", "rev-parse", "main").strip())


def _commit_by_hand(night, who, folder):
    name = f"by-{who}-{len(night.history.read())}.txt"
    (folder / name).write_text(f"{name}\n")
    script = f"git add {name} && git commit -qm 'Write {name}' {name} && git log -1 --format=%H -- {name}"
    commit = _run_git_script(folder, script)
    if commit:
        night.history.add(who, "commits", commit=commit, subject=f"Write {name}")
    return commit


def _run_git_script(folder, script):
    """Return its output. It may fail, as when a landing holds git's lock."""
    environ = os.environ | {"GIT_REFLOG_ACTION": REFLOG_ACTION}
    result = subprocess.run(script, shell=True, cwd=folder, env=environ, capture_output=True, text=True, check=False)
    return result.stdout.strip()


@ACTIONS.add(weight=1)
def open_dashboard(night):
    if not night.dashboard:
        night.history.add("user", "opens_dashboard")
        night.dashboard = night.machine.start_in_tmux("sot-tui; echo ended with $?")
        until(lambda: "? help" in night.dashboard.text(), night.dashboard.text)


@ACTIONS.add(weight=1)
def close_dashboard(night):
    """Nobody starts an engine after this: while there are tasks, the dashboard has to hand over."""
    dashboard = night.dashboard
    if not dashboard:
        return
    night.history.add("user", "quits_dashboard")
    dashboard.type("q")
    deadline = time.monotonic() + night.patience_secs
    while "ended with" not in dashboard.text() and time.monotonic() < deadline:
        night.let_time_pass(0.2)
    night.history.add("dashboard", "leaves_screen", screen=dashboard.text().strip())
    dashboard.tmux("kill-server")
    night.dashboard = None
    if not (night.lines or night.service or night.machine.ask("ping")):
        night.start_service()
