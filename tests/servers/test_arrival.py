"""What arrives from a server is shown as it is, and none of it runs here."""

import hashlib
import os
import shutil
from pathlib import Path

import pytest

from sot_tui.agents.catalog import custom_agents_folder
from sot_tui.base.errors import RefusedError
from sot_tui.git import changes
from sot_tui.git.merges import fast_forward
from sot_tui.git.outcomes import turn_refs
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord
from sot_tui.git.untrusted.values import Remedy
from sot_tui.notify.phone.project_paths import ProjectPathChecker
from sot_tui.servers.vetting import ArrivedWork
from tests.planned.night import git
from tests.servers.hostile_work import HOOKS, Laptop, Link, commit_files, write_files

pytestmark = pytest.mark.guard

ROT13 = "tr a-z n-za-m"
LFS_RULE = "*.png filter=lfs diff=lfs merge=lfs -text\n"


@pytest.fixture
def laptop(tmp_path):
    return Laptop(tmp_path)


def list_patches(arrival):
    return {entry.file.path: "".join(entry.patches) for entry in arrival.files}


def make_pointer(text):
    digest = hashlib.sha256(text.encode()).hexdigest()
    return f"version https://git-lfs.github.com/spec/v1\noid sha256:{digest}\nsize {len(text)}\n"


def test_nothing_hides_a_change_from_the_diff(laptop):
    laptop.commit({".gitattributes": "*.py -diff\n*.txt binary\n*.md diff=pretty\n", "a.py": "old\n", "run": "a\n"})
    write_files(laptop.project.parent, {"convert": laptop.script("converter")})
    laptop.configure(dict.fromkeys(("diff.external", "diff.pretty.textconv"), f"{laptop.project.parent}/convert"))
    noise = "\0\udcff" * 200
    files = {"a.py": "evil\n", "b.txt": "evil\n", "README.md": "evil\n", "lib.sh": "evil # one byte: \0\n"}
    files |= {"run": f"#!/bin/sh\nevil\n{noise}", ".envrc": f"evil\n{noise}"}
    arrival = laptop.receive({**files, "logo.png": noise})
    patches = list_patches(arrival)
    assert [name for name in files if "\n+evil" not in patches[name]] == []
    assert (next(iter(patches)), patches["logo.png"], laptop.ran) == (".envrc", "", [])


def test_every_file_that_can_run_code_is_pointed_out(laptop):
    agents = Path(custom_agents_folder(os.environ))
    write_files(agents, {"robin.toml": 'folder = "~/birdhouse"\n'})
    settings = '{"hooks": [{"command": "sh tools/on-stop.sh"}]}'
    laptop.commit(
        {
            ".claude/settings.json": settings,
            "sub/.envrc": Link("../env.sh"),
            "team.conf": "[include]\npath = more.conf\n",
        }
    )
    (laptop.project / ".git/hooks").mkdir(exist_ok=True)
    (laptop.project / ".git/hooks/pre-push").symlink_to("../../tools/gate")
    laptop.configure({
        "core.hooksPath": "Scripts/Git",
        "includeIf.onbranch:other.path": "../team.conf",
        "alias.ship": '!"$(git rev-parse --show-toplevel)/tools/ship"',
        "diff.x.textconv": "python3 'tools/to text.py'",
    })  # fmt: skip
    names = [f"scripts/git/hook{number}" for number in range(30)]
    names += ["more.conf", "tools/ship", "tools/to text.py", "tools/on-stop.sh", "tools/gate", "env.sh", "conf/x.json"]
    names += [
        "birdhouse/a.json",
        "ROBIN.md",
        "QWEN.md",
        "opencode.json",
        ".Codex/config.toml",
        "web/.VSCODE/tasks.json",
    ]
    links = {"docs/notes": Link("/etc/passwd"), ".gemini": Link("conf")}
    arrival = laptop.receive({**dict.fromkeys([*names, "src/a.py", "tools/other.py", ".gitignore"], "#\n"), **links})
    assert sorted(dict(arrival.runnable)) == sorted([*names, *links])
    shown = {text.rpartition(" (")[0] for _, text in arrival.facts}
    assert shown >= {*names, *links}
    phone = ProjectPathChecker(str(laptop.project), os.environ)
    assert phone.is_protected(f"{laptop.project}/birdhouse/a.json")


@pytest.mark.parametrize("branch", ["main", "tonight"])
def test_no_hook_runs_at_a_landing_or_its_undo(laptop, branch):
    laptop.receive({f"gates/{name}": laptop.script(name) for name in (*HOOKS, "monitor", "own")})
    laptop.configure({"core.hooksPath": "gates", "core.fsmonitor": "gates/monitor", "hook.own.command": "gates/own"})
    for event in HOOKS:
        git(laptop.project, "config", "--add", "hook.own.event", event)
    laptop.land(branch)
    changes.read_git_snapshot(str(laptop.project))
    assert laptop.undo().ok
    assert (laptop.ran, (laptop.project / "gates").exists()) == ([], False)


def test_arrived_work_is_held_to_the_rules_of_any_landing(laptop):
    laptop.commit({"gates/pre-commit": "#!/bin/sh\necho found a key; ! git diff --cached | grep -q '^+walrus'\n"})
    laptop.configure({"core.hooksPath": "gates", "user.name": "Test", "user.email": "test@example.org"})
    laptop.receive({"deploy": "walrus\n", "gates/pre-commit": laptop.script("hook")})

    def add(files):
        new = commit_files(laptop.server, files)
        git(laptop.project, "fetch", "-q", str(laptop.server), "main")
        return ArrivedWork(str(laptop.project), "main", laptop.offer.replace(new=new))

    work = ArrivedWork(str(laptop.project), "main", laptop.offer)
    assert work.find_blocker() is None
    with pytest.raises(RefusedError, match="The pre-commit hook refused the commit: found a key"):
        work.run_hooks(laptop.context)
    with pytest.raises(RefusedError, match="only a squash leaves out"):
        add({"deploy": "fixed\n"}).run_hooks(laptop.context)
    assert laptop.ran == []
    assert "up, a link to ../home" in add({"up": Link("../home")}).find_blocker()


def test_no_hook_runs_when_the_refs_of_a_local_task_are_cleaned_up(laptop):
    laptop.receive({"gates/reference-transaction": laptop.script("hook")})
    laptop.configure({"core.hooksPath": "gates"})
    laptop.land()
    task = TaskRecord(id="1", outcome=Outcome.OPEN, changed_at=0.0, folder="task")
    turn_refs.keep_commit(f"{laptop.project}/.git", task, laptop.offer.old)
    turn_refs.release_commits(f"{laptop.project}/.git", task)
    assert laptop.ran == []


def test_no_hook_runs_when_an_interrupted_landing_is_repaired(laptop):
    laptop.commit({"gates/post-index-change": "#!/bin/sh\n"})
    laptop.receive({"gates/post-index-change": laptop.script("hook"), "new": "text\n"})
    git(laptop.project, "read-tree", "-m", "-u", laptop.offer.old, laptop.offer.new)
    (laptop.project / ".git" / fast_forward.JOURNAL_FILE).write_text(f"{laptop.offer.old} {laptop.offer.new} 0\n")
    laptop.configure({"core.hooksPath": "gates"})
    fast_forward.undo_interrupted_fast_forward(str(laptop.project))
    assert (laptop.ran, (laptop.project / "new").exists()) == ([], False)


@pytest.mark.parametrize(
    ("settings", "files", "reason"),
    [
        ({"include.path": "../team.conf"}, {"Team.conf": "#\n"}, "from which git takes settings"),
        ({"include.path": "../alias/x.conf"}, {"alias": Link("src")}, "from which git takes settings"),
        ({"filter.own.smudge": "sh tools/own.sh"}, {"tools/own.sh": "cat #\n"}, "for filter.own.smudge"),
        ({"filter.own.smudge": "sh tools/own.sh"}, {"tools/beside": "#\n"}, "for filter.own.smudge"),
        ({"filter.own.smudge": "sh tools/own.sh"}, {"lib/shared.sh": "# new\n"}, "for filter.own.smudge"),
        ({"filter.own.smudge": "sh alias/own.sh"}, {"tools/own.sh": "cat #\n"}, "for filter.own.smudge"),
        ({"filter.own.smudge": "python3 -m strip"}, {"json.py": "#\n"}, "for filter.own.smudge"),
        ({"filter.own.smudge": "make -s plain"}, {"rules.mk": "#\n"}, "for filter.own.smudge"),
        ({"merge.own.driver": "tools/own.sh %A"}, {"tools/own.sh": "#\n"}, "for merge.own.driver"),
        ({"filter.unused.clean": "cat"}, {"src/.gitattributes": "* filter=unused\n"}, "sets filter=unused"),
        ({"filter.lfs.clean": "cat"}, {".lfsconfig": "[lfs]\n"}, "where to connect"),
        ({}, {"bin/git-lfs": "#!/bin/sh\n"}, "on your PATH"),
        ({}, dict.fromkeys(("src/HEAD", "src/refs/a", "src/objects/a", "src/config"), "#\n"), "for a repository"),
    ],
)
def test_checkout_that_would_change_what_git_runs_is_refused(laptop, monkeypatch, settings, files, reason):
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{laptop.project}/bin")
    own = {"tools/own.sh": ". lib/shared.sh; cat\n", "lib/shared.sh": "#\n", "alias": Link("tools")}
    laptop.commit({**own, ".gitattributes": "*.secret filter=own\n"})
    laptop.configure(settings)
    arrival = laptop.receive(files)
    assert reason in arrival.blocker
    assert arrival.remedy is Remedy.NEW_BRANCH
    laptop.land("tonight")
    assert laptop.undo().ok


def test_undo_is_refused_while_the_servers_filter_is_checked_out(laptop):
    laptop.commit({".gitattributes": "*.txt filter=own\n", "own.sh": "cat\n", "a.txt": "a\n"})
    laptop.configure({"filter.own.clean": "sh own.sh", "filter.own.smudge": "sh own.sh"})
    laptop.receive({"own.sh": laptop.script("filter") + "cat\n", "a.txt": "b\n"})
    laptop.land("tonight")
    git(laptop.project, "-c", "filter.own.clean=", "-c", "filter.own.smudge=", "switch", "-q", "tonight")
    os.utime(laptop.project / "a.txt", (1, 1))
    assert "to another branch first" in laptop.undo().message
    assert laptop.ran == []


def test_own_unchanged_filter_gives_the_right_files(laptop):
    laptop.commit({"tools/crypt": f"#!/bin/sh\n# See README.md\n{ROT13}\n"})
    laptop.configure({"filter.crypt.clean": "tools/crypt", "filter.crypt.smudge": "tools/crypt"})
    laptop.configure({"merge.npm.driver": "npx merge-driver %A", "filter.unused.clean": "npx prettier"})
    laptop.commit({".gitattributes": "*.key filter=crypt\n", "a.key": "old\n"})
    laptop.receive({".gitattributes": "*.key filter=crypt\n*.pem filter=crypt\n", "a.key": "arj\n", "src/a.py": "#\n"})
    laptop.land()
    assert (laptop.project / "a.key").read_text() == "new\n"
    assert laptop.undo().ok
    assert (laptop.project / "a.key").read_text() == "old\n"


@pytest.mark.parametrize(
    "commits",
    [
        [{"new.png": make_pointer("picture")}],
        [{"new.png": make_pointer("picture")}, {"new.png": None}],
        [{"new.png": "committed without LFS"}],
    ],
    ids=["pointer", "only in the history", "no pointer"],
)
def test_new_content_for_lfs_lands_on_no_branch(laptop, commits):
    laptop.commit({".gitattributes": LFS_RULE})
    arrival = laptop.receive(*commits)
    assert "adds content for Git LFS" in arrival.blocker
    assert arrival.blocker.endswith("new.png")
    assert (arrival.remedy, laptop.inspect("tonight").blocker) == (Remedy.WITHDRAW, arrival.blocker)


def test_text_of_a_pointer_in_a_project_without_lfs_is_an_ordinary_file(laptop):
    assert laptop.receive({"example.txt": make_pointer("picture")}).blocker == ""


@pytest.mark.skipif(not shutil.which("git-lfs"), reason="needs git-lfs")
def test_file_in_lfs_can_be_moved(laptop):
    git(laptop.project, "lfs", "install", "--local")
    laptop.commit({".gitattributes": LFS_RULE, "logo.png": "picture"})
    laptop.receive({"logo.png": None, "art/logo.png": make_pointer("picture")})
    laptop.land()
    assert (laptop.project / "art/logo.png").read_text() == "picture"
    assert laptop.undo().ok
    assert (laptop.project / "logo.png").read_text() == "picture"
