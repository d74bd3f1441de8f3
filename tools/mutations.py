"""Mutation tests for the most critical checks: waking agents, the registry lock, and message delivery.

Each entry disables or weakens one check in a copy of the repository, and names a test that must then fail.
`tools.mutants` generates mutants by rule instead. `python -m tools.mutations [WORD]` runs the entries whose description
contains the word. Any that no test catches is printed, and the exit code is 1. The working tree is not changed.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from importlib.util import cache_from_source
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[1]
WAKE_POLICY_TESTS = "tests/terminals/unit/wake/test_wake_policy.py"
WAKE_RECORDING_TESTS = "tests/terminals/unit/wake/test_wake_recordings.py"
FAULT_TESTS_PREFIX = "tests/protocol/faults/test"


class Mutation(NamedTuple):
    """A source replacement that weakens one check, and the test that must then fail."""

    description: str
    file: str
    original: str
    replacement: str
    test: str


def _lock(description: str, original: str, replacement: str, test: str = "test_registry_lock.py") -> Mutation:
    return Mutation(
        description, "sot_tui/comm/registry_lock.py", original, replacement, f"tests/protocol/unit/comm/{test}"
    )


def _answer(description: str, file: str, original: str, replacement: str, test: str) -> Mutation:
    return Mutation(f"answers: {description}", f"sot_tui/{file}.py", original, replacement, f"tests/answers -k {test}")


def _proof(description: str, original: str, replacement: str) -> Mutation:
    return Mutation(
        description,
        "sot_tui/base/process_proof.py",
        original,
        replacement,
        "tests/system/unit/base/test_process_proof.py",
    )


def _registry(description: str, original: str, replacement: str) -> Mutation:
    tests = f"tests/protocol/unit/comm/test_registry.py {FAULT_TESTS_PREFIX}_registry_faults.py"
    return Mutation(description, "sot_tui/comm/registry.py", original, replacement, tests)


def _inbox(description: str, original: str, replacement: str) -> Mutation:
    return Mutation(
        description,
        "sot_tui/comm/inbox.py",
        original,
        replacement,
        f"tests/protocol/unit/comm/test_inbox.py {FAULT_TESTS_PREFIX}_inbox_faults.py",
    )


def _comm(file: str, description: str, original: str, replacement: str, package: str = "comm") -> Mutation:
    return Mutation(
        description,
        f"sot_tui/{package}/{file}.py",
        original,
        replacement,
        str(next(ROOT.glob(f"tests/*/unit/{package}/test_{file}.py")).relative_to(ROOT)),
    )


def _claims(description: str, original: str, replacement: str) -> Mutation:
    return Mutation(description, "sot_tui/notify/claims.py", original, replacement, "tests/notify/test_claims.py")


def _prompt(description: str, original: str, replacement: str, test: str = "test_prompt_when") -> Mutation:
    return Mutation(description, "sot_tui/wake/prompt.py", original, replacement, f"{WAKE_POLICY_TESTS} -k {test}")


def _policy(description: str, original: str, replacement: str, test: str) -> Mutation:
    return Mutation(description, "sot_tui/wake/policy.py", original, replacement, f"{WAKE_POLICY_TESTS} -k {test}")


def _attempt(description: str, original: str, replacement: str, test: str = "test_typist") -> Mutation:
    return Mutation(description, "sot_tui/wake/attempt.py", original, replacement, f"{WAKE_POLICY_TESTS} -k {test}")


MUTATIONS = (
    _lock("the lock is not reread after the settle delay", "        if content.record == holder:\n            notify",
          "        if True:\n            notify"),
    _lock("no settle delay", "        self.home.clock.sleep(SETTLE_S)", "        pass"),
    _lock("the lock is removed without a reclaim marker",
          'chain = self._create_reclaim_marker(holder, '
          '"a thread of this process left it" if is_ours else "it is dead")',
          'chain = _OwnedReclaimMarkerChain([holder], "it is dead")'),
    _lock("a holder that is not proved dead is removed", "if not judgement.is_dead:\n                return",
          "if False:\n                return"),
    _lock("a reclaimer that is not proved dead is skipped", "if not judgement.is_dead:\n                who",
          "if False:\n                who"),
    _lock("a cycle of markers is not detected", "if content.record in visited:", "if False:"),
    _lock("our own marker is left behind", "if chain.records == [self.own_record]:", "if False:"),
    _lock("another process's lock is released", "        if is_lock_still_held(home, held):\n            home.",
          "        if True:\n            home."),
    _lock("an unreadable lock counts as not held", "    except OSError:\n        return True\n    if held.identity",
          "    except OSError:\n        return False\n    if held.identity"),
    _lock("a folder at the lock's path counts as a stale lock",
          "if holder is None:\n            return build_invalid_lock_failure(content)",
          "if holder is None:\n            return _StaleLockRemoved(self.own_record)"),
    _proof("the start time is ignored", "if current_start != record.start:", "if False:"),
    _proof("an unreadable start time proves death",
           "if UNREADABLE_FIELD in {current_start, record.start}:", "if False:"),
    _proof("a process in another pid namespace is judged",
           "if not _are_fields_known_and_equal(record.namespace, me.namespace):",
           "if False:"),
    _proof("another machine is taken for this one",
          "machines_differ = UNREADABLE_FIELD not in {record.machine, me.machine} and",
           "machines_differ = False and"),
    _proof("unknown fields count as equal", "return first == second != UNREADABLE_FIELD",
          "return first == second"),
    _proof("a record with trailing text is accepted", "re.fullmatch(_RECORD, ", "re.match(_RECORD, "),
    _registry("the registry is not flushed", "            disk.flush(descriptor)\n", "            pass\n"),
    _registry("the lock is not checked before the rename", "if not is_lock_still_held(home, lock):", "if False:"),
    _registry("a failed read is not retried", "RETRY_DELAYS_S = (0.0, 0.1, 0.1)", "RETRY_DELAYS_S = ()"),
    _registry("an empty file counts as a registry",
              'return data or RegistryReadFailed(missing=False, why="it is empty")',
              "return data or b'{\"agents\":{}}'"),
    _registry("an unreadable registry is overwritten",
              "    if isinstance(registry, RegistryReadFailed):\n        return RegistryWriteFailed(NOT_WRITTEN)",
              '    if isinstance(registry, RegistryReadFailed):\n        registry = parse(b\'{"agents":{}}\')'),
    _inbox("the line is not flushed", "        disk.flush(descriptor)\n        if not", "        if not"),
    _inbox("the new file's name is not flushed", "        if not length:\n", "        if False:\n"),
    _inbox("a partial line is appended to",
           'if length and disk.read_at(descriptor, 1, length - 1) != b"\\n":', "if False:"),
    _inbox("a failed append is not rolled back",
          "rollback_error = _roll_back_append(home, descriptor, length)", 'rollback_error = ""'),
    _inbox("a reader takes no lock", "        if shared_manager:\n", "        if False:\n"),
    _inbox("an unterminated line is read", "            parts = [more[-1]]\n",
           '            parts = [more[-1]]\n    yield b"".join(parts)\n'),
    _inbox("the cursor jumps to the end of the file", "cursor.format_cursor(batch.start + len(batch.lines), ",
           "cursor.format_cursor(batch.total + 1, "),
    _inbox("the cursor is read after the lines",
          "        cursor_data = read_cursor_file(home, handle)\n", '        cursor_data = b""\n'),
    _comm("cursor", "the checksum is ignored", "if not stored_hash or not count or compute_line_checksum(line) ==",
          "if True or compute_line_checksum(line) =="),
    _comm("cursor", "a partial line is counted", 'total = inbox.count(b"\\n")',
          'total = inbox.count(b"\\n") + (not inbox.endswith(b"\\n"))'),
    _comm("frames", "one's own messages count as unread", ' and fields.get("from") != handle', ""),
    _comm("frames", "broadcast copies count as unread",
          'fields.get("to") == handle', 'fields.get("to") in (handle, "")'),
    Mutation("two missing lock managers count as equal",
             "sot_tui/comm/mounts.py", "record is None or own_manager == NO_MANAGER",
             "record is None",
             "tests/protocol/unit/comm/test_lock_manager.py"),
    Mutation("another machine's record is replaced", "sot_tui/comm/mounts.py",
             "elif record.writer and record.writer == _own_machine_id(home):", "elif True:",
             "tests/protocol/unit/comm/test_lock_manager.py"),
    _comm("routes", "a stale session gets mail", "if not registry.is_entry_recently_seen(entry, home.clock.now()):",
          "if False:", "client"),
    _claims("a completion is claimed twice", "if key in self._claims:", "if False:"),
    _claims("another caller's claim is released", " and claim.token == token", ""),
    _claims("claims never expire", "for old in list(expired):", "for old in ():"),
    _claims("claims have no capacity limit", "if len(self._claims) >= self._capacity:", "if False:"),
    _prompt("a plain space after the prompt glyph is accepted",
            "{GLYPH}{NO_BREAK}", "{GLYPH}[ {NO_BREAK}]"),
    _prompt("any prompt glyph is accepted", "{GLYPH}{NO_BREAK}", ".."),
    _prompt("no-break spaces count as blank", 'parts.append(text_without_dim_chars(cells[start:]).rstrip(" "))',
            "parts.append(text_without_dim_chars(cells[start:]).rstrip())"),
    Mutation("a short border is accepted", "sot_tui/wake/screen_lines.py", "if len(line) != columns or not", "if not",
             WAKE_POLICY_TESTS),
    _prompt("a box with a draft counts as empty", "if content:  #", "if False:  #"),
    _prompt("only the box's first row is read",
            "for row in range(box.first, box.last + 1):", "for row in (box.first,):"),
    _prompt("a reverse-video cell always counts as blank",
            "if cells[column].reverse and after is not None and after.dim:",
            "if cells[column].reverse:"),
    _prompt("a reverse-video cell never counts as blank",
            "if cells[column].reverse and after is not None and after.dim:",
            "if False:"),
    _prompt("dim text counts as a draft",
            'return "".join(" " * len(cell.data) if cell.dim else cell.data for cell in cells)',
            'return "".join(cell.data for cell in cells)'),
    _prompt("the cursor may be anywhere", "if not box.left - 1 <= screen.cursor_x <= box.left:", "if False:"),
    _prompt("a scrolled box counts as fully visible",
            "if box.is_scrolled or box.has_more_below:",
            "if False:"),
    _prompt("a narrow terminal is accepted",
            "if count_notice_rows(screen.columns - box.left - 2) > MAX_ROWS:",
            "if False:"),
    _prompt("a subagent's view counts as the main one", "if marked and not (", "if False and not ("),
    _prompt("a subagent's hint is ignored", "if _OTHER_AGENT.search(shown):", "if False:"),
    _prompt("a box with a paste counts as empty", "if _PLACEHOLDER.search(shown):", "if False:"),
    _prompt("vim mode is not detected", 'or (VIM_MODE if vim else "")', 'or ""'),
    _prompt("the cursor need not follow the typed notice", "if not _is_cursor_at_end(screen, box):", "if False:"),
    _prompt("a manual line break in the notice is accepted",
            'if len(part) + 1 + len(following.partition(" ")[0]) <= width:', "if False:"),
    _prompt("text after the notice is accepted", "if content == wake_line:", "if content.startswith(wake_line):"),
    _policy("the screen need not be still", "if still_s < STILL_SECS:", "if False:", "a_second_and_a_half"),
    _policy("a shorter stillness is enough", "STILL_SECS = 1.5", "STILL_SECS = 1.4", "a_second_and_a_half"),
    _policy("any kind of agent is woken",
            "if not abilities.is_woken_by_typing(row.definition):", "if False:", "the_row_forbids_it"),
    _policy("the vim setting is ignored", "if row.vim:", "if False:", "the_row_forbids_it"),
    _policy("a recent Stop hook is ignored",
            "if row.stop_age is not None and -STOP_AHEAD_SECS", "if False and -STOP_AHEAD_SECS",
            "the_row_forbids_it"),
    _policy("stop_at expires sooner", "STOP_SECS = 60.0", "STOP_SECS = 50.0", "the_row_forbids_it"),
    _policy("stop_at never expires", "row.stop_age < STOP_SECS:", "row.stop_age < 1e9:", "old_or_of_a_wrong_clock"),
    _policy("unprocessed output is ignored",
            "if observation.lag or observation.synchronizing:", "if observation.synchronizing:", "not_whole"),
    _policy("an unfinished frame is accepted",
            "if observation.lag or observation.synchronizing:", "if observation.lag:", "not_whole"),
    _policy("queued keys are ignored", "if observation.queued:", "if False:", "not_whole"),
    _policy("the user's typing is ignored",
            "if observation.user_idle_s is not None and observation.user_idle_s < USER_TYPING_SECS:",
          "if False:", "not_whole"),
    _policy("the glyph's colour is ignored",
            "if glyph.fg != _IDLE_COLOR or glyph.dim:", "if glyph.dim:", "work_is_seen"),
    _policy("a dim glyph is ignored",
            "if glyph.fg != _IDLE_COLOR or glyph.dim:", "if glyph.fg != _IDLE_COLOR:", "work_is_seen"),
    _policy("the interrupt hint is ignored",
            "if any(_INTERRUPT in line for line in below):", "if False:", "work_is_seen"),
    _policy("a hint below a status line is missed", "_HINT_ROWS = 3", "_HINT_ROWS = 1", "work_is_seen"),
    _policy("queued messages are ignored", 'return "messages are queued" if', 'return "" if', "work_is_seen"),
    _policy("a busy title is ignored", "if screen.title.startswith(tuple(_BUSY_TITLES)) or", "if", "work_is_seen"),
    _policy("an older version's busy title is ignored",
            "or _BRAILLE[0] <= screen.title[:1] <= _BRAILLE[1]:", "or False:", "work_is_seen"),
    _policy("a working status is ignored",
            'return "status report: working" if state is State.WORKING else ""', 'return ""',
            "work_is_seen"),
    _policy("a blocked status is ignored", "if state is State.BLOCKED:", "if False:", "says_blocked"),
    _policy("the heartbeat is ignored", "if row.floor_age is not None and row.floor_age < FLOOR_SECS:", "if False:",
            "the_row_forbids_it"),
    _policy("a heartbeat never expires",
            "row.floor_age < FLOOR_SECS:", "row.floor_age < 1e9:", "old_or_of_a_wrong_clock"),
    _policy("a busy title never expires", "if rest_s >= expiry_s:", "if False:", "work_is_seen"),
    _policy("a busy colour never expires", "if rest_s < STRONG_EVIDENCE_SECS:", "if True:", "work_is_seen"),
    _policy("background agents are ignored",
          "AGENTS_STILL_SECS if has_background_agents(observation, prompt_state) else WEAK_EVIDENCE_SECS",
            "WEAK_EVIDENCE_SECS", "work_is_seen"),
    _policy("infrequent checks count as stillness", "if still_s < STILL_SECS:", "if max(still_s, rest_s) < STILL_SECS:",
            "only_seldom_looks"),
    _policy("the footer is watched", "rows = screen.rows if box is None else screen.rows[: box.last + 2]",
            "rows = screen.rows", "the_footer_is_not_watched"),
    _policy("the cursor is not watched", "return (screen.columns, screen.cursor_x, screen.cursor_y, rows)",
            "return (screen.columns, rows)", "the_footer_is_not_watched"),
    _policy("the same messages wake twice", "newest > last_wake.newest or", "True or", "test_due"),
    _policy("no reminder", "or now - last_wake.at >= REMIND_SECS:", "or False:", "test_due"),
    _policy("a notice that awaits Enter is typed again",
            "if last_wake is not None and last_wake.enter_pending and", "if False and",
          "test_due"),
    _policy("Enter is retried without a delay",
          "return ScheduledWakeAction.COMPLETE if now >= last_wake.not_before else ScheduledWakeAction.NOTHING",
            "return ScheduledWakeAction.COMPLETE", "test_due"),
    _attempt(
        "a prompt that has long been still must hold still again",
        "now - observation.quiet_s",
        "now",
        "test_time_without_output",
    ),
    _attempt("Enter is pressed without checking the box",
            "prompt_state.verdict is InputBoxAvailability.HOLDS\n            and is_settled\n"
            "            and is_undisturbed\n            and not prompt_state.vim",
            "True"),
    _attempt("Enter is pressed on an unfinished frame", "and is_settled\n", "\n"),
    _attempt("Enter is pressed while the user types", "and is_undisturbed\n", "\n"),
    _attempt("the notice is typed when only Enter is due",
             "case WakeAction.TYPE if self._goal is WakeAttemptMode.COMPLETE:",
            "case WakeAction.TYPE if False:"),
    _attempt("a notice that never appeared still awaits Enter",
             "self._stage = _WakeStage.LOOKS\n            self._typed_at = None\n"
             "            self.enter_pending = False",
            "self._stage = _WakeStage.TYPED"),
    _attempt("Enter is assumed to have worked",
            "if box.verdict is not InputBoxAvailability.HOLDS:",
          "if True:"),
    Mutation("all signs of work are ignored, in recordings", "sot_tui/wake/policy.py",
             "    if work:\n        return build_do_not", "    if False:\n        return build_do_not",
             f"{WAKE_RECORDING_TESTS} -k replayed_recording"),
    _answer("an agent may answer", "identity/user_check",
          "if any(_is_agent_command(argv, definition) for argv in chain):", "if False:",
          "no_persons"),
    _answer("an orphaned process may answer",
            "identity/user_check", "if _is_orphaned_process(pid) else", "if False else",
          "no_persons"),
    _answer("an agent may type into another's dialog", "engine/control_socket/ops/terminals",
          "fleet_row.report.is_blocked or fleet_row.screen_report.is_blocked or agent_kind_in_terminal(fleet_row)",
          "False", "has_no_door"),
    _answer("the last lock holder counts as the engine", "client/daemon_lock",
          "posix_lock.find_lock_holder_pid(paths.daemon_pid_lock_path(environ)) == pid", "True", "fake_engine"),
    _answer("another session's request is accepted",
            "engine/answers/hook_requests", " and session.pid in ancestors", "", "another_session"),
    _answer("a notice is given during a turn", "cli/commands/hook",
          "signalled and not signal_file.has_flag_file(signal_files.TURN):", "signalled:",
          "in_a_turn"),
)  # fmt: skip


def main(arguments: list[str]) -> int:
    """Run the mutations. Return 1 if any was not caught."""
    results = run_mutations(arguments[0] if arguments else "")
    for mutation, caught in results:
        if not caught:
            sys.stdout.write(f"NOT CAUGHT: {mutation.description} ({mutation.test})\n")
    count = sum(caught for _, caught in results)
    sys.stdout.write(f"{count} of {len(results)} mutations were caught\n")
    return 0 if count == len(results) else 1


def run_mutations(word: str = "") -> list[tuple[Mutation, bool]]:
    """Run the mutations whose description contains `word`, and return whether each was caught."""
    chosen = [mutation for mutation in MUTATIONS if word in mutation.description]
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / "copy"
        shutil.copytree(ROOT, copy, ignore=shutil.ignore_patterns(".venv", ".git", "__pycache__", "docs", ".*cache"))
        for test in {mutation.test for mutation in chosen}:
            if _tests_fail(copy, test):
                raise SystemExit(f"without any mutation: {test}")
        return [(mutation, _is_mutation_caught(copy, mutation)) for mutation in chosen]


def _is_mutation_caught(copy: Path, mutation: Mutation) -> bool:
    path = copy / mutation.file
    source = path.read_text(encoding="utf-8")
    if source.count(mutation.original) != 1:
        raise SystemExit(f"{mutation.description}: {mutation.file} must contain this exactly once: {mutation.original}")
    _write_module(path, source.replace(mutation.original, mutation.replacement))
    try:
        return _tests_fail(copy, mutation.test)
    finally:
        _write_module(path, source)


def _write_module(path: Path, source: str) -> None:
    """Replace a module, and drop its bytecode: Python would trust that for a file of the same size and second."""
    path.write_text(source, encoding="utf-8")
    Path(cache_from_source(str(path))).unlink(missing_ok=True)


def _tests_fail(copy: Path, test: str) -> bool:
    command = [sys.executable, "-m", "pytest", "-q", "-x", "-p", "no:cacheprovider", *test.split(" ")]
    environ = {**os.environ, "PYTHONPATH": str(copy), "PYTHONDONTWRITEBYTECODE": ""}
    return subprocess.run(command, cwd=copy, env=environ, capture_output=True, check=False).returncode == 1


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
