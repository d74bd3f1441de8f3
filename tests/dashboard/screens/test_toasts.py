"""A toast is drawn again on each screen that opens, with the time that it has left."""

from textual.widgets._toast import Toast

from sot_tui.screens.app import SotApp
from tests.support.screens.real_engine import OpenDashboard
from tests.support.screens.scenes import Scene


async def test_toast_when_it_expires_just_as_it_is_drawn_then_the_dashboard_goes_on(monkeypatch):
    made, make = [], Toast.__init__

    def late(toast, notification):
        notification.raised_at -= notification.time_left + 0.000_001
        make(toast, notification)
        made.append(toast)

    monkeypatch.setattr(Toast, "__init__", late)
    app = SotApp(scene := Scene({"a": "o"}))
    async with app.run_test(notifications=True) as pilot:
        opened = OpenDashboard(None, scene, app, pilot)
        app.show_toast("pushed", good=True, secs=600)
        await opened.until(lambda: made and made[0].is_mounted)
        await pilot.press("w")
        await opened.until(lambda: app.screen is not app.nav and not app._notifications)


async def test_toasts_when_they_expire_before_their_timers_then_their_holders_do_not_pile_up():
    """After a day of pushes the list carried thousands of empty holders, and laid each out."""
    app = SotApp(Scene({"a": "o"}))
    async with app.run_test(size=(100, 30), notifications=True) as pilot:
        for number in range(5):
            app.show_toast(f"push {number}", good=True, secs=600)
            await pilot.pause()
            assert len(app.screen.query("ToastHolder")) == len(app.screen.query("Toast")) == 1
            app.clear_notifications()
            await pilot.pause()
