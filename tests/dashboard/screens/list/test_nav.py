"""The nav on a real comm home: glance, click, keys, live changes, the operator's own line."""

import asyncio
from pathlib import Path

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.fleet.values.states import State
from sot_tui.screens.mail.screen import MessagesScreen
from tests.support.screens.real_engine import dashboard, entry, joined_dashboard, put_entries, put_row

DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
WORKING: dict[str, object] = {"state": "working", "floor": "user", "note": "n", "summary": "n"}


def mail_to(home: CommHome, handle: str, *texts: str, sender: str = "someone") -> None:
    for text in texts:
        line = frames.encode_frame(sender, handle, "r", text, format_timestamp(home.clock.now()))
        assert isinstance(inbox.append_lines(home, handle, line), inbox.MessagesAppended)


async def test_list_shows_a_symbol_name_summary_and_mail_for_every_address(comm_home: Path) -> None:
    home = put_entries(
        comm_home,
        asks={"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"},
        ready=DONE,
        busy=WORKING,
        far={"host": "laptop", **DONE},
        gone={"last_seen": "2001-01-01T00:00:00Z", "state": "idle"},
    )
    mail_to(home, "busy", "one", "two")
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.fleet.get_mail("busy").unread == 2)
        lines = {handle: opened.line_of(handle) for handle in ("asks", "ready", "busy", "far", "gone")}
        assert "◆ asks" in lines["asks"]
        assert "Allow Bash?" in lines["asks"]
        assert "✓ ready" in lines["ready"]
        assert "● busy" in lines["busy"]
        assert " 2 unread" in lines["busy"]
        assert "✓ far" in lines["far"]
        assert "Offline" in lines["gone"]
        assert "1 asks, 1 finished" in opened.widget_text("#top")
        assert not opened.widget_text("#lock-banner")
        assert set(opened.lines.line_keys[:2]) == {"asks", "ready"}


async def test_first_and_second_click_both_clear_done_and_nothing_else(comm_home: Path) -> None:
    """WRK-18: both the first click and the second count as viewing the row."""
    home = put_entries(comm_home, aa=DONE, bb=DONE, zz=WORKING)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("zz")
        await opened.pilot.pause()
        before = entry(home, "aa")
        await opened.click_line("aa")
        await opened.until(lambda: opened.fleet.registry_entries["aa"].state is State.IDLE, "the click cleared done")
        wanted = {key: value for key, value in before.items() if key != "done"} | {"state": "idle"}
        assert entry(home, "aa") == wanted
        assert opened.lines.selected_key == "aa"
        await opened.until(lambda: opened.widget_text("#message") == "Marked aa as seen")
        # The second one is on a line that is selected already, where a list of Textual's sends another message.
        opened.nav.select("bb")
        await opened.pilot.pause()
        assert opened.fleet.registry_entries["bb"].is_done
        await opened.click_line("bb")
        await opened.until(
            lambda: opened.fleet.registry_entries["bb"].state is State.IDLE, "the second click cleared done"
        )


async def test_click_on_an_entry_of_another_machine_writes_nothing_and_says_why(comm_home: Path) -> None:
    home = put_entries(comm_home, far={"host": "laptop", **DONE})
    async with joined_dashboard(comm_home) as opened:
        before = entry(home, "far")
        await opened.click_line("far")
        await opened.until(lambda: "its machine clears it" in opened.widget_text("#message"), "a reason")
        assert entry(home, "far") == before
        assert opened.fleet.registry_entries["far"].is_done


@pytest.mark.stress
async def test_palette_offers_the_actions_that_work_here(comm_home: Path) -> None:
    put_entries(comm_home, aa=DONE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("aa")
        await opened.pilot.press("ctrl+p", *"mark seen")
        await opened.until(lambda: "Mark finished work as seen" in opened.screen_text())
        await opened.pilot.press("enter")
        await opened.until(lambda: not opened.fleet.registry_entries["aa"].is_done)


async def test_comm_home_is_shown_even_if_it_cannot_be_fully_set_up(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING)
    (comm_home / "self").rmdir()
    (comm_home / "self").write_text("in the way")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "aa" in opened.lines.line_keys)
        await opened.until(lambda: opened.widget_text("#message"))


async def test_selection_follows_its_address_when_the_order_changes(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING, mm=WORKING, zz=WORKING)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("zz")
        put_entries(comm_home, zz={"state": "blocked", "question": "which?", "summary": "which?"})
        await opened.until(lambda: opened.lines.line_keys[0] == "zz", "zz went to the top")
        assert opened.lines.selected_key == "zz"
        put_entries(comm_home, zz=None)
        await opened.until(lambda: "zz" not in opened.lines.line_keys, "zz left")
        assert opened.lines.selected_key in opened.lines.line_keys


async def test_double_click_opens_the_same_line_after_its_first_click_clears_done(comm_home: Path) -> None:
    put_entries(comm_home, aa=DONE, bb=DONE)
    async with joined_dashboard(comm_home) as opened:
        await opened.click_line("aa", times=2)
        await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen), "the mail")
        assert isinstance(opened.app.screen, MessagesScreen)
        assert opened.app.screen.listing.party == "aa"
        await opened.until(lambda: not opened.fleet.registry_entries["aa"].is_done, "and done is cleared")
        assert opened.fleet.registry_entries["bb"].is_done


NO_TICK_SECS = 3600.0


async def test_file_watch_alone_shows_a_change_on_disk(comm_home: Path) -> None:
    home = put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home, tick_s=NO_TICK_SECS) as opened:
        put_entries(comm_home, aa={"state": "waiting", "waiting": "for CI", "summary": "for CI"}, new=DONE)
        await opened.until(lambda: "for CI" in opened.screen_text() and "new" in opened.lines.line_keys)
        mail_to(home, "aa", "hello")
        await opened.until(lambda: opened.fleet.get_mail("aa").unread == 1)


async def test_polling_alone_shows_a_change_on_disk_if_the_watch_is_broken(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home) as opened:
        (comm_home / "read").rmdir()
        await opened.until(lambda: [fault for fault in opened.fleet.service_failures if fault.service == "watch"])
        put_entries(comm_home, new=DONE)
        await opened.until(lambda: "new" in opened.lines.line_keys)


async def test_recreated_folder_is_watched_again(comm_home: Path) -> None:
    """A watched folder that is removed is silent for ever, even when another one takes its name."""
    home = put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home, tick_s=NO_TICK_SECS) as opened:
        (comm_home / "inbox").rename(comm_home / "gone")
        (comm_home / "inbox").mkdir(mode=0o700)
        for number in range(1, 4):
            mail_to(home, "aa", "one more")
            await opened.until(lambda number=number: opened.fleet.get_mail("aa").unread == number)  # type: ignore[misc]


async def test_operator_joins_by_the_usual_rules_when_a_dashboard_opens(comm_home: Path) -> None:
    async with joined_dashboard(comm_home) as opened:
        assert opened.fleet.operator == "operator-box"
        said = entry(opened.home, "operator-box")
        assert said["workspace_id"] == ""
        assert said["root"] == str(comm_home)
        assert not {"floor", "dialog", "question", "waiting", "done", "note", "state"} & said.keys()
        own = comm_home / "self" / "operator-box.txt"
        assert own.read_text().splitlines()[0] == "operator-box"
        assert own.stat().st_mode & 0o777 == 0o600
        assert (comm_home / "inbox-lock-manager").exists()
        assert "◇ You" not in opened.screen_text()


async def test_operator_rejoins_after_the_registry_is_recreated(comm_home: Path) -> None:
    """WRI-22: a registry that was set aside is replaced by an empty one, and nobody stays unlisted for long."""
    async with joined_dashboard(comm_home) as opened:
        (comm_home / "registry.json").rename(comm_home / "aside.json")
        await opened.until(lambda: opened.widget_text("#registry-banner"))
        ensure_comm_home(opened.home)
        await opened.until(lambda: not opened.widget_text("#registry-banner"))
        await opened.until(lambda: opened.fleet.operator in opened.fleet.registry_entries)


async def test_open_dashboard_stamps_the_operator_and_nothing_else(comm_home: Path) -> None:
    """The entry is stamped while the dashboard runs; it has no work-state facts, and stamping adds none."""
    async with joined_dashboard(comm_home, stamp_s=0.1) as opened:
        before = entry(opened.home, "operator-box")
        put_entries(comm_home, operator_box={**before, "last_seen": "2001-01-01T00:00:00Z", "status_at": None})
        await opened.until(lambda: str(entry(opened.home, "operator-box")["last_seen"]) > "2002")
        after = entry(opened.home, "operator-box")
        assert {**after, "last_seen": "", "status_at": None} == {**before, "last_seen": "", "status_at": None}


async def test_operator_takes_the_address_that_the_settings_name(comm_home: Path) -> None:
    config = comm_home.parent / "config" / "sot"
    config.mkdir()
    (config / "tui.toml").write_text('operator = "anna"\nfuture = 1\n')
    async with joined_dashboard(comm_home) as opened:
        assert opened.fleet.operator == "anna"
        await opened.until(lambda: "the key 'future' is not known" in opened.widget_text("#message"))


async def test_operator_does_not_take_the_address_of_a_terminal_and_says_so(comm_home: Path) -> None:
    put_entries(comm_home, operator_box={"workspace_id": "ws-1"})
    put_row(comm_home, "ws-1", "operator-box")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "is held by a row" in opened.widget_text("#message"))
        assert opened.fleet.operator == ""
        assert entry(opened.home, "operator-box")["workspace_id"] == "ws-1"


async def test_empty_list_says_how_to_begin(comm_home: Path) -> None:
    async with joined_dashboard(comm_home) as opened:
        text = opened.screen_text()
        assert "No agents yet" in text
        assert "Press n and type its task" in text
        put_entries(comm_home, aa=WORKING)
        await opened.until(lambda: "No agents yet" not in opened.screen_text())


@pytest.mark.parametrize(
    "damage",
    [b"", b"{", b'{"agents": []}', b"{} {}", b"not json", None],
    ids=["empty", "truncated", "no-object", "two-documents", "garbage", "missing"],
)
@pytest.mark.guard
@pytest.mark.local_disk  # without a machine id the home service keeps restarting, and makes a missing registry anew
async def test_unreadable_registry_is_reported_and_the_last_good_list_stays(
    comm_home: Path, damage: bytes | None
) -> None:
    """WRI-21: an unreadable registry is reported and left for a person to repair."""
    put_entries(comm_home, aa=WORKING)
    path = comm_home / "registry.json"
    async with joined_dashboard(comm_home) as opened:
        whole = path.read_bytes()
        if damage is None:
            path.unlink()
        else:
            path.write_bytes(damage)
        await opened.until(lambda: opened.widget_text("#registry-banner"))
        banner = opened.widget_text("#registry-banner")
        assert "FAILED: the registry could not be read; nothing was listed" in banner
        # With no file there is nothing to move: the advice would end in an error of `mv`.
        help_is = f"move {path} aside" if damage is not None else "the next join makes it anew"
        assert help_is in banner.replace("\n", " ")
        assert "The list below is" in banner
        assert "aa" in opened.lines.line_keys
        assert "No agents yet" not in opened.screen_text()
        await opened.pilot.press("d", "space")
        assert path.exists() is (damage is not None)
        assert damage is None or path.read_bytes() == damage
        path.write_bytes(whole)
        await opened.until(lambda: not opened.widget_text("#registry-banner"))


async def test_file_in_place_of_the_comm_home_is_reported_and_no_lock_is_shown_as_held(
    comm_home: Path,
) -> None:
    """What cannot be looked at is not known to be held, and moving a registry aside that is not there mends nothing."""
    put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home) as opened:
        comm_home.rename(f"{comm_home}.away")
        comm_home.write_text("a file")
        try:
            await opened.until(lambda: "Status updates wait for a lock." in opened.widget_text("#lock-banner"))
            banner = opened.widget_text("#registry-banner").replace("\n", " ")
            assert f"{comm_home} is no folder, and has to be moved aside first — run sot-tui join " in banner
            assert "registry.json" not in banner
            assert "Address book unreadable" in opened.screen_text()
            assert " held" not in opened.screen_text()
            await opened.pilot.press("l")
            await opened.until(lambda: "unread for" in opened.screen_text())
            assert "held" not in opened.screen_text().replace("HELD BY", "")
        finally:
            comm_home.unlink()
            Path(f"{comm_home}.away").rename(comm_home)


async def test_nobody_joins_and_nothing_is_written_if_the_registry_is_unreadable_at_start(
    comm_home: Path,
) -> None:
    comm_home.mkdir(mode=0o700)
    path = comm_home / "registry.json"
    path.write_bytes(b"")
    async with dashboard(comm_home) as opened:
        await opened.until(lambda: "FAILED: the registry could not be read" in opened.widget_text("#registry-banner"))
        await opened.until(lambda: "you are not joined" in opened.widget_text("#message"))
        assert "Agents cannot be listed" in opened.screen_text()
        assert path.read_bytes() == b""


@pytest.mark.guard
async def test_different_protocol_version_is_reported_prominently(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING)
    path = comm_home / "registry.json"
    async with joined_dashboard(comm_home) as opened:
        path.write_text(path.read_text().replace('"protocol_version": 1', '"protocol_version": 2'))
        await opened.until(lambda: "protocol version 2" in opened.widget_text("#registry-banner"))


@pytest.mark.guard
@pytest.mark.local_disk
async def test_failed_service_is_reported_and_restarts(comm_home: Path) -> None:
    put_entries(comm_home, aa=WORKING)
    async with joined_dashboard(comm_home) as opened:
        (comm_home / "read").rmdir()
        await opened.until(lambda: [fault for fault in opened.fleet.service_failures if fault.service == "watch"])
        await opened.until(lambda: "watch:" in opened.widget_text("#message"))
        (comm_home / "read").mkdir()
        await opened.until(lambda: not opened.fleet.service_failures)


async def test_help_names_the_keys_that_work_here(comm_home: Path) -> None:
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("question_mark")
        assert "Start an agent." in opened.screen_text()
        await opened.pilot.press("escape")
        assert opened.app.screen is opened.nav


async def test_quit_ends_the_app(comm_home: Path) -> None:
    async with joined_dashboard(comm_home) as opened:
        await opened.pilot.press("q")
        await asyncio.sleep(0)
        assert not opened.app.is_running or opened.app._exit
