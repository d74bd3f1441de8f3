"""A plan counts the commits that then travel."""

import pytest

from tests.servers.direct_server import server

__all__ = ["server"]

MANY_COMMITS = """
for i in $(seq 210); do
  printf 'commit refs/heads/main\\ncommitter A <a@example.org> 1 +0000\\ndata 0\\n'
  [ $i != 1 ] || echo 'from refs/heads/main^0'
done | git fast-import --quiet
"""


def send_and_count(server, branch="main", **options):
    """Return how many commits the copy has received. It keeps each pack, so one that it had counts as well."""

    def list_packs():
        return set(server.copy.glob(".git/objects/pack/*.idx"))

    (server.machine.home / ".gitconfig").write_text("[receive]\nunpackLimit = 1\n")
    before = list_packs()
    server.send(branch, **options)
    assert server.has_arrived(branch)
    listings = (server.sh(f"git verify-pack -v {pack}", at=server.copy) for pack in list_packs() - before)
    return sum(listing.count(" commit ") for listing in listings)


def test_first_proposal_counts_the_whole_history(server):
    server.sh(MANY_COMMITS + "git replace --graft HEAD~")
    assert "Your main, with 211 commits" in dict(server.locate_copy().describe())["Sends"]
    assert send_and_count(server) == 211


@pytest.mark.parametrize(
    ("script", "branch", "count"),
    [
        ("true", "main", 0),
        ("git reset -q --hard HEAD~", "main", 0),
        ("git commit -q --amend -m Reworded", "main", 1),
        ("git checkout -qb base HEAD~2; save three; git rebase -q base main", "main", 3),
        ("git checkout -qb topic; save three", "topic", 1),
        ("git branch old HEAD~", "old", 0),
        (MANY_COMMITS, "main", 210),
    ],
    ids=["same", "reset", "amend", "rebase", "other branch", "older branch", "many"],
)
def test_later_plan_counts_what_the_copy_lacks(server, script, branch, count):
    server.sh("save one; save two")
    server.send()
    server.sh(script)
    assert (server.count_unsent(branch), send_and_count(server, branch)) == (count, count)


@pytest.mark.parametrize("own_work", ["save own", MANY_COMMITS], ids=["one", "many"])
def test_servers_own_commits_do_not_make_the_history_travel_again(server, own_work):
    server.sh("save one")
    server.send()
    server.sh(own_work, at=server.copy)
    server.sh("save two")
    assert (server.count_unsent(), send_and_count(server, sets_own_work_aside=True)) == (1, 1)


@pytest.fixture
def shallow(server):
    server.sh("save one; git branch old; save two; save three; git checkout -q old; save four; git checkout -q main")
    server.sh("mv shop origin; git clone -q --depth 2 file://$PWD/origin shop", at=server.project.parent)
    assert (server.locate_copy().commit_count, send_and_count(server)) == (2, 2)
    return server


@pytest.mark.parametrize(
    ("script", "count"),
    [
        ("save five", 1),
        ("git fetch -q --unshallow; save five", 1),
        ("git fetch -q --unshallow origin main old:old; git merge -q --no-edit old", 4),
        ("(cd ../origin; save five; save six); git fetch -q --depth 1; git reset -q --hard origin/main", 1),
    ],
    ids=["commit", "deepened", "merge from below the cut", "cut again"],
)
def test_shallow_clone_counts_what_it_sends(shallow, script, count):
    shallow.sh(script)
    assert (shallow.count_unsent(), send_and_count(shallow)) == (count, count)
