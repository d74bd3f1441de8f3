"""Random nights. docs/internals/testing.md says how to repeat one, and how to add an event or a promise."""

import os
import random
import shutil
import sys
import tempfile
from contextlib import nullcontext
from dataclasses import astuple
from pathlib import Path

import pytest

from tests.nights.faults import small_disk
from tests.nights.history import tell_story
from tests.nights.night import Night
from tests.nights.scenario import FIXED_SEEDS
from tests.nights.stage import wrap_installation
from tests.support.machine import machine

__all__ = ["machine"]
pytestmark = [
    pytest.mark.nights,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(sys.platform != "linux", reason="the checker finds processes in /proc"),
]

STORY_LINES = 80


def list_new_seeds():
    if seeds := os.environ.get("NIGHT_SEEDS"):
        return [int(seed) for seed in seeds.replace(",", " ").split()]
    return [None] * int(os.environ.get("NIGHTS", "20"))


@pytest.mark.parametrize("seed", FIXED_SEEDS)
def test_fixed_night_breaks_no_promise(seed, machine, monkeypatch):
    play_night(seed, machine, monkeypatch, without={"busy_processor"})  # other tests share the machine


@pytest.mark.torture
@pytest.mark.parametrize("seed", list_new_seeds())
def test_new_night_breaks_no_promise(seed, machine, monkeypatch):
    seed = random.SystemRandom().randrange(1_000_000) if seed is None else seed
    play_night(seed, machine, monkeypatch, without=os.environ.get("NIGHT_WITHOUT", "").split(","))


def play_night(seed, machine, monkeypatch, without):
    commands = Path(os.environ.get("NIGHT_COMMANDS") or machine.commands)
    machine.commands = wrap_installation(commands, machine.folder / "installation")
    monkeypatch.setenv("PATH", str(machine.commands), prepend=os.pathsep)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    night = Night(machine, seed, without=without, patience_secs=float(os.environ.get("NIGHT_PATIENCE_SECS", "90")))
    with small_disk(machine.folder / "state") if "fill_disk" in night.scenario.events else nullcontext():
        try:
            broken = night.play()
        except BaseException as error:
            night.close()
            error.add_note(describe_failure(night, seed, night.checker.broken))
            raise
        night.close()
        if broken:
            pytest.fail(describe_failure(night, seed, broken), pytrace=False)
    print(*tell_story(night.history.read()), sep="\n")  # noqa: T201  (-rP shows it)


def describe_failure(night, seed, broken):
    """Keep a copy of the night's folder, and return its story."""
    kept = Path(tempfile.mkdtemp(prefix=f"night-{seed}-"))
    shutil.copytree(night.folder, kept, symlinks=True, ignore=list_special_files, dirs_exist_ok=True)
    tasks = [" ".join(map(str, astuple(task))) for task in night.scenario.tasks]
    story = tell_story(night.history.read())
    (kept / "story.txt").write_text("\n".join([*broken, *tasks, *story, ""]))
    repeat = f"Repeat it with NIGHT_SEEDS={seed} make torture PART=nights. Its folder and whole story are in {kept}"
    return "\n".join([f"seed {seed}", *broken, "", *tasks, "", *story[-STORY_LINES:], "", repeat])


def list_special_files(folder, names):
    return [name for name in names if Path(folder, name).is_socket() or Path(folder, name).is_fifo()]
