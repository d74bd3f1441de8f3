"""A simulated morning, for the README's picture."""

from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.fleet.planned.conditions import AFTER, MERGED, StartCondition
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import Absence
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene

ACTIVITIES = {
    "infra-wt-clean": "? rm -r build && make build",
    "shop-wt-tax": "+ Tax is rounded per line.",
    "shop-wt-coupons": "+ Coupons now expire.",
    "shop-wt-reminders": "+ A reminder is sent a day before.",
    "docs-wt-links": "+ Every link works again.",
}
WAITING = (
    ("invoices", "Show tax on invoices", StartCondition(AFTER, name="shop/tax"), "held: shop/tax failed its check"),
    ("old-api", "Remove the old API", StartCondition(MERGED, name="shop/coupons"), ""),
)


def build_morning_scene() -> Scene:
    scene, checks = Scene({}), {}
    for number, (name, activity) in enumerate(ACTIVITIES.items()):
        scene.put(name, activity, age=(8 - number) * 3600)
        if activity.startswith("+"):
            at = get_roster(scene.fleet).find_in_terminal(name).status(NOW).since
            checks[f"row:{name}"] = WorkCheck(CheckState.PASSED, at=at, turn=at, finished_at=at, merge_order=at)
    failure = {"state": CheckState.FAILED, "summary": "FAILED test_tax.py::test_half_cent"}
    checks["row:shop-wt-tax"] = checks["row:shop-wt-tax"]._replace(**failure)
    planned = {
        f"task:{name}": PlannedTask(
            f"task:{name}", text, "/src/shop", "/src/shop", name, name, "claude", when, note=note, is_held=bool(note)
        )
        for name, text, when, note in WAITING
    }
    scene.show(scene.fleet._replace(checks=checks, planned=planned, absence=Absence(NOW - 34500, NOW)))
    return scene
