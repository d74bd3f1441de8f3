"""What did not land goes back to its agents in order, and lands in the next round."""

import pytest

from tests.planned.night import Night, git
from tests.planned.short_waits import NO_PLUGIN
from tests.reviews.repos import review_folder
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, NO_PLUGIN]

RESOLVE = """branch=$(sed -n 's/.*`git merge \\([^`]*\\)`.*/\\1/p' | head -1); name=${PWD##*-wt-}
if [ -z "$branch" ]; then echo "rates = $name" >rates; echo work >$name; exit; fi
echo "$name $branch" >>~/merges
git merge $branch || { echo "$(git show $branch:rates) $name" >rates; git commit -qam Resolve; }
"""


def test_no_resolution_undoes_another_when_conflicts_are_sent_back_together(machine):
    night = Night(machine)
    night.use_script_as_agent()
    agent = machine.home / ".local/bin/claude"
    agent.write_text(
        agent.read_text().replace("run(command, shell=True", "run('sh ~/job', input=command.encode(), shell=True")
    )
    machine.write("job", RESOLVE)
    (night.project / "rates").write_text("rates =\n")
    git(night.project, "add", "rates")
    git(night.project, "commit", "-qm", "Add the rates")
    machine.start()
    for name in "abcd":
        night.plan(name, f"Add the rate {name}.\nIt applies from today.")
    night.wait_for(**dict.fromkeys("abcd", "passed"))

    def land(*args):
        return preloaded.run(
            [machine.commands / "sot-tui", "merge", "--passed", "--yes", *args],
            cwd=night.project, check=False, capture_output=True, text=True,
        ).stdout  # fmt: skip

    assert "Sent 3 back; 2 wait for the one before" in land("--ask-agent")
    merges = machine.home / "merges"
    until(lambda: merges.exists() and len(merges.read_text().splitlines()) == 3, night.describe)
    order = [line.split() for line in merges.read_text().splitlines()]
    assert [branch for _, branch in order] == ["main", *(f"wt/{name}" for name, _ in order[:2])]
    until(lambda: [line["check"]["conflicts"] for line in night.lines().values() if line["check"]] == [[]] * 3)
    last = order[2][0]
    assert [file.path for file in review_folder(night.tree(last)).files] == [last, "rates"]  # nobody has read either

    assert "3 land together" in " ".join(land().split())
    assert sorted((night.project / "rates").read_text().split()) == ["=", *"abcd", "rates"]
    subjects = git(night.project, "log", "--first-parent", "--format=%s", "-4").splitlines()
    sent_back = sorted(name for name, _ in order)
    (first,) = set("abcd").difference(sent_back)  # the tasks run side by side, and the first to finish lands first
    assert sorted(subjects) == [f"Add the rate {first}", *(f'Merge "Add the rate {name}"' for name in sent_back)]
