"""Weaken what must never fail, one condition at a time, in a copy, and see that the tests notice: each line names one.

These are chosen by hand: the guards of the wake, of the lock and its proofs, of what `filed` promises. Every guard that
there is, weakened by rule, is for `tools.mutants`. `python -m tools.mutations [WORD]` runs those whose description
holds the word. A mutation that no test notices is printed and makes the exit code 1. The tree itself is not touched.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from importlib.util import cache_from_source
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[1]
UNIT = "tests/unit/wake/test_wake_policy.py"
RECORDED = "tests/unit/wake/test_wake_recordings.py"
FAULTS = "tests/faults/test"


class Mutation(NamedTuple):
    """One weakened condition, and the test that must fail for it."""

    what: str
    file: str
    was: str
    now: str
    test: str


def _lock(what: str, was: str, now: str, test: str = "test_registry_lock.py") -> Mutation:
    return Mutation(what, "sot_tui/comm/registry_lock.py", was, now, f"tests/unit/comm/{test}")


def _door(what: str, file: str, was: str, now: str, test: str) -> Mutation:
    return Mutation(f"doors: {what}", f"sot_tui/{file}.py", was, now, f"tests/answers -k {test}")


def _proof(what: str, was: str, now: str) -> Mutation:
    return Mutation(what, "sot_tui/base/process_proof.py", was, now, "tests/unit/base/test_process_proof.py")


def _registry(what: str, was: str, now: str) -> Mutation:
    tests = f"tests/unit/comm/test_registry.py {FAULTS}_registry_faults.py"
    return Mutation(what, "sot_tui/comm/registry.py", was, now, tests)


def _inbox(what: str, was: str, now: str) -> Mutation:
    return Mutation(what, "sot_tui/comm/inbox.py", was, now, f"tests/unit/comm/test_inbox.py {FAULTS}_inbox_faults.py")


def _comm(file: str, what: str, was: str, now: str, room: str = "comm") -> Mutation:
    return Mutation(what, f"sot_tui/{room}/{file}.py", was, now, f"tests/unit/{room}/test_{file}.py")


def _claims(what: str, was: str, now: str) -> Mutation:
    return Mutation(what, "sot_tui/notify/claims.py", was, now, "tests/notify/test_claims.py")


def _prompt(what: str, was: str, now: str, test: str = "test_prompt_when") -> Mutation:
    return Mutation(what, "sot_tui/wake/prompt.py", was, now, f"{UNIT} -k {test}")


def _policy(what: str, was: str, now: str, test: str) -> Mutation:
    return Mutation(what, "sot_tui/wake/policy.py", was, now, f"{UNIT} -k {test}")


def _typist(what: str, was: str, now: str, test: str = "test_typist") -> Mutation:
    return Mutation(what, "sot_tui/wake/attempt.py", was, now, f"{UNIT} -k {test}")


MUTATIONS = (
    _lock("the lock is not read again after the settling", "        if content.record == holder:\n            notify",
          "        if True:\n            notify"),
    _lock("nothing settles", "        self.home.clock.sleep(SETTLE_S)", "        pass"),
    _lock("unlinked instead of reclaimed",
          'chain = self._create_reclaim_marker(holder, '
          '"a thread of this process left it" if is_ours else "it is dead")',
          'chain = _OwnedReclaimMarkerChain([holder], "it is dead")'),
    _lock("a holder that is not proved dead is removed", "if not judgement.is_dead:\n                return",
          "if False:\n                return"),
    _lock("a reclaimer that is not proved dead is passed", "if not judgement.is_dead:\n                who",
          "if False:\n                who"),
    _lock("the circle of markers is walked", "if content.record in visited:", "if False:"),
    _lock("the own marker stays", "if chain.records == [self.own_record]:", "if False:"),
    _lock("anybody's lock is released", "        if is_lock_still_held(home, held):\n            unlink",
          "        if True:\n            unlink"),
    _lock("what cannot be read is not held", "    except OSError:\n        return True\n    if held.identity",
          "    except OSError:\n        return False\n    if held.identity"),
    _lock("a folder in its place is a dead holder's",
          "if holder is None:\n            return build_invalid_lock_failure(content)",
          "if holder is None:\n            return _StaleLockRemoved(self.own_record)"),
    _proof("the start tick is ignored", "if current_start != record.start:", "if False:"),
    _proof("a start that was not read proves", "if UNREADABLE_FIELD in {current_start, record.start}:", "if False:"),
    _proof("a foreign pid namespace is judged", "if not _are_fields_known_and_equal(record.namespace, me.namespace):",
           "if False:"),
    _proof("another machine's boot is this one's",
          "machines_differ = UNREADABLE_FIELD not in {record.machine, me.machine} and",
           "machines_differ = False and"),
    _proof("fields that are not known are equal", "return first == second != UNREADABLE_FIELD",
          "return first == second"),
    _proof("a record may be a part of one", "re.fullmatch(_RECORD, ", "re.match(_RECORD, "),
    _registry("the registry is not flushed", "            disk.flush(descriptor)\n", "            pass\n"),
    _registry("the lock is not looked at before the rename", "if not is_lock_still_held(home, lock):", "if False:"),
    _registry("one read is enough", "RETRY_DELAYS_S = (0.0, 0.1, 0.1)", "RETRY_DELAYS_S = ()"),
    _registry("an empty read is a registry", 'return data or RegistryReadFailed(missing=False, why="it is empty")',
              "return data or b'{\"agents\":{}}'"),
    _registry("what could not be read is written over",
              "    if isinstance(registry, RegistryReadFailed):\n        return RegistryWriteFailed(NOT_WRITTEN)",
              '    if isinstance(registry, RegistryReadFailed):\n        registry = parse(b\'{"agents":{}}\')'),
    _inbox("the line is not flushed", "        disk.flush(descriptor)\n        if not", "        if not"),
    _inbox("the new file's name is not flushed", "        if not length:\n", "        if False:\n"),
    _inbox("a dead writer's part is built upon",
           'if length and disk.read_at(descriptor, 1, length - 1) != b"\\n":', "if False:"),
    _inbox("a failed append stays",
          "rollback_error = _roll_back_append(home, descriptor, length)", 'rollback_error = ""'),
    _inbox("a reader takes no lock", "        if shared_manager:\n", "        if False:\n"),
    _inbox("lines without an end count", "            parts = [more[-1]]\n",
           '            parts = [more[-1]]\n    yield b"".join(parts)\n'),
    _inbox("the cursor is the file's end", "cursor.format_cursor(batch.start + len(batch.lines), ",
           "cursor.format_cursor(batch.total + 1, "),
    _inbox("the cursor is read after the lines",
          "        cursor_data = read_cursor_file(home, handle)\n", '        cursor_data = b""\n'),
    _comm("cursor", "the hash is not looked at", "if not stored_hash or not count or compute_line_checksum(line) ==",
          "if True or compute_line_checksum(line) =="),
    _comm("cursor", "a part of a line is a line", 'total = inbox.count(b"\\n")',
          'total = inbox.count(b"\\n") + (not inbox.endswith(b"\\n"))'),
    _comm("frames", "own lines count", ' and fields.get("from") != handle', ""),
    _comm("frames", "broadcast copies count", 'fields.get("to") == handle', 'fields.get("to") in (handle, "")'),
    Mutation("bare none matches", "sot_tui/comm/mounts.py", "record.manager == own_manager != NO_MANAGER",
             "record.manager == own_manager",
             "tests/unit/comm/test_lock_manager.py"),
    Mutation("another machine's record is replaced", "sot_tui/comm/mounts.py",
             "elif record.writer and record.writer == _own_machine_id(home):", "elif True:",
             "tests/unit/comm/test_lock_manager.py"),
    _comm("routes", "a stale session gets mail", "if not registry.is_entry_recently_seen(entry, home.clock.now()):",
          "if False:", "session"),
    _claims("a completion is claimed twice", "if key in self._claims:", "if False:"),
    _claims("a claim of another is given back", " and claim.token == token", ""),
    _claims("claims never expire", "for old in _list_expired_turn_claims(self._claims, now):", "for old in ():"),
    _claims("claims without end", "if len(self._claims) >= self._capacity:", "if False:"),
    _prompt("any blank after the glyph", "startswith(GLYPH + NO_BREAK)", 'startswith((GLYPH + NO_BREAK, GLYPH + " "))'),
    _prompt("any glyph", "if not first[glyph:].startswith(GLYPH + NO_BREAK):", "if not first:"),
    _prompt("no-break spaces are blank", 'parts.append(text_without_dim_chars(cells[start:]).rstrip(" "))',
            "parts.append(text_without_dim_chars(cells[start:]).rstrip())"),
    _prompt("a short rule is a rule", "if len(line) != columns or not", "if not"),
    _prompt("a draft is free", "if content:  #", "if False:  #"),
    _prompt("only the first row counts", "for row in range(box.upper + 1, box.lower):", "for row in (box.upper + 1,):"),
    _prompt("the reverse letter is always blank", "if cells[column].reverse and after is not None and after.dim:",
            "if cells[column].reverse:"),
    _prompt("the reverse letter is never blank", "if cells[column].reverse and after is not None and after.dim:",
            "if False:"),
    _prompt("dim is a draft", 'return "".join(" " * len(cell.data) if cell.dim else cell.data for cell in cells)',
            'return "".join(cell.data for cell in cells)'),
    _prompt("the cursor may be anywhere", "if not box.glyph + 1 <= screen.cursor_x <= box.glyph + 2:", "if False:"),
    _prompt("a scrolled box is whole", "if any(_MORE.search(lines[row]) for row in (box.upper, box.lower)):",
            "if False:"),
    _prompt("no pane is too narrow", "if count_new_mail_notice_rows(screen.columns - box.glyph - 4) > MAX_ROWS:",
            "if False:"),
    _prompt("another agent's view is main's", "if marked and not (", "if False and not ("),
    _prompt("another agent's hint says nothing", "if _OTHER_AGENT.search(shown):", "if False:"),
    _prompt("a paste is free", "if _PLACEHOLDER.search(shown):", "if False:"),
    _prompt("vim mode is not seen", 'or (VIM_MODE if vim else "")', 'or ""'),
    _prompt("the line may have its cursor anywhere", "if not _is_cursor_at_end(screen, box):", "if False:"),
    _prompt("the line may be broken by hand",
            'if len(part) + 1 + len(following.partition(" ")[0]) <= width:', "if False:"),
    _prompt("the box holds what begins with the line", "if content == wake_line:", "if content.startswith(wake_line):"),
    _policy("no stillness", "if still_s < STILL_SECS:", "if False:", "a_second_and_a_half"),
    _policy("less stillness", "STILL_SECS = 1.5", "STILL_SECS = 1.4", "a_second_and_a_half"),
    _policy("any agent", "if not catalog.get_agent_definition(row.agent).woken:", "if False:", "the_row_forbids_it"),
    _policy("vim in the settings", "if row.vim:", "if False:", "the_row_forbids_it"),
    _policy("no stop hook", "if row.stop_age is not None and -STOP_AHEAD_SECS", "if False and -STOP_AHEAD_SECS",
            "the_row_forbids_it"),
    _policy("a shorter stop_at", "STOP_SECS = 60.0", "STOP_SECS = 50.0", "the_row_forbids_it"),
    _policy("a stop_at for ever", "row.stop_age < STOP_SECS:", "row.stop_age < 1e9:", "old_or_of_a_wrong_clock"),
    _policy("lag", "if observation.lag or observation.synchronizing:", "if observation.synchronizing:", "not_whole"),
    _policy("half a frame", "if observation.lag or observation.synchronizing:", "if observation.lag:", "not_whole"),
    _policy("keys that are not read", "if observation.queued:", "if False:", "not_whole"),
    _policy("a person", "if observation.user_idle_s is not None and observation.user_idle_s < USER_TYPING_SECS:",
          "if False:", "not_whole"),
    _policy("the colour", "if glyph.fg != _IDLE_COLOR or glyph.dim:", "if glyph.dim:", "work_is_seen"),
    _policy("the dim glyph", "if glyph.fg != _IDLE_COLOR or glyph.dim:", "if glyph.fg != _IDLE_COLOR:", "work_is_seen"),
    _policy("the hint", "if any(_INTERRUPT in line for line in below):", "if False:", "work_is_seen"),
    _policy("the hint below a status line", "_HINT_ROWS = 3", "_HINT_ROWS = 1", "work_is_seen"),
    _policy("the queue", 'return "messages are queued" if', 'return "" if', "work_is_seen"),
    _policy("the title", "if screen.title.startswith(tuple(_BUSY_TITLES)) or", "if", "work_is_seen"),
    _policy("an older title", "or _BRAILLE[0] <= screen.title[:1] <= _BRAILLE[1]:", "or False:", "work_is_seen"),
    _policy("the status report", 'return "status report: working" if state is State.WORKING else ""', 'return ""',
            "work_is_seen"),
    _policy("blocked", "if state is State.BLOCKED:", "if False:", "says_blocked"),
    _policy("the heartbeat", "if row.floor_age is not None and row.floor_age < FLOOR_SECS:", "if False:",
            "the_row_forbids_it"),
    _policy("a heartbeat for ever", "row.floor_age < FLOOR_SECS:", "row.floor_age < 1e9:", "old_or_of_a_wrong_clock"),
    _policy("title for ever", "if rest_s >= expiry_s:", "if False:", "work_is_seen"),
    _policy("colour for ever", "if rest_s < STRONG_EVIDENCE_SECS:", "if True:", "work_is_seen"),
    _policy("agents make no difference",
          "AGENTS_STILL_SECS if has_background_agents(observation, prompt_state) else WEAK_EVIDENCE_SECS",
            "WEAK_EVIDENCE_SECS", "work_is_seen"),
    _policy("seldom looks are a hold", "if still_s < STILL_SECS:", "if max(still_s, rest_s) < STILL_SECS:",
            "only_seldom_looks"),
    _policy("the footer is watched", "rows = screen.rows if lower is None else screen.rows[: lower + 1]",
            "rows = screen.rows", "the_footer_is_not_watched"),
    _policy("the cursor is not watched", "return (screen.columns, screen.cursor_x, screen.cursor_y, rows)",
            "return (screen.columns, rows)", "the_footer_is_not_watched"),
    _policy("twice for one batch", "newest > last_wake.newest or", "True or", "test_due"),
    _policy("no reminder", "or now - last_wake.at >= REMIND_SECS:", "or False:", "test_due"),
    _policy("an owed line is typed again", "if last_wake is not None and last_wake.enter_pending and", "if False and",
          "test_due"),
    _policy("Enter at once again",
          "return ScheduledWakeAction.COMPLETE if now >= last_wake.not_before else ScheduledWakeAction.NOTHING",
            "return ScheduledWakeAction.COMPLETE", "test_due"),
    _typist("Enter without a look",
            "prompt_state.verdict is InputBoxAvailability.HOLDS\n            and is_settled\n"
            "            and is_undisturbed\n            and not prompt_state.vim",
            "True"),
    _typist("Enter on half a screen", "and is_settled\n", "\n"),
    _typist("Enter while a person writes", "and is_undisturbed\n", "\n"),
    _typist("the line where Enter alone is due", "case WakeAction.TYPE if self._goal is WakeAttemptMode.COMPLETE:",
            "case WakeAction.TYPE if False:"),
    _typist("a missed line is owed", "self._stage, self._typed_at, self.enter_pending = _WakeStage.LOOKS, None, False",
            "self._stage = _WakeStage.TYPED"),
    _typist("Enter is believed",
            "if prompt.read_claude_input_box_state(observation.screen).verdict is not InputBoxAvailability.HOLDS:",
          "if True:"),
    Mutation("no veto at all, recorded", "sot_tui/wake/policy.py",
             "    if work:\n        return build_do_not", "    if False:\n        return build_do_not",
             f"{RECORDED} -k recording_when_replayed"),
    _door("any agent answers", "session/user_check", "if any(_is_agent_command(argv, table) for argv in chain):",
          "if False:",
          "no_persons"),
    _door("an orphan answers", "session/user_check", "if _is_orphaned_process(pid) else", "if False else",
          "no_persons"),
    _door("a row types into a dialog", "engine/ops/rows",
          "fleet_row.report.is_blocked or fleet_row.screen.is_blocked or prompts.agent_kind_in_terminal(fleet_row)",
          "False", "has_no_door"),
    _door("any listener is the engine", "base/process_backends/procfs",
          'entry.kind == "FLOCK" and entry.exclusive', "True", "false_engine"),
    _door("another session", "engine/answers/hook_requests", " and session.pid in ancestors", "", "another_session"),
    _door("a bell in a turn", "verbs/hook",
          "signalled and not bell.has_flag_file(mail_signals.TURN) and", "signalled and",
          "in_a_turn"),
)  # fmt: skip


def main(words: list[str]) -> int:
    """Run the mutations; return 1 when a test failed to notice one."""
    results = tried(words[0] if words else "")
    for one, noticed in results:
        if not noticed:
            sys.stdout.write(f"NOT NOTICED: {one.what} ({one.test})\n")
    count = sum(noticed for _, noticed in results)
    sys.stdout.write(f"{count} of {len(results)} mutations were noticed\n")
    return 0 if count == len(results) else 1


def tried(word: str = "") -> list[tuple[Mutation, bool]]:
    """Try the mutations whose description holds a word, and say of each whether it was noticed."""
    chosen = [one for one in MUTATIONS if word in one.what]
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / "copy"
        shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".venv", ".git", "__pycache__", "docs", ".*cache"))
        for test in {one.test for one in chosen}:
            if _failed(copy, test):
                raise SystemExit(f"without any mutation: {test}")
        return [(one, _is_noticed(copy, one)) for one in chosen]


def _is_noticed(copy: Path, one: Mutation) -> bool:
    path = copy / one.file
    whole = path.read_text(encoding="utf-8")
    if whole.count(one.was) != 1:
        raise SystemExit(f"{one.what}: {one.file} does not hold it once: {one.was}")
    _write(path, whole.replace(one.was, one.now))
    try:
        return _failed(copy, one.test)
    finally:
        _write(path, whole)


def _write(path: Path, source: str) -> None:
    """Replace a module, and drop its bytecode: Python would trust that for a file of the same size and second."""
    path.write_text(source, encoding="utf-8")
    Path(cache_from_source(str(path))).unlink(missing_ok=True)


def _failed(copy: Path, test: str) -> bool:
    command = [sys.executable, "-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", *test.split(" ")]
    environ = {**os.environ, "PYTHONPATH": str(copy), "PYTHONDONTWRITEBYTECODE": ""}
    return subprocess.run(command, cwd=copy, env=environ, capture_output=True, check=False).returncode == 1


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
