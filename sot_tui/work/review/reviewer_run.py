"""Has an agent review a copy of a folder's work. Nothing is written to the folder or its repository.

The copy has no `.git`, and lies one level below the folder in which the reviewer runs. So the reviewer loads none of
the project's settings, hooks or MCP servers, which the work under review may have changed.
"""

from __future__ import annotations

import json
import os
import time
from contextlib import closing, suppress

from sot_tui.agents import catalog
from sot_tui.agents.reviewers import REVIEWERS
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.work.review import findings
from sot_tui.work.review.objects import ReviewDiffReader
from sot_tui.work.review.values import DiffRange, ReviewComment, ReviewedVersion

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import BinaryIO

TIMEOUT_SECS, MAX_OUTPUT_BYTES = 1800, 32 << 20
_POLL_SECS, _EXIT_SECS, _ERROR_CHARS = 0.3, 3.0, 300


class ReviewTask(NamedTuple):
    folder: str
    reviewer: str
    program: str
    task: str
    """What the author was asked to do."""
    scratch: str
    """A folder that does not exist yet. It is removed afterwards."""


class ReviewResult(NamedTuple):
    comments: tuple[ReviewComment, ...] = ()
    error: str = ""
    version: str = ""


def run_review(task: ReviewTask, raise_if_cancelled: Callable[[], object]) -> ReviewResult:
    import shutil  # noqa: PLC0415  (slow to import)

    name, copy = catalog.get_agent_definition(task.reviewer).name, f"{task.scratch}/{findings.SNAPSHOT_FOLDER}"
    version = error_prefix = ""
    try:
        with closing(ReviewDiffReader(os.environ, writes=False)) as reader:
            snapshot = reader.take_snapshot(task.folder)
            version = snapshot.content_hash
            files = reader.build_diff(snapshot, DiffRange.SINCE_BASE, ReviewedVersion()).files
            if not files:
                return ReviewResult(error="there are no changes to review", version=version)
            os.makedirs(task.scratch, 0o700)
            reader.export_files(snapshot, copy)
        error_prefix = f"{name}: "
        answer = _ask_reviewer(task, findings.format_diff(files), raise_if_cancelled)
        return ReviewResult(tuple(findings.convert_answer(answer, name, files, os.path.realpath(copy))), "", version)
    except (SotError, OSError) as error:
        return ReviewResult(error=sanitize_line(error_prefix + describe_error(error), _ERROR_CHARS), version=version)
    finally:
        shutil.rmtree(task.scratch, ignore_errors=True)


def _ask_reviewer(task: ReviewTask, patch: str, raise_if_cancelled: Callable[[], object]) -> object:
    from tempfile import TemporaryFile  # noqa: PLC0415  (slow to import)

    reviewer, schema_path = REVIEWERS[task.reviewer], f"{task.scratch}/schema.json"
    for path, text in ((schema_path, json.dumps(findings.SCHEMA)), (f"{task.scratch}/{findings.DIFF_FILE}", patch)):
        with open(path, "w", encoding="utf-8", errors="replace") as file:
            file.write(text)
    arguments = reviewer.build_arguments(task.program, schema_path)
    with TemporaryFile() as prompt, TemporaryFile() as output, TemporaryFile() as errors:
        prompt.write(findings.build_prompt(task.task, patch).encode(errors="replace"))
        prompt.seek(0)
        raise_if_cancelled()
        code = _run_until_exit(task, arguments, (prompt, output, errors), raise_if_cancelled)
        output.seek(0)
        answer = reviewer.extract_answer(output.read(MAX_OUTPUT_BYTES))
        if code:
            errors.seek(0)
            lines = errors.read(MAX_OUTPUT_BYTES).decode(errors="replace").strip().splitlines()
            reasons = [line for line in lines if line.lower().startswith("error")] or lines
            raise RefusedError(reasons[-1] if reasons else f"it gave no list of findings, and exited with {code}")
        return answer


def _run_until_exit(
    task: ReviewTask, arguments: list[str], streams: tuple[BinaryIO, ...], raise_if_cancelled: Callable[[], object]
) -> int:
    import signal  # noqa: PLC0415  (slow to import)
    import subprocess  # noqa: PLC0415  (as above)

    environ = {**os.environ, **dict(REVIEWERS[task.reviewer].environment), "PWD": task.scratch}
    deadline = time.monotonic() + TIMEOUT_SECS
    with subprocess.Popen(
        [task.program, *arguments], cwd=task.scratch, env=environ, start_new_session=True,
        stdin=streams[0], stdout=streams[1], stderr=streams[2],
    ) as process:  # fmt: skip
        try:
            while process.returncode is None:
                if time.monotonic() > deadline:
                    raise RefusedError(f"it gave no answer within {TIMEOUT_SECS // 60} minutes")
                with suppress(subprocess.TimeoutExpired):
                    process.wait(_POLL_SECS)
                raise_if_cancelled()
                if sum(os.fstat(stream.fileno()).st_size for stream in streams[1:]) > MAX_OUTPUT_BYTES:
                    raise RefusedError(f"it printed more than {MAX_OUTPUT_BYTES >> 20} MiB")
            return process.returncode
        finally:
            runner.signal_process_group(process.pid, signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                process.wait(_EXIT_SECS)
            runner.signal_process_group(process.pid, signal.SIGKILL)
