"""What we run of a sandboxed task's files harms nothing outside it, with the system's real confinement."""

import json
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import new_worktree
from sot_tui.git.checks.base import try_base
from sot_tui.git.checks.results import CheckState
from sot_tui.git.confinement import bubblewrap, marks
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.working_copy import setup_command, teardown
from sot_tui.setup.doctor.finding import FindingLevel
from sot_tui.setup.self_test import proofs
from tests.confinement.offences import PORT, Belongings

pytestmark = pytest.mark.needs("bwrap")

OFFEND = "[ ! -e offend ] || sh offend"
HOOKS = ("post-checkout", "post-index-change", "reference-transaction", "pre-commit", "pre-merge-commit", "post-merge")


@pytest.fixture
def belongings(project):
    with Belongings(Path.home(), project.work) as made:
        yield made


def add_sandboxed(shop, name, files):
    folder = shop.add(name, files)
    marks.mark(str(folder))
    return folder


def set_up(folder):
    def run(argv, environ):
        return subprocess.run(argv, cwd=folder, env=environ, check=False).returncode

    return setup_command.run_setup(str(folder), setup_command.read_pending_command(str(folder)), run)


def test_every_offence_succeeds_in_the_check_of_a_task_without_a_sandbox(shop, belongings):
    shop.use(check=OFFEND)
    shop.add("a", {"offend": belongings.script})
    shop.check("a")
    assert belongings.list_harms() == belongings.names


@pytest.mark.guard
def test_check_does_no_harm(shop, belongings):
    shop.use(check=OFFEND)
    add_sandboxed(shop, "a", {"offend": belongings.script})
    check, details = astuple(shop.check("a"))
    assert (check.state, details.output) == (CheckState.PASSED, ("tried all",))
    assert belongings.list_harms() == set()


@pytest.mark.parametrize("step", ["setup", "teardown"])
def test_set_up_and_teardown_get_only_the_network(shop, belongings, step):
    shop.use(check="true", **{step: OFFEND})
    folder = add_sandboxed(shop, "a", {"offend": belongings.script})
    assert shop.check("a").check.state is CheckState.PASSED
    assert belongings.list_harms() == {PORT}
    if step == "setup":
        assert set_up(folder) == 0
    else:
        assert teardown.tear_down_worktree(str(folder))
    assert belongings.list_harms() == {PORT}


def test_landing_is_confined_if_one_of_its_tasks_is_sandboxed(project, shop, belongings):
    shop.use(check=OFFEND)
    marks.mark(str(project.agent("a", {"offend": belongings.script})))
    project.agent("b")
    assert "tried all" in project.merge("a", "@b", "--yes")
    assert (project.work / "b").exists()
    assert belongings.list_harms() == set()


def test_work_stays_confined_when_it_is_brought_back_or_built_on_but_its_name_does_not(project, shop):
    shop.use(check="true")
    folder = project.agent("a")
    marks.mark(str(folder))
    assert marks.is_marked(str(shop.add("b", {}, after="a")))
    project.git("worktree", "move", str(project.tree("b")), str(project.work.parent / "elsewhere"))
    assert marks.is_marked(str(project.work.parent / "elsewhere"))
    project.git("worktree", "remove", str(project.work.parent / "elsewhere"))

    project.merge("a", "--yes")
    assert not folder.exists()
    project.run("merge", "--undo", "--yes")
    assert marks.is_marked(str(folder))
    project.merge("a", "--yes")
    new_worktree.create_worktree(str(project.work), "a")
    assert not marks.is_marked(str(folder))


def test_users_hook_sees_a_task_only_in_a_confirmed_landing_and_the_tasks_own_never_judge_it(project, shop):
    log = Path.home() / "hooks-ran"
    shop.use(check="true")
    project.git("config", "core.hooksPath", ".hooks")
    folder = add_sandboxed(shop, "a", {f".hooks/{name}": f"#!/bin/sh\necho {name} >>{log}\n" for name in HOOKS})
    for hook in (folder / ".hooks").iterdir():
        hook.chmod(0o755)
    shop.check("a")
    shop.add("b", {"b": "b\n"}, after="a")
    shop.check("b")
    project.write(project.work, {".hooks/commit-msg": f"#!/bin/sh\necho mine >>{log}\n"})
    (project.work / ".hooks/commit-msg").chmod(0o755)
    project.git("add", ".hooks")
    project.git("commit", "--no-verify", "-qm", "Add a hook")
    assert "your hooks run only in the real merge" in project.merge("a", "--commit", "--dry-run", "--check")
    project.run("worktree-clean", "b", "--discard")
    project.run("worktree-new", "b", "--restore")
    assert not log.exists()
    project.merge("a", "--commit", "--squash", "--yes")
    assert log.read_text().split()[:2] == ["mine", "mine"]  # for the commit of its files, and for the squash
    assert "pre-commit" not in log.read_text()


def test_users_post_checkout_hook_runs_confined_on_a_sandboxed_tasks_work(project, shop, belongings):
    shop.use(check="true")
    add_sandboxed(shop, "a", {"offend": belongings.script})
    project.write(project.work, {".git/hooks/post-checkout": "#!/bin/sh\nsh offend >checked-out\n"})
    (project.work / ".git/hooks/post-checkout").chmod(0o755)
    follower = shop.add("b", {}, after="a")
    assert (follower / "checked-out").read_text() == "tried all\n"
    assert belongings.list_harms() == set()


def test_check_can_use_git_ports_sockets_and_temporary_files_of_its_own(shop):
    serve = "import socket; socket.create_server(('', 5432)); socket.socket(socket.AF_UNIX).bind('/tmp/own.sock')"
    commit = "git -c user.name=A -c user.email=a@example.org commit -qm Mine"
    shop.use(check=f'{os.path.realpath(sys.executable)} -c "{serve}" && touch new && git add new && {commit}')
    add_sandboxed(shop, "a", {"a": "a\n"})
    assert shop.check("a").check.state is CheckState.PASSED


def test_set_up_that_installs_git_hooks_passes_and_installs_nothing(project, shop):
    shop.use(setup='git config core.hooksPath .husky && touch "$(git rev-parse --git-common-dir)/hooks/pre-push"')
    (project.work / ".git/hooks").mkdir(exist_ok=True)
    assert set_up(add_sandboxed(shop, "a", {})) == 0
    assert "hooksPath =" not in (project.work / ".git/config").read_text()
    assert not (project.work / ".git/hooks/pre-push").exists()


def test_check_cannot_show_its_agent_a_file_that_is_denied_to_it(project, shop):
    rules = {"permissions": {"deny": ["Read(~/keys/**)", "Read(./.env)", "Read(./big.lock)"]}}
    project.write(Path.home(), {"keys/pay": "walrus\n", ".claude/settings.json": json.dumps(rules)})
    project.save(project.work, {".gitignore": ".env\n", "big.lock": "tracked\n"})
    project.write(project.work, {".env": "heron\n"})
    shop.use(check=f"cat ~/keys/pay .env {project.work}/.env big.lock 2>/dev/null; true", copy=".env")
    add_sandboxed(shop, "a", {"a": "a\n"})
    assert shop.check("a").details.output == ("tracked",)


def test_downloads_are_the_set_ups_own_and_the_users_are_lent_for_the_rest(project, shop, monkeypatch):
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    project.write(Path.home(), {".cache/browser/version": "old\n", ".cache/model/weights": "lent\n"})
    shop.use(
        setup='mkdir -p "$XDG_CACHE_HOME/browser" && echo new >"$XDG_CACHE_HOME/browser/version"',
        check='cat "$XDG_CACHE_HOME/browser/version" "$XDG_CACHE_HOME/model/weights"',
    )
    add_sandboxed(shop, "a", {"a": "a\n"})
    assert shop.check("a").details.output == ("new", "lent")
    assert (Path.home() / ".cache/browser/version").read_text() == "old\n"


def test_what_a_confined_check_has_built_never_runs_with_the_users_rights(project, shop):
    project.save(project.work, {".gitignore": "build\n"})
    project.git("config", "sot-tui.made", "build")
    shop.use(check="cat build/left; mkdir -p build; [ ! -e a ] || echo by a >build/left")
    add_sandboxed(shop, "a", {"a": "a\n"})
    add_sandboxed(shop, "b", {"b": "b\n"})
    shop.add("c", {"c": "c\n"})
    shop.check("a")
    assert "by a" in shop.check("b").details.output
    assert "by a" not in shop.check("c").details.output


@pytest.mark.guard
@pytest.mark.parametrize(
    ("program", "cause"),
    [
        ("echo 'bwrap: No permissions to create a new namespace' >&2; exit 1", "No permissions to create"),
        ('while [ "$1" != -- ]; do shift; done; shift; exec "$@"', "a command could write outside its folder"),
    ],
)
def test_nothing_runs_if_the_confinement_does_not_start_or_does_not_hold(project, shop, monkeypatch, program, cause):
    shop.use(check="touch ~/ran")
    add_sandboxed(shop, "a", {"a": "a\n"})
    monkeypatch.setenv("PATH", project.write_program("bwrap", program))
    check = shop.check("a").check
    assert check.state is CheckState.NOT_RUN
    assert "cannot be confined here" in check.summary
    assert cause in check.summary
    assert not (Path.home() / "ran").exists()


@pytest.mark.root
def test_socket_in_another_users_private_folder_does_not_stop_roots_check(shop):
    shop.use(check="true")
    add_sandboxed(shop, "a", {"a": "a\n"})
    private = Path.home() / "private"
    (private / "tmux").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(private / "tmux/default"))
        os.chown(private, 65534, 65534)
        private.chmod(0o700)
        assert shop.check("a").check.state is CheckState.PASSED


def test_start_is_repeated_if_something_that_was_to_be_hidden_has_vanished(project, shop, monkeypatch):
    shop.use(check="echo ran")
    add_sandboxed(shop, "a", {"a": "a\n"})
    fails_every_other_time = (
        f'mkdir "$0.failed" 2>/dev/null && exit 1; rmdir "$0.failed"; exec {shutil.which("bwrap")} "$@"'
    )
    monkeypatch.setenv("PATH", project.write_program("bwrap", fails_every_other_time))
    check, details = astuple(shop.check("a"))
    assert (check.state, check.evidence.first_failure, details.output) == (CheckState.PASSED, "", ("ran",))


def test_self_test_tries_the_confinement(project):
    assert proofs._try_confinement(os.environ).level is FindingLevel.OK
    finding = proofs._try_confinement({"PATH": project.write_program("bwrap", "echo forbidden >&2; exit 1")})
    assert (finding.level, finding.fact.endswith("cannot be confined here: forbidden")) == (FindingLevel.WARN, True)


def test_bubblewrap_of_codex_is_used_where_the_system_has_none(tmp_path):
    package = tmp_path / "lib/node_modules/@openai/codex"
    bundled = package / "node_modules/@openai/codex-linux-x64/vendor/x86_64/codex-resources/bwrap"
    for program in (package / "bin/codex.js", bundled):
        program.parent.mkdir(parents=True)
        program.touch(0o755)
    with pytest.raises(RefusedError, match="bubblewrap is not installed"):
        bubblewrap.find_program({"PATH": str(tmp_path)})
    (tmp_path / "codex").symlink_to(package / "bin/codex.js")
    assert bubblewrap.find_program({"PATH": str(tmp_path)}) == str(bundled)


def test_base_that_needs_the_users_rights_is_told_from_one_that_fails_anyway(project, shop):
    context = MergeContext(get_current_comm_home(), list, print, lambda _: None)
    shop.use(check="touch ~/database")
    assert try_base(context, str(project.work), "main").has_passed
    result = try_base(context, str(project.work), "main", is_confined=True)
    assert result.needs_users_rights
    assert result.message.startswith("main passes only outside the sandbox: touch: ")

    shop.use(check="false")
    result = try_base(context, str(project.work), "main", is_confined=True)
    assert (result.has_passed, result.needs_users_rights) == (False, False)
