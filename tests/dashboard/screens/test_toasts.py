"""A toast is drawn again on each screen that opens, with the time that it has left."""

from textual.widgets._toast import Toast

from sot_tui.screens.app import SotApp
from tests.support.screens.real_engine import OpenDashboard
from tests.support.screens.scenes import Scene


async def test_dashboard_survives_a_toast_that_expires_as_it_is_drawn(monkeypatch):
    made = []
    make = Toast.__init__

    def late(toast, notification):
        notification.raised_at -= notification.time_left + 0.000_001
        make(toast, notification)
        made.append(toast)

    monkeypatch.setattr(Toast, "__init__", late)
    scene = Scene({"a": "o"})
    app = SotApp(scene)
    async with app.run_test(notifications=True) as pilot:
        opened = OpenDashboard(None, scene, app, pilot)
        app.show_toast("pushed", succeeded=True, secs=600)
        await opened.until(lambda: made and made[0].is_mounted)
        await pilot.press("w")
        await opened.until(lambda: app.screen is not app.nav and not app._notifications)


async def test_holders_do_not_pile_up_when_toasts_expire_before_their_timers():
    """After a day of pushes the list carried thousands of empty holders, and laid each out."""
    app = SotApp(Scene({"a": "o"}))
    async with app.run_test(size=(100, 30), notifications=True) as pilot:
        for number in range(5):
            app.show_toast(f"push {number}", succeeded=True, secs=600)
            await pilot.pause()
            assert len(app.screen.query("ToastHolder")) == len(app.screen.query("Toast")) == 1
            app.clear_notifications()
            await pilot.pause()
