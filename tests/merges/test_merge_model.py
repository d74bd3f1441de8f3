"""People and agents at random around merges, undo and clean-up: nothing is lost, and no merge is left half done.

After each of our commands, every commit that a ref or a reflog knew is still known, every commit that a ref reached is
still reached, the stashes are the same, and every file that no commit holds is as it was.
"""

import json
import os
import random
import subprocess
from collections import Counter
from contextlib import suppress
from itertools import count

import pytest

from tests.merges import queue_driver
from tests.merges.project import LONG_AGO, Project, files_in
from tests.worktrees.e2e.test_worktrees import PERSON

pytestmark = [
    pytest.mark.stress,
    pytest.mark.disk,
    pytest.mark.skipif(not os.path.isdir("/proc/self"), reason="needs /proc and flock"),
]

THEIRS = {
    "echo $N >f$N; echo $N >z$N; git add -A; git commit -m $N": 12,
    "echo $N >one; git commit -am $N": 2,
    "git mv $(git ls-files 'f*' | head -1) f$N; git commit -m $N": 1,
    "echo $N >shared.o; git add -f shared.o; git commit -m $N": 1,
    "git commit --amend -m $N": 1,
    "git switch --detach && git commit --allow-empty -m $N && git switch -": 1,
    "echo $N >>one": 1,
    "echo $N >new$N": 1,
    "echo $N >staged$N; git add staged$N": 1,
    "echo $N >$N.o": 1,
    "echo $N >shared.o": 1,
    "echo $N >env.o": 1,
    "mkdir -p made.o; echo $N >made.o/spare": 1,
    "git clean -fX; echo brought >env.o": 3,
    "git stash -u": 2,
    "git stash pop": 1,
    "git rebase main": 2,
    "git rebase --abort; git merge --abort; git add -A; git commit -m $N; git merge -X ours --no-edit main": 3,
    "git switch --detach && git branch -D wt/${PWD##*-}": 0.5,
    "git switch wt/${PWD##*-} || git switch main || git switch -c wt/${PWD##*-}": 4,
}
OURS = {
    "merge": 6,
    "killed": 4,
    "git killed": 2,
    "both killed": 2,
    "full": 2,
    "fills up": 2,
    "clean": 2,
    "several": 2,
    "undo": 4,
    "queue": 4,
}
METHODS = [(), (), ("--squash",), ("--squash",), ("--squash", "--keep"), ("--rebase",), ("--commit",)]


@pytest.fixture
def small(box, machine, monkeypatch):
    """Return a project on a small disk of its own, where one can be mounted."""
    disk = box.work.parent
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", disk], check=False, capture_output=True)
    box.work.mkdir(exist_ok=True)
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    project = Project(box)
    project.machine = machine
    yield project
    subprocess.run(["umount", "-l", disk], check=False, capture_output=True)


def uncommitted(project):
    found = {}
    for tree in (project.work, *project.work.parent.glob("worktrees/*")):
        names = project.git("ls-files", "-om", at=tree) + project.git("diff", "--cached", "--name-only", at=tree)
        found |= {tree / name: (tree / name).read_text() for name in names.split() if (tree / name).is_file()}
    return found


def commits(project):
    return [set(project.git("rev-list", "--all", *more).split()) for more in ((), ("--reflog",))]


def choose_command(dice, kind, name, names):
    if kind == "undo" or (kind in {"killed", "git killed", "both killed", "fills up"} and dice.random() < 0.2):
        return "merge", "--undo"
    agents = filter(None, names) if kind in {"several", "queue"} else [name]
    return ("worktree-clean",) if kind == "clean" else ("merge", *(f"@{one}" for one in agents), *dice.choice(METHODS))


def through_queue(project, dice, words):
    """Do what the command would through a daemon's queue, and usually kill that daemon on the way."""
    machine = project.machine
    names = [word[1:] for word in words if word.startswith("@")]
    method = next((word[2:] for word in words if word in {"--squash", "--rebase"}), "merge")
    with pytest.MonkeyPatch.context() as monkeypatch:
        switch = queue_driver.KillSwitch(project, machine, monkeypatch)
        choices = {"clean": "--keep" not in words, "commit_message": "Rest" * ("--commit" in words)}
        requests = queue_driver.build_requests(machine, *names, method=method, **choices)
        batch = os.urandom(4).hex()
        results = ()
        if requests:
            switch.arm(f"[ $count -ge {dice.randrange(150 * len(requests))} ]", worker=dice.random() < 0.5)
            switch.run_batch(batch, requests)
            queue_driver.restart_after_kill(machine)
            results = queue_driver.states(queue_driver.wait_for_batch(machine, batch)).values()
        machine.stop()
    reflog = project.git("rev-list", "--walk-reflogs", "main").split()
    path = project.work / ".git/sot-tui/merges.json"
    records = json.loads(path.read_text())["merges"] if path.exists() else []
    landings = Counter(name for name, new in {(one["id"], one["new"]) for one in records} if new in reflog)
    assert max(landings.values(), default=1) == 1
    return "+".join(sorted(set(results)))


def ours(project, dice, kind, words):
    if kind == "queue":
        return through_queue(project, dice, words)
    filler = project.work.parent / "filler"
    wire = dice.choice(["AT_FILE", "AT_REF"])
    fill = f"cat /dev/zero >>{filler} 2>&-; true" if os.path.ismount(filler.parent) else "true"
    if kind == "killed":
        step = dice.choice(
            ["", "--no-edit", "unpack-objects", "--no-overwrite-ignore", "update-ref", "worktree remove"]
        )
        return project.run_and_kill(*words, KILL_ON=step, KILL_AT="" if step else str(dice.randrange(170)))
    if kind == "full":
        subprocess.run(["sh", "-c", fill], check=True)
        with suppress(FileNotFoundError):
            os.truncate(filler, filler.stat().st_size - 4096 * dice.choice([0, 1, 2, 4, 8, 70]))
    trip = {"git killed": "kill -9 $PPID", "both killed": "kill -9 $(ps -o ppid= $PPID) $PPID", "fills up": fill}
    code = project.box.run(*words, env={**project.box.env, wire: trip.get(kind, "")})[0]
    filler.unlink(missing_ok=True)
    if kind in trip:
        project.remove_git_locks()
        note = project.work / ".git/sot-tui-merge"
        if note.exists() and note.read_text().startswith(project.tip("main")):  # nothing could repair it until now
            assert kind != "git killed"
            assert "after undoing an interrupted merge" in project.run(*words)[0]
            return "repaired"
    return code


def judged(project, dice, kind, name, names):
    def outside():
        return project.git("stash", "list", "--format=%H"), project.git("status", "--porcelain")

    loose = uncommitted(project)
    known = commits(project)
    same = outside()
    old = project.tip("main")
    files = files_in(project.work)
    tip = project.git("rev-parse", "HEAD", at=project.tree(name)).strip()
    words = choose_command(dice, kind, name, names)
    trees = set(project.work.parent.glob("worktrees/*"))
    code = ours(project, dice, kind, words)
    assert all(before <= after for before, after in zip(known, commits(project), strict=True))
    assert outside() == same
    for path, text in loose.items():
        if "--commit" in words and not path.exists() and path.suffix != ".o" and path.name != "spare":
            assert text.split()[-1] in project.git("log", "-p", "--format=", "main", "--", path.name), path
            continue
        spare = path.name == "spare" or text == project.brought.get(path)
        assert path.read_text() == text if path.exists() else spare and not path.parent.exists(), path
    for restored in set(project.work.parent.glob("worktrees/*")) - trees:
        project.brought[restored / "env.o"] = files.get(project.work / "env.o", b"").decode()
    if project.tip("main") == old:
        assert files_in(project.work) == files
    elif "--undo" in words:
        project.git("merge-base", "--is-ancestor", "main", old)
    else:
        project.git("merge-base", "--is-ancestor", old, "main")
        if kind not in {"several", "queue"} and not {"--rebase", "--commit"}.intersection(words):
            assert tip in project.git("log", "-1", "--format=%H %P %B", "main")
    moved = "as it was" if project.tip("main") == old else "undone" if "--undo" in words else "merged"
    return kind, code, moved, project.tree(name).exists()


@pytest.mark.parametrize(
    ("seed", "steps"), [(0, 10), *(pytest.param(seed, 125, marks=pytest.mark.torture) for seed in range(1, 41))]
)
def test_nothing_is_lost_whatever_happens_around_merges(small, seed, steps):
    dice = random.Random(seed)
    seen = Counter()
    kinds = THEIRS | OURS
    names = ["", "", ""]
    small.install_git_triggers()
    small.save(small.work, {".worktreeinclude": "env.o\n"})
    small.write(small.work, {"env.o": "brought\n"})
    small.git("config", "sot-tui.made", "made.o")
    small.brought = {}
    for step, kind in enumerate([*dice.choices(list(kinds), list(kinds.values()), k=steps), "queue"]):
        slot = dice.randrange(len(names))
        if not small.tree(names[slot]).exists():
            names[slot] = f"a{step}"
            small.run("worktree-new", names[slot], "--base", "main")
            small.register_agent(names[slot], last_seen=LONG_AGO)
            small.save(small.tree(names[slot]), {f"g{step}": "new", f"zz{step}": "new"})
            small.brought[small.tree(names[slot]) / "env.o"] = (
                files_in(small.work).get(small.work / "env.o", b"").decode()
            )
        if kind in OURS:
            seen[judged(small, dice, kind, names[slot], names)] += 1
        else:
            at = dice.choice([small.work, *[small.tree(names[slot])] * 3])
            env = {**small.box.env, "N": str(step)}
            subprocess.run(["sh", "-c", kind], cwd=at, env=env, capture_output=True, check=False)
    small.git("fsck", "--connectivity-only")
    print(*(f"\nseen {times} {what}" for what, times in seen.items()))  # noqa: T201


@pytest.mark.torture
@pytest.mark.parametrize("method", ["--merge", "--squash"])
def test_merge_killed_at_any_git_call_is_either_complete_or_has_changed_nothing(project, method):
    name = ""
    for step in count():
        if not name:
            project.agent(name := f"a{step}")
            project.commit(f"main{step}")
        before = project.snapshot()
        tip = project.tip(f"wt/{name}")
        code = project.run_and_kill("merge", f"@{name}", method, KILL_AT=str(step))
        if project.snapshot() != before:
            assert (project.git("show", f"main:{name}"), project.git("status", "-s")) == (f"{name}\n", "")
            merged = project.tip("main")
            if project.tree(name).exists():
                assert "Removed its worktree and branch" in project.merge(name, method)
            assert (project.tip("main"), tip in commits(project)[0]) == (merged, True)
            name = ""
        if code == 0:
            print(f"\nseen {step} kills")  # noqa: T201
            break
        assert code != 1
