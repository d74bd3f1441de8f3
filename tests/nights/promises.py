"""The five promises of a night. The checker imports nothing of the product, and trusts only the history.

A function marked `always` sees each event, with the truth as it was just before. One marked `at_rest` sees an
inspection, and must hold in the end: the night waits for it as long as anything moves. Each yields what is wrong.
"""

from collections import Counter

from tests.nights.truth import Truth, is_broken

_ALWAYS = []
_AT_REST = []
_UNDER_WAY = {"working", "checking", "landing"}


class Checker:
    def __init__(self, scenario):
        self.truth = Truth(scenario)
        self.broken = []
        self._judged = 0

    def follow(self, events):
        for event in events[self._judged :]:
            self.broken += self._judge([rule for rule in _ALWAYS if event.what in rule.kinds], event)
            self.truth.apply(event)
        self._judged = len(events)

    def judge_rest(self, seen):
        """Yield what is not as it should be at rest, apart from what is already known to be broken."""
        return self._judge(_AT_REST if seen.has_engine else [engine_runs], seen)

    def _judge(self, rules, subject):
        for rule in rules:
            for sentence in rule(self.truth, subject):
                problem = f"promise {rule.promise}, {rule.__name__.replace('_', ' ')}: {sentence}"
                if problem not in self.broken:
                    yield problem


def always(promise, *kinds):
    def enter(rule):
        rule.promise = promise
        rule.kinds = kinds
        _ALWAYS.append(rule)
        return rule

    return enter


def at_rest(promise):
    def enter(rule):
        rule.promise = promise
        _AT_REST.append(rule)
        return rule

    return enter


def _list_started(truth, seen):
    """Yield each listed task that has an agent, with its line."""
    for name, line in seen.lines.items():
        if line.state != "planned":
            yield truth.tasks[name], line


# 5. Once the faults stop, the night comes to rest, and leaves nothing that no task owns. These come first, since they
# are cheap, and an inspection of a night that still moves ends at the first complaint.


@at_rest(5)
def engine_runs(_, seen):
    if not seen.has_engine:
        yield "no engine answers"


@at_rest(5)
def work_comes_to_an_end(truth, seen):
    for task, line in _list_started(truth, seen):
        is_unchecked = task.outcome == "done" and line.check in {"after_turn", "checking", "retry"}
        if task.outcome == "turn":
            yield f"{task.name} is still in its turn"
        elif line.phase in _UNDER_WAY or line.state == "working" or line.check == "checking":
            yield f"{task.name} is shown as {line.phase or line.state}, but nothing happens"
        elif line.queued > line.conditional and not (line.paused or line.need or line.phase == "rejected"):
            yield f"the prompt for {task.name} is neither sent nor reported"
        elif is_unchecked and not (line.phase or line.need not in {None, "done"}):
            yield f"{task.name} has finished, but is never checked"


@at_rest(5)
def planned_task_starts(truth, seen):
    is_logged_out = any(task.outcome == "logged_out" for task in truth.tasks.values())
    for name, line in seen.lines.items():
        before = seen.lines.get(truth.tasks[name].follows)
        is_held = before and before.phase in {"planned", "needs_you", "rejected", None}
        if line.state == "planned" and not (line.need or is_held or is_logged_out):
            yield f"nothing is in the way of {name}, but it does not start"


@at_rest(5)
def finished_task_leaves_nothing_running(truth, seen):
    for process in seen.processes:
        task = truth.tasks.get(process.task)
        line = seen.lines.get(process.task)
        if task is None:
            is_stray_terminal = process.row and all(line.row != process.row for line in seen.lines.values())
            if is_stray_terminal or process.command.endswith((".worker", "/check")):
                yield f"nothing owns the process {process.command}"
        elif line is None:
            yield f"{task.name} is no longer listed, but {process.command} runs in its folder"
        elif task.outcome == "done" and line.check == "passed" and not (line.unread or line.queued):
            if process.pid in task.left_pids:
                yield f"{task.name} has finished, but the command that it left still runs"
            elif process.pid == task.pid and task.has_turn_in_this_run:
                yield f"{task.name} has finished, but its agent still runs"


@at_rest(5)
def each_worktree_has_its_task(_, seen):
    for name in seen.files.keys() - seen.lines.keys():
        yield f"the worktree of {name} is left, but no task is listed for it"


@always(5, "leaves_screen")
def dashboard_exits(_, event):
    if "ended with 0" not in event.screen:
        yield "the dashboard did not exit normally after q"


@always(5, "crashes")
def no_command_crashes(_, event):
    yield f"{' '.join(event.words)} ended with {event.error}"


@always(5, "prints")
def stored_files_stay_readable(_, event):
    """The user takes a refusal as an answer, so an undo that can never run would otherwise go unnoticed."""
    yield from (line for line in event.told if ".json" in line and ("damaged" in line or " read" in line))


@at_rest(5)
def nothing_crashes(_, seen):
    if "Traceback" in seen.logs:
        yield "a log has a traceback"


# 1. No task, prompt, commit or filed message is lost or doubled.


@always(1, "hears")
def prompt_arrives_once(truth, event):
    task = truth.tasks[event.who]
    is_unique = event.text.startswith((task.name.title(), "Go on, request"))
    if is_unique and task.heard[event.text] and not task.may_hear_again:
        yield f"{task.name} got {event.text[:30]!r} twice"


@always(1, "starts")
def task_has_one_agent(truth, event):
    # An agent whose terminal was killed may take a moment to exit, so only a turn counts.
    if truth.tasks[event.who].pid and truth.tasks[event.who].outcome == "turn":
        yield f"{event.who} got a second agent while its first was in a turn"


@always(1, "shows")
def task_is_listed_once(_, event):
    for name, count in Counter(line["name"] for line in event.lines if line["state"] != "planned").items():
        if count > 1:
            yield f"{name} is listed {count} times"


@always(1, "reads")
def message_is_read_once(truth, event):
    for note in event.notes:
        if truth.read_notes[note] or event.notes.count(note) > 1:
            yield f"{event.who} got {note} twice"


@at_rest(1)
def no_task_is_lost(truth, seen):
    for task in truth.tasks.values():
        line = seen.lines.get(task.name)
        has_arrived = any(text.startswith(task.name.title()) for text in task.heard)
        if line is None and not (task.has_started and set(task.pieces) <= set(truth.main_files)):
            yield f"{task.name} is neither listed nor landed"
        elif line and task.pid and not (has_arrived or task.may_be_rejected):
            yield f"the agent of {task.name} runs, but has never got its task"


@at_rest(1)
def no_prompt_is_lost(truth, seen):
    for text, name in truth.prompts.items():
        is_queued = name in seen.lines and seen.lines[name].queued
        if not (truth.tasks[name].heard[text] or is_queued or text in seen.drafts):
            yield f"{text!r} has not reached {name}, and is neither queued nor a draft"


@at_rest(1)
def no_message_is_lost(truth, seen):
    for note, name in truth.notes.items():
        if seen.inboxes.count(f'"{note}"') != 1:
            yield f"{note} is not in its inbox exactly once"
        elif name in seen.lines and not (truth.read_notes[note] or seen.lines[name].unread):
            yield f"{name} has not read {note}, and it is not shown as unread"


@at_rest(1)
def finished_task_reads_its_mail(truth, seen):
    is_held = any(task.outcome == "logged_out" for task in truth.tasks.values())
    for task, line in _list_started(truth, seen):
        if line.unread and task.outcome == "done" and line.phase in {"to_review", "accepted"} and not is_held:
            yield f"{task.name} has finished, and is never told of its mail"


@at_rest(1)
def no_work_is_lost(truth, seen):
    for task in truth.tasks.values():
        for piece in set(task.pieces) - {*truth.main_files, *seen.files.get(task.name, ())}:
            yield f"{piece} is neither in main nor in its worktree"
    for commit in truth.commits:
        count = seen.main_subjects.count(commit.subject)
        if commit.commit not in seen.reachable_commits:
            yield f"no ref reaches the commit {commit.subject!r}"
        elif count > 1 or (commit.who == "user" and not count):
            yield f"main has the commit {commit.subject!r} {count} times"


# 2. No follower starts before its predecessor has finished, and no more tasks work than are allowed.


@always(2, "starts")
def follower_waits(truth, event):
    task = truth.tasks[event.who]
    before = truth.tasks.get(task.follows)
    if before and not (task.has_started or before.has_been_sound):
        yield f"{task.name} started, although the last turn of {before.name} ended as {before.outcome!r}"
    elif before and not task.has_started and before.pieces and before.pieces[0] not in event.files:
        yield f"{task.name} started without the work of {before.name}"


@always(2, "starts", "hears")
def places_are_not_exceeded(truth, event):
    """A task has its place from its start. The user's own prompts and answers need none."""
    unattended = [task for task in truth.tasks.values() if task.is_unattended]
    others = sorted(task.name for task in unattended if task.is_at_work and task.name != event.who)
    if truth.tasks[event.who] in unattended and len(others) >= truth.max_working:
        yield f"{event.who} works besides {', '.join(others)}, but only {truth.max_working} may work"


@always(2, "shows")
def expired_login_holds_the_list(truth, event):
    """A start that is under way when the engine learns of the failure may go on.

    A new login leaves no trace. So once the failed agent has been killed or rejected, the next task has to find out.
    """
    failed = [name for name, line in truth.lines.items() if "/login" in line["summary"] and line["state"] != "planned"]
    failed = [name for name in failed if truth.tasks[name].has_turn_in_this_run]
    if any(truth.tasks[name].outcome == "logged_out" for name in failed) and truth.is_logged_out:
        for line in event.lines:
            earlier = truth.lines.get(line["name"])
            was_waiting = earlier and earlier["state"] == "planned" and not earlier["summary"].endswith("starting")
            if was_waiting and (line["state"] != "planned" or line["summary"].endswith("starting")):
                yield f"{line['name']} was started after the login of {failed[0]} had expired"


# 3. Only checked trees land, and "accepted" means that this version was accepted.


@always(3, "moves")
def only_checked_trees_land(truth, event):
    if _is_landing(truth, event) and event.tree not in truth.passed_trees:
        yield f"main has moved to the tree {event.tree[:8]}, on which the check has never passed"


@always(3, "moves")
def landing_starts_from_origin(truth, event):
    """Otherwise the tree that is pushed in the end would not be the one that was checked."""
    has_not_diverged = event.old in truth.origin_commits
    if _is_landing(truth, event) and has_not_diverged:
        for name in (truth.files_to_land_on or set()) - set(event.files):
            yield f"a landing lacks {name}, which the colleague had pushed before it"


def _is_landing(truth, move):
    is_undo = move.commit in truth.main_commits or move.commit in truth.origin_commits
    return not (move.by_hand or is_undo)


@at_rest(3)
def nothing_is_pushed_unasked(truth, seen):
    if truth.origin_commits and seen.origin_refs != truth.origin_commits[-1:]:
        yield "origin has changed, although neither the user nor the colleague has pushed"


@always(3, "moves")
def only_finished_work_lands(truth, event):
    for task in truth.tasks.values():
        for piece in set(task.pieces) & set(event.files) - task.finished_pieces:
            yield f"{piece} has landed, although {task.name} had not finished it"


@always(3, "hears")
def mail_does_not_disturb_a_landing(truth, event):
    if truth.tasks[event.who].is_landing_from_shell and event.text.startswith("[sot-comm]"):
        yield f"mail has started a turn of {event.who} while the shell lands it"


@at_rest(3)
def accepted_means_this_version(truth, seen):
    for task, line in _list_started(truth, seen):
        files = seen.files.get(task.name)
        if line.phase == "accepted" and files not in task.may_be_accepted:
            yield f"{task.name} is shown as accepted, but the user has not accepted these files"
        elif line.phase == "to_review" and files == task.accepted_files and task.asked.command == "accept_task":
            yield f"the acceptance of {task.name} is forgotten"
        elif line.phase == "rejected" and not task.may_be_rejected:
            yield f"{task.name} is shown as rejected, but the user has not rejected it"


# 4. "Nobody needs you" is never said while something waits for the user, and the views agree with each other.


def _is_users_own_stop(task, reason):
    """Such a task is listed for review, and is not counted as a need."""
    return task.may_be_stopped_by_user and reason == "it was stopped by you"


@always(4, "shows")
def count_has_every_need(truth, event):
    lines = [line for line in event.lines if not _is_users_own_stop(truth.tasks[line["name"]], line["reason"])]
    if event.count != len(event.needs):
        yield f"the count of needs is {event.count}, but they are {event.needs}"
    elif not event.count and any(line["phase"] == "needs_you" for line in lines):
        yield "a task's phase is needs_you, but nobody is said to need the user"


@always(4, "shows")
def unfinished_task_does_not_pass(truth, event):
    for line in event.lines:
        task = truth.tasks[line["name"]]
        is_unfinished = task.outcome in {"question", "wait"} and not task.has_been_sound
        if is_unfinished and (line["phase"], line["check"]) == ("to_review", "passed"):
            yield f"{task.name} is offered for review, although its turn ended as {task.outcome!r}"


@always(4, "shows")
def running_agent_is_not_called_ended(truth, event):
    for line in event.lines:
        if truth.tasks[line["name"]].pid and line["reason"] == "it was interrupted: it is not running":
            yield f"{line['name']} is said to need the user because it is not running, but it runs"


@at_rest(4)
def waiting_task_needs_the_user(truth, seen):
    needed = {truth.tasks[name].outcome for name, line in seen.lines.items() if line.need}
    for task, line in _list_started(truth, seen):
        is_failing = task.outcome == "done" and is_broken(seen.files.get(task.name, ()))
        is_decided = line.phase in {"accepted", "rejected", "landed"} or _is_users_own_stop(task, line.reason)
        is_shared = task.outcome in {"logged_out", "limit"} and task.outcome in needed  # one cause is one need
        if (task.outcome != "done" or is_failing) and not (is_decided or is_shared):
            what = "has failed its check" if is_failing else f"has stopped as {task.outcome or 'not begun'!r}"
            if not line.need or line.phase not in {"needs_you", None}:
                yield f"{task.name} {what}, but is not said to need the user"


@at_rest(4)
def finished_task_is_not_said_to_ask(truth, seen):
    for task, line in _list_started(truth, seen):
        if task.outcome == "done" and str(line.reason).startswith("it asks a question"):
            yield f"{task.name} has finished, but is held because {line.reason}"


@at_rest(4)
def failure_after_a_rename_names_the_sibling(truth, seen):
    for task, line in _list_started(truth, seen):
        files = seen.files.get(task.name, ())
        lacks_name = f"{task.name}.uses" in files and f"{task.renamer}.renamed" not in {*files, *truth.ever_landed}
        is_undecided = task.renamer in seen.lines and truth.tasks[task.renamer].asked is None
        has_failed = str(line.reason).startswith("it failed its check")
        if lacks_name and is_undecided and has_failed and f"shop/{task.renamer}" not in line.reason:
            yield f"{task.name} fails without the work of {task.renamer}, which is not named"


@at_rest(4)
def acceptance_hides_no_later_question(truth, seen):
    for task, line in _list_started(truth, seen):
        if task.has_doubted_since_decision and task.outcome == "question" and line.phase == "accepted":
            yield f"{task.name} has asked a question since it was accepted, and is still shown as accepted"


@always(4, "shows")
def landing_from_the_shell_is_shown(truth, event):
    for line in event.lines:
        if truth.tasks[line["name"]].is_landing_from_shell and line["phase"] != "landing":
            yield f"the shell lands {line['name']}, but it is shown as {line['phase']}"


@always(4, "is_compared")
def command_line_agrees_during_work(_, event):
    """A line that the engine shows all the time while the command runs must be the command's too."""
    before, listed, *later = event.views
    yield from _compare_lines([line for line in before if all(line in view for view in later)], listed)


@at_rest(4)
def message_to_the_user_is_shown(truth, seen):
    if "user" in truth.notes.values() and "mail" not in seen.view["needs"]:
        yield "an agent has written to the user, who is not told"


@at_rest(4)
def views_agree(_, seen):
    view = seen.view
    if view["count"] and not seen.need_count:
        yield f"the list has the needs {view['needs']}, but `needs` has none"
    if "Nobody needs you" in seen.screen and set(view["needs"]) - {"mail", "done"}:
        yield "the dashboard says that nobody needs the user, but the list has needs"
    if seen.listed_view is None:
        yield "`list --json` fails"
        return
    yield from _compare_lines(view["lines"], seen.listed_view["lines"])


def _compare_lines(shown_lines, listed_lines):
    listed = {line["name"]: line for line in listed_lines}
    for line in shown_lines:
        for key in ("phase", "need", "check"):
            other = listed.get(line["name"], {}).get(key, "missing")
            if other != line[key]:
                yield f"the {key} of {line['name']} is {line[key]} for the engine, but {other} in `list --json`"
