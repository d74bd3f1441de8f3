"""A view that is scrolled up keeps its place when the terminal is reflowed."""

from tests.support.polling import eventually
from tests.support.screens.fake_viewer import FakeViewer
from tests.terminals.unit.test_terminal_view import TerminalApp, create_machine


async def test_scrolled_view_stays_near_its_text_when_the_terminal_is_widened():
    client, _ = create_machine()
    viewer = FakeViewer(b"".join(b"line %03d is wrapped\r\n" % number for number in range(200)), (10, 24))
    app = TerminalApp(client)
    async with app.run_test():
        app.view.attach_viewer(viewer)
        await eventually(lambda: "line 199" in app.view.visible_text, "the end is shown")
        app.view.move_by_lines(-180)
        await eventually(lambda: "line 100" in app.view.visible_text, "the middle is shown")
        await viewer.resize(30, 24)
        await eventually(lambda: "line 100 is wrapped" in app.view.visible_text, "the middle is shown again")
