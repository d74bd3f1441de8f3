"""Who pushes otherwise than this environment says: an engine that was left behind, or a `notifyd`, and what is said."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import running_senders, settings
from sot_tui.notify.notifier_status import PhonePushStatus
from sot_tui.notify.running_senders import PushSenderProcess, PushTopicMatch
from sot_tui.notify.settings import PushTarget
from sot_tui.setup.doctor import notifier_checks
from sot_tui.setup.doctor.finding import FindingLevel
from tests.notify.notifyd_process import Notifyd
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.test_standing import info, ran
from tests.support.forking import preloaded
from tests.support.screens.real_engine import put_entries

SOTD = str(Path(sys.executable).with_name("sotd"))
DEADLINE_SECS = 60.0
SECRET = "SECRET-topic"
TOKEN = "SECRET-token"


def url(topic: ScriptedNtfy, name: str = SECRET) -> str:
    return f"{topic.url}/{name}"


def all_here(**more: str) -> tuple[PushSenderProcess, ...]:
    return running_senders.list_running_push_senders(get_current_comm_home(), {**os.environ, **more})


@contextmanager
def sotd(**more: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a daemon, as one that a dashboard left behind, until it has said what it began with."""
    daemon = preloaded.popen([SOTD, "run"], env={**os.environ, "SOT_SELF_HOST": "box", **more})
    try:
        end = time.monotonic() + DEADLINE_SECS
        while not any(one.pid == daemon.pid for one in all_here()):
            assert time.monotonic() < end, "it never said what it began with"
            time.sleep(0.05)
        yield daemon
    finally:
        daemon.terminate()
        daemon.wait()


def unlike(**more: str) -> list[tuple[str, str, str]]:
    found = json.loads(ran("doctor", "--json", **more))["findings"]
    return [
        (one["level"], one["fact"], one["step"]) for one in found if "keeps the settings it started with" in one["fact"]
    ]


def test_info_and_doctor_report_a_daemon_with_an_outdated_topic_and_how_to_fix_it(
    comm_home: Path, topic: ScriptedNtfy
) -> None:
    put_entries(comm_home)
    with sotd(STEWARD_NTFY_URL=url(topic), STEWARD_NTFY_TOKEN=TOKEN) as daemon:
        who = f"the background service (pid {daemon.pid})"
        same = {"STEWARD_NTFY_URL": url(topic), "STEWARD_NTFY_TOKEN": TOKEN}
        assert unlike(**same) == []
        assert f"senders                   {who} uses the same topic as this shell\n" in ran("info", **same)
        words = "uses a different topic or token than this shell"
        for other in ({"STEWARD_NTFY_URL": url(topic, "another")}, {"STEWARD_NTFY_TOKEN": "another"}):
            ((level, fact, step),) = unlike(**(same | other))
            assert (level, fact, step) == (
                "warn",
                f"{who} {words}; it keeps the settings it started with",
                f"kill {daemon.pid} && sot-tui",
            )
        assert f"senders                   {who} {words}\n" in ran("info", STEWARD_NTFY_URL=url(topic, "another"))
        ((level, fact, _),) = unlike()
        assert (level, f"{who} has a topic, but this shell has none" in fact) == ("ok", True)
        said = ran("info") + ran("doctor") + ran("info", "--json")
        kept = "".join(
            one.read_text(errors="replace")
            for one in Path(os.environ["XDG_STATE_HOME"]).rglob("*")
            if one.is_file() and not one.is_symlink()
        )
        assert SECRET not in said + kept
        assert TOKEN not in said + kept
        (record,) = Path(os.environ["XDG_STATE_HOME"]).rglob("notifier.json")
        assert record.stat().st_mode & 0o777 == 0o600
    assert all_here() == ()
    assert info()["serving"] == []


def test_daemon_without_a_sender_is_reported_if_this_environment_has_one(comm_home: Path, topic: ScriptedNtfy) -> None:
    put_entries(comm_home)
    with sotd() as daemon:
        assert unlike() == []
        ((level, fact, _),) = unlike(STEWARD_NTFY_URL=url(topic))
        assert level == "warn"
        assert f"the background service (pid {daemon.pid}) has no topic, but this shell has one" in fact
        assert info()["serving"] == [{"pid": daemon.pid, "what": "daemon", "sends": "as here", "settings": None}]


def test_record_of_a_daemon_is_updated_when_its_topic_is_set_later(comm_home: Path, topic: ScriptedNtfy) -> None:
    secret = comm_home.parent / "topic"
    environ = {**os.environ, "STEWARD_NTFY_URL_FILE": str(secret)}
    home = put_entries(comm_home)
    assert running_senders.resolve_engine_push_topic(home, environ, "daemon") is None
    assert [one.sends for one in all_here(STEWARD_NTFY_URL=url(topic))] == [PushTopicMatch.NOWHERE]
    secret.write_text(url(topic))
    assert running_senders.resolve_engine_push_topic(home, environ, "daemon") == PushTarget(url(topic), "")
    (record,) = Path(os.environ["XDG_STATE_HOME"]).rglob("notifier.json")
    written = record.stat().st_ino
    assert running_senders.resolve_engine_push_topic(home, environ, "daemon") == PushTarget(url(topic), "")
    assert record.stat().st_ino == written  # it is asked for again and again, and says the same
    assert [one.sends for one in all_here(STEWARD_NTFY_URL=url(topic))] == [PushTopicMatch.AS_HERE]


def test_daemon_that_reads_other_settings_is_reported_with_their_location(comm_home: Path) -> None:
    put_entries(comm_home)
    with sotd(XDG_CONFIG_HOME="/elsewhere") as daemon:
        ((level, fact, step),) = unlike()
        assert (level, step) == ("warn", f"kill {daemon.pid} && sot-tui")
        assert "reads its quiet hours from /elsewhere/sot/tui.toml" in fact
        assert "; its settings are /elsewhere/sot/tui.toml\n" in ran("info")


def test_notifyd_with_an_outdated_topic_is_reported(topic: ScriptedNtfy) -> None:
    daemon = Notifyd(url(topic))
    try:
        assert unlike(STEWARD_NTFY_URL=url(topic)) == []
        ((_, fact, step),) = unlike(STEWARD_NTFY_URL=url(topic, "another"))
        assert fact.startswith(f"the notifyd (pid {daemon.process.pid}) uses a different topic")
        assert step == f"kill {daemon.process.pid} && sot-tui notifyd"
    finally:
        daemon.end()


def test_only_the_daemon_that_a_service_manager_started_is_marked_as_managed() -> None:
    home = get_current_comm_home()
    for pid, managed in ((os.getpid(), True), (1, False)):
        environ = {**os.environ, "SYSTEMD_EXEC_PID": str(pid)}
        running_senders.resolve_engine_push_topic(home, environ, "daemon")
        assert [one.managed for one in all_here()] == [managed]


@pytest.mark.parametrize(
    "said",
    [
        "{",
        "[]",
        '{"pid": true, "start": "s", "what": "w", "mark": "", "settings": ""}',
        '{"pid": 1, "start": 7, "what": "w", "mark": "", "settings": ""}',
        '{"pid": 1, "start": "of another life", "what": "w", "mark": "", "settings": ""}',
        '{"pid": -1, "start": "s", "what": "w", "mark": "", "settings": ""}',
    ],
)
def test_record_that_is_invalid_or_of_a_dead_process_is_ignored(said: str) -> None:
    base = Path(settings.notify_state_dir(os.environ))
    base.mkdir(parents=True)
    (base / "notifyd.json").write_text(said)
    assert all_here() == ()


def test_pushes_are_not_reported_as_off_if_only_an_engine_has_a_sender() -> None:
    engine = PushSenderProcess(7, "daemon", PushTopicMatch.SOMEWHERE, "", managed=False)
    status = PhonePushStatus(False, False, "/s", None, "", False, 0, None, (engine,))
    first, second = notifier_checks.assess_notifications(status)
    assert first.fact == "off for programs started from this shell"
    assert (first.level, second.level, second.step) == (FindingLevel.OK, FindingLevel.OK, "")
