"""What counts as rejected work, and what a move refuses or saves, without a daemon."""

import os

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.git.checkout import find_checkout
from sot_tui.git.decisions import chaining, guard, obstacles, recording
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.values import Decision


@pytest.fixture
def chain(repo):
    """The task b follows the task a."""
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    repo.set_origin("b", "wt/a", repo.head("a"))
    repo.commit(repo.b, {"b": "b\n"})
    return repo


def add_task(repo, name, base):
    repo.git("worktree", "add", "-b", f"wt/{name}", repo.tree(name), base)
    repo.set_origin(name, base, repo.tip(base))
    repo.commit(repo.tree(name), {name: f"{name}\n"})
    return str(repo.tree(name))


def reject(repo, name):
    snapshot = recording.take_snapshot(os.environ, str(repo.tree(name)))
    work = recording.describe_work(snapshot, is_rejected=True)
    DECISION_FILE.save(
        repo.home.disk, os.environ, {name: Decision(rejected_version=snapshot.require_version(), work=work)}
    )


def read_rejection(repo, name):
    return guard.read_rejection(repo.home.disk, find_checkout(str(repo.tree(name))), "main")


@pytest.mark.guard
def test_rejected_work_is_recognised_after_its_branch_is_deleted(chain):
    reject(chain, "a")
    chain.git("worktree", "remove", chain.a)
    chain.git("branch", "-D", "wt/a")
    assert "builds on wt/a, which you rejected" in read_rejection(chain, "b")


@pytest.mark.guard
def test_rejection_covers_the_commit_that_the_task_had_before_an_amend(chain):
    chain.git("commit", "--amend", "-m", "Better", at=chain.a)
    reject(chain, "a")
    assert "builds on wt/a, which you rejected" in read_rejection(chain, "b")


@pytest.mark.guard
def test_task_whose_branch_the_rejected_one_has_merged_may_still_land(repo):
    repo.git("merge", "--no-edit", "wt/a", at=repo.b)
    reject(repo, "b")
    assert read_rejection(repo, "a") is None


def test_move_does_not_overwrite_an_ignored_file(chain):
    chain.write(chain.main, {"data.o": ""})
    chain.git("add", "--force", "data.o")
    chain.commit(chain.main, {"data.o": "theirs\n"})
    chain.write(chain.b, {"data.o": "mine\n"})
    reject(chain, "a")
    with pytest.raises(RefusedError, match=r"data\.o would be overwritten"):
        obstacles.remove_obstacle(chain.context, str(chain.b))
    assert (chain.b / "data.o").read_text() == "mine\n"


def test_move_saves_the_staged_version_of_a_file_that_was_edited_again(chain):
    chain.write(chain.b, {"b": "staged\n"})
    chain.git("add", "b", at=chain.b)
    chain.write(chain.b, {"b": "edited\n"})
    reject(chain, "a")

    remedy = obstacles.remove_obstacle(chain.context, str(chain.b))

    assert ([task.base for task in remedy.moved], (chain.b / "b").read_text()) == (["main"], "edited\n")
    saved = chain.git("for-each-ref", "--format=%(refname)", "refs/sot-tui").split()
    assert "staged" in {chain.git("show", f"{ref}:b") for ref in saved if "b" in chain.files(ref)}


def test_task_below_a_follower_is_not_moved_while_its_agent_works(chain):
    follower = add_task(chain, "c", "wt/b")
    reject(chain, "a")
    chain.occupants.append(AgentOrShellInFolder("b", str(chain.b), in_turn=True))
    before = chain.tip("wt/b")
    with pytest.raises(RefusedError, match="b has not finished its turn"):
        obstacles.remove_obstacle(chain.context, follower)
    assert chain.tip("wt/b") == before


@pytest.mark.guard
@pytest.mark.parametrize("unfit", ["a", "b", "c"])
def test_no_task_is_moved_while_one_of_the_chain_is_in_the_middle_of_a_merge(chain, unfit):
    last = add_task(chain, "c", "main")
    chain.commit(chain.main, {"news": "x\n"})
    chain.git("merge", "--no-commit", "--no-ff", "main", at=chain.tree(unfit))
    before = chain.git("for-each-ref", "refs/heads")
    with pytest.raises(RefusedError, match=f"wt/{unfit} has to finish"):
        chaining.go_on_from(chain.context, last, [str(chain.b)], [])
    assert chain.git("for-each-ref", "refs/heads") == before
