"""Five finished agents in one project, with the plans and the queue that an engine would report for them."""

from itertools import product

from sot_tui.engine.client import (
    MergeDigest,
    MergeOutputTail,
    MergePreview,
    MergePreviews,
    MergeUndoPreview,
    MergeVariantPreview,
    MethodForecast,
    PlanMergeUndo,
    PreviewMerges,
    ReadMergeOutput,
    UserConfirmedMergePlan,
)
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.git.merges.pending.expectation import LandingForecast
from tests.support.screens.scenes import Scene

COMMIT_SUBJECTS = {
    "coupons": "Expire coupons at midnight",
    "invoices": "Split invoices by rate",
    "ledger": "Store amounts in cents",
    "search": "Rank exact matches first",
    "tax": "Add the 7% rate",
}
NAMES = list(COMMIT_SUBJECTS)
PASSING = ("tests/test_cart.py ............ [ 41%]", "tests/test_coupons.py ........ [ 68%]", "tests/test_totals.py ..")
FAILING = ("FAILED tests/test_ledger.py::test_sum - KeyError: 'amount'", "1 failed, 213 passed in 8.31s")
PROMPT = (
    "The check `make test` fails on wt/ledger merged with main, which has newer commits. Please run `git merge main` "
    "in your folder, fix the failure and commit. Do not change main itself. From its output:\n"
) + "".join(f"\n> {line}" for line in FAILING)


def describe(name, method, clean, commits):
    has_leftovers = name == "coupons"
    conflicts = name == "tax"
    removes = clean and (commits or not has_leftovers)
    facts = [
        ("Check", "make test"),
        ("First", "Commits 1 uncommitted file: notes.md" * commits),
        ("Adds", "1 commit, 3 files, +61 -18"),
        ("", COMMIT_SUBJECTS.get(name, name)),
        ("Conflicts", "rates.py" if conflicts else "None"),
        ("Left out", "1 file not committed: notes.md" * (has_leftovers and not commits)),
        ("Ends", f"shop/{name}" * removes),
        ("Removes" if removes else "Keeps", f"Branch wt/{name} and /src/shop-wt-{name}"),
    ]
    facts = tuple(fact for fact in facts if fact[1])

    def find(*labels):
        return tuple(position for position, (label, _) in enumerate(facts) if label in labels)

    digest = MergeDigest(
        added=("1 commit", "3 files, +61 -18"),
        ends=f"shop/{name}" * removes,
        routine=find("", "Adds", "Ends", "Removes", "Keeps") + (() if conflicts else find("Conflicts")),
        commands=find("Check"),
        conflicts=find("Conflicts"),
    )
    return MergeVariantPreview(
        method, clean, commits, f"{method.capitalize()} wt/{name} into main", facts, digest=digest,
        removes_worktree=removes, blocker=f"wt/{name} conflicts with main" * conflicts, has_conflicts=conflicts,
    )  # fmt: skip


def forecast_all_methods(forecast):
    return tuple(MethodForecast(method, forecast, forecast) for method in ("merge", "squash", "rebase"))


def preview(key):
    name = key.removeprefix("row:shop-wt-")
    folder = f"/src/shop-wt-{name}"
    leftovers = "1" * (name == "coupons")
    forecast = LandingForecast(changelogs=("CHANGELOG.md",), merged_changelogs=("CHANGELOG.md",))
    if describe(name, "merge", clean=True, commits=False).has_conflicts:
        forecast = LandingForecast(("shop/tax.py",), ("row:shop-wt-coupons",))
    choices = product(("merge", "squash", "rebase"), (True, False), {False, bool(leftovers)})
    return MergePreview(
        key, f"shop/{name}", folder,
        UserConfirmedMergePlan(
            key, name, folder, "/src/shop", f"wt/{name}", "1" * 40, "main", check="pytest", uncommitted=leftovers
        ),
        descriptions=tuple(describe(name, *choice) for choice in choices), default_method="merge",
        commit_message="Update notes.md", branches=("main", "release/2.4", "wt/tax"), can_combine=True,
        method_forecasts=forecast_all_methods(forecast), check_secs=41,
    )  # fmt: skip


class MergeScene(Scene):
    def __init__(self):
        async def plan(command):
            return MergePreviews(tuple(map(preview, command.agents)))

        async def read_output(command):
            return MergeOutputTail(FAILING, PROMPT) if command.id == "ledger" else MergeOutputTail(PASSING)

        super().__init__({f"shop-wt-{name}": f"+ {text}" for name, text in COMMIT_SUBJECTS.items()})
        self.answers |= {PreviewMerges: plan, ReadMergeOutput: read_output}
        self.answers[PlanMergeUndo] = MergeUndoPreview(error="There is no merge to undo")

    def show_running_queue(self, now):
        results = {
            "coupons": (MergeState.MERGED, "Merged wt/coupons into main", 130),
            "invoices": (MergeState.MERGED, "Merged wt/invoices into main", 70),
            "ledger": (MergeState.FAILED, "The check failed (exit 2)", 20),
            "search": (MergeState.RUNNING, "Checking", 12),
            "tax": (MergeState.WAITING, "", 190),
        }
        merges = {
            name: MergeQueueEntry(
                name, f"row:shop-wt-{name}", f"shop/{name}", f"wt/{name}", "main", "/src/shop", "batch", state, text,
                now - age, has_fix_prompt=state is MergeState.FAILED,
            )
            for name, (state, text, age) in results.items()
        }  # fmt: skip
        for name in ("coupons", "invoices"):
            self.put(f"shop-wt-{name}", "o")
        self.show(self.fleet.replace(merges=merges))
