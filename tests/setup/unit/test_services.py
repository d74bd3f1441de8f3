"""The service file of the daemon: what is in it, whose it is, and what the doctor makes of one."""

import os
import plistlib
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.setup import services
from sot_tui.setup.doctor import daemon_checks, finding
from sot_tui.setup.doctor.finding import FindingLevel
from sot_tui.setup.services import ServiceFile, ServiceFileState, ServiceManager
from tests.support.programs import require_program

SOTD = '/opt/a b/50%/$x/"q"/sotd'


def environ(**more: str) -> dict[str, str]:
    kept = {name: os.environ[name] for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME")}
    return {**kept, "PATH": "/a:/b c:/50%", "SHELL": "/bin/zsh", "SOT_COMM_HOME": 'x"y\\z', "SECRET": "s", **more}


@pytest.fixture
def home() -> CommHome:
    return CommHome("/nowhere")


@pytest.fixture(params=["linux", "darwin"])
def one(request: pytest.FixtureRequest) -> ServiceFile:
    return services.build_service_file(environ(), SOTD, str(request.param))


def test_unit_names_the_exact_daemon_and_no_row_ends_with_it() -> None:
    one = services.build_service_file(environ(), SOTD, "linux")
    assert one.path == f"{os.environ['XDG_CONFIG_HOME']}/systemd/user/sotd.service"
    lines = one.text.splitlines()
    assert 'ExecStart="/opt/a b/50%%/$x/\\"q\\"/sotd" run' in lines
    assert 'Environment="PATH=/a:/b c:/50%%"' in lines
    assert 'Environment="SOT_COMM_HOME=x\\"y\\\\z"' in lines
    assert {"Type=notify", "KillMode=process", "OOMPolicy=continue", "WatchdogSec=60"} <= set(lines)
    assert "SECRET" not in one.text
    nowhere = services.build_service_file(environ(XDG_CONFIG_HOME="not/absolute"), SOTD, "linux")
    assert nowhere.path == f"{os.environ['HOME']}/.config/systemd/user/sotd.service"


def test_systemd_finds_no_error_in_the_unit(tmp_path: Path) -> None:
    require_program("systemd-analyze")
    command = tmp_path / "a b 50% $x" / "sotd"
    command.parent.mkdir()
    command.write_text("#!/bin/sh\n")
    command.chmod(0o755)
    path = tmp_path / "sotd.service"
    path.write_text(services.build_service_file(environ(), str(command), "linux").text)
    ran = subprocess.run(
        ["systemd-analyze", "--user", "--man=no", "verify", str(path)],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "SYSTEMD_LOG_LEVEL": "warning"},
    )
    assert (ran.returncode, [line for line in ran.stderr.splitlines() if "sotd" in line]) == (0, []), ran.stderr


def test_launch_agent_is_a_plist_and_no_row_ends_with_it() -> None:
    one = services.build_service_file(environ(SHELL="/a&b<c>"), SOTD, "darwin")
    assert one.path == f"{os.environ['HOME']}/Library/LaunchAgents/sot-tui.sotd.plist"
    said = plistlib.loads(one.text.encode())
    assert said["ProgramArguments"] == [SOTD, "run"]
    assert (said["AbandonProcessGroup"], said["RunAtLoad"], said["KeepAlive"]) == (
        True,
        True,
        {"SuccessfulExit": False},
    )
    assert said["EnvironmentVariables"] == {
        "PATH": "/a:/b c:/50%",
        "SHELL": "/a&b<c>",
        "SOT_COMM_HOME": 'x"y\\z',
        "XDG_CONFIG_HOME": os.environ["XDG_CONFIG_HOME"],
        "XDG_STATE_HOME": os.environ["XDG_STATE_HOME"],
    }
    assert services.find_missing_keep_alive_settings(Disk(), one, one.text) == ()
    assert services.find_missing_keep_alive_settings(Disk(), one, one.text.replace("AbandonProcessGroup", "Else")) == (
        "AbandonProcessGroup",
    )


def test_service_file_has_the_paths_of_push_secrets_but_never_a_secret(
    home: CommHome, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "50% topic").write_text("https://SECRET\n")
    more = {"STEWARD_NTFY_URL": "https://SECRET", "STEWARD_NTFY_TOKEN": "SECRET"}
    for platform in ("linux", "darwin"):
        bare = services.build_service_file(environ(**more), SOTD, platform)
        assert "SECRET" not in bare.text
        assert (
            services.read_service_notification_state(home.disk, bare, bare.text)
            is services.ServiceNotificationState.NONE
        )
        one = services.build_service_file(environ(**more, STEWARD_NTFY_URL_FILE="50% topic"), SOTD, platform)
        assert "SECRET" not in one.text
        assert str(tmp_path / "50% topic").replace("%", "%%" if platform == "linux" else "%") in one.text
        assert (
            services.read_service_notification_state(home.disk, one, one.text) is services.ServiceNotificationState.HAS
        )
        off = services.build_service_file(
            environ(STEWARD_NTFY_URL_FILE="50% topic", STEWARD_NTFY_DISABLED="true"), SOTD, platform
        )
        assert (
            services.read_service_notification_state(home.disk, off, off.text) is services.ServiceNotificationState.OFF
        )
        gone = services.build_service_file(environ(STEWARD_NTFY_URL_FILE="gone"), SOTD, platform)
        assert (
            services.read_service_notification_state(home.disk, gone, gone.text)
            is services.ServiceNotificationState.UNREADABLE
        )


@pytest.mark.parametrize(
    ("said", "found"),
    [
        ("EnvironmentFile=/x/y", services.ServiceNotificationState.PERHAPS),
        ("EnvironmentFile=/x/y\nEnvironmentFile=", services.ServiceNotificationState.NONE),
        ("Environment=A=b STEWARD_NTFY_URL=https://x 'C=d e'", services.ServiceNotificationState.HAS),
        ("Environment=STEWARD_NTFY_URL=https://x\nEnvironment=", services.ServiceNotificationState.NONE),
        ("Environment=STEWARD_NTFY_URL_FILE=%h/topic", services.ServiceNotificationState.HAS),
        ('Environment="STEWARD_NTFY_URL=https://x', services.ServiceNotificationState.NONE),
        ("", services.ServiceNotificationState.NONE),
    ],
)
def test_sender_named_in_a_drop_in_counts(home: CommHome, said: str, found: services.ServiceNotificationState) -> None:
    one = services.build_service_file(environ(), SOTD, "linux")
    folder = Path(f"{one.path}.d")
    folder.mkdir(parents=True)
    (folder / "more.conf").write_text(f"[Service]\n{said}\n")
    assert services.read_service_notification_state(home.disk, one, one.text) is found


@pytest.mark.parametrize("text", ["", "<plist>", "<plist><array/></plist>"])
def test_invalid_launch_agent_names_no_sender(home: CommHome, text: str) -> None:
    one = services.build_service_file(environ(), SOTD, "darwin")
    assert services.read_service_notification_state(home.disk, one, text) is services.ServiceNotificationState.NONE


def test_secrets_given_only_by_value_are_reported_with_a_fix() -> None:
    url = {"STEWARD_NTFY_URL": "https://SECRET"}
    token = {"STEWARD_NTFY_TOKEN": "SECRET"}
    files = {"STEWARD_NTFY_URL_FILE": "/t", "STEWARD_NTFY_TOKEN_FILE": "/k"}
    assert (
        services.find_omitted_secrets({})
        == services.find_omitted_secrets(files)
        == services.find_omitted_secrets({**url, **token, **files})
        == ()
    )
    assert services.describe_omitted_secrets(
        services.find_omitted_secrets({**url, "STEWARD_NTFY_TOKEN_FILE": "/k"})
    ) == (
        "$STEWARD_NTFY_URL is secret, so the service file leaves it out and the background service sends no "
        "notifications: put it in a private file (0600), set STEWARD_NTFY_URL_FILE to the path"
    )
    both = services.describe_omitted_secrets(services.find_omitted_secrets({**url, **token}))
    assert both.startswith("$STEWARD_NTFY_URL and $STEWARD_NTFY_TOKEN are secret, ")
    assert both.endswith(
        "put each in a private file (0600), set STEWARD_NTFY_URL_FILE and STEWARD_NTFY_TOKEN_FILE to the path"
    )
    only = services.describe_omitted_secrets(services.find_omitted_secrets({**token, "STEWARD_NTFY_URL_FILE": "/t"}))
    assert "and the background service sends without it: put it in " in only


def test_service_refuses_a_value_that_cannot_be_written_to_its_file() -> None:
    for more in ({"PATH": "/a\n[Service]\nExecStart=/evil"}, {"SOT_COMM_HOME": "/a\udcff"}):
        with pytest.raises(RefusedError, match="contains an unprintable character"):
            services.build_service_file(environ(**more), SOTD, "linux")
    with pytest.raises(RefusedError, match="sotd contains"):
        services.build_service_file(environ(), "/a\tb", "linux")


@pytest.mark.guard
def test_service_file_has_no_password_and_odd_values_stay_values(tmp_path):
    environ = {
        "HOME": f"{tmp_path}/<h>",
        "https_proxy": "http://me:secret@proxy",
        "STEWARD_NTFY_TOKEN": "secret",
        "LANG": "<l>",
    }
    unit, plist = (services.build_service_file(environ, "/<c>", platform) for platform in ("linux", "darwin"))
    assert [word for word in ("secret", "<h>", "<l>", "<c>") if word in plist.text] == []
    Path(unit.path).parent.mkdir(parents=True)
    Path(f"{unit.path}.d").touch()
    with pytest.raises(UnreadableError):
        services.find_missing_keep_alive_settings(Disk(), unit, unit.text)


def test_service_is_installed_once_and_uninstall_leaves_nothing(home: CommHome, one: ServiceFile) -> None:
    assert services.inspect_service_file(home.disk, one).state is ServiceFileState.MISSING
    assert services.uninstall_service_file(home, one) is False
    assert services.install_service_file(home, one) is True
    assert services.inspect_service_file(home.disk, one).state is ServiceFileState.INSTALLED
    assert Path(one.path).stat().st_mode & 0o777 == 0o600
    inode = Path(one.path).stat().st_ino
    assert services.install_service_file(home, one) is False
    assert Path(one.path).stat().st_ino == inode
    assert services.uninstall_service_file(home, one) is True
    assert list(Path(one.path).parent.iterdir()) == []


def test_install_replaces_one_from_another_environment(home: CommHome, one: ServiceFile) -> None:
    platform = "darwin" if one.manager is ServiceManager.LAUNCHD else "linux"
    older = services.build_service_file(environ(SHELL="/bin/sh"), "/elsewhere/sotd", platform)
    services.install_service_file(home, older)
    assert services.inspect_service_file(home.disk, one).state is ServiceFileState.OLDER
    assert services.install_service_file(home, one) is True
    services.install_service_file(home, older)
    assert services.uninstall_service_file(home, one) is True


@pytest.mark.parametrize("how", ["foreign", "changed"])
def test_service_file_that_somebody_else_wrote_or_changed_is_not_overwritten_or_removed(
    home: CommHome, one: ServiceFile, how: str
) -> None:
    path = Path(one.path)
    path.parent.mkdir(parents=True)
    text = one.text.replace("15", "16") if how == "changed" else "[Service]\nExecStart=/usr/bin/other\n"
    path.write_text(text)
    stand = ServiceFileState.CHANGED if how == "changed" else ServiceFileState.FOREIGN
    assert services.inspect_service_file(home.disk, one).state is stand
    with pytest.raises(RefusedError, match=f"is {stand.value}; nothing was written; --force overwrites it"):
        services.install_service_file(home, one)
    with pytest.raises(RefusedError, match=f"is {stand.value}, so it was kept"):
        services.uninstall_service_file(home, one)
    assert path.read_text() == text
    assert services.install_service_file(home, one, force=True) is True
    assert path.read_text() == one.text


def test_uninstall_of_an_enabled_service_is_refused_with_the_command_that_stops_it(home: CommHome) -> None:
    one = services.build_service_file(environ(), SOTD, "linux")
    services.install_service_file(home, one)
    wants = Path(one.path).parent / "default.target.wants"
    wants.mkdir()
    (wants / "sotd.service").symlink_to(one.path)
    assert services.inspect_service_file(home.disk, one).enabled
    with pytest.raises(RefusedError, match=r"first run: systemctl --user disable --now sotd\.service"):
        services.uninstall_service_file(home, one)
    (wants / "sotd.service").unlink()
    assert services.uninstall_service_file(home, one)


def test_unreadable_or_unwritable_service_file_is_reported_and_not_treated_as_missing(
    home: CommHome, one: ServiceFile
) -> None:
    Path(one.path).mkdir(parents=True)
    with pytest.raises(UnreadableError, match="could not be read: Is a directory"):
        services.install_service_file(home, one)
    Path(one.path).rmdir()
    folder = Path(one.path).parent
    folder.rmdir()
    folder.write_text("in the way")
    with pytest.raises(UnreadableError, match="could not be "):
        services.install_service_file(home, one)


@pytest.mark.parametrize(
    ("text", "drop", "lacking"),
    [
        ("[Service]\nKillMode=process\nOOMPolicy=continue\n", "", ()),
        ("[Service]\nKillMode=mixed\n", "", ("KillMode=process", "OOMPolicy=continue")),
        ("[Service]\n# KillMode=process\nOOMPolicy = continue\n", "", ("KillMode=process",)),
        ("KillMode=process\nOOMPolicy=continue\n", "KillMode=control-group\n", ("KillMode=process",)),
        ("OOMPolicy=stop\n", "KillMode=process\nOOMPolicy=continue", ()),
    ],
)
def test_unit_check_names_what_is_missing_and_includes_its_drop_ins(
    text: str, drop: str, lacking: tuple[str, ...]
) -> None:
    one = services.build_service_file(environ(), SOTD, "linux")
    if drop:
        Path(f"{one.path}.d").mkdir(parents=True)
        Path(f"{one.path}.d", "x.conf").write_text(drop)
    assert services.find_missing_keep_alive_settings(Disk(), one, text) == lacking


def test_linger_is_queried_by_the_account_name(tmp_path: Path) -> None:
    import pwd

    folder = tmp_path / "there" / "linger"
    assert services.is_linger_enabled(Disk(), str(folder)) is None
    folder.parent.mkdir()
    assert services.is_linger_enabled(Disk(), str(folder)) is False
    folder.mkdir()
    assert services.is_linger_enabled(Disk(), str(folder)) is False
    (folder / pwd.getpwuid(os.geteuid()).pw_name).touch()
    assert services.is_linger_enabled(Disk(), str(folder)) is True


def test_doctor_gives_an_error_and_the_next_step_if_no_row_would_outlive_the_daemon() -> None:
    def said(**more: Any) -> list[tuple[FindingLevel, str, str]]:
        found = daemon_checks.ServiceDiagnostics("/u/sotd.service", ServiceFileState.INSTALLED).replace(**more)
        return [(one.level, one.fact, one.step) for one in daemon_checks.assess_daemon_service(found)]

    assert said() == [(FindingLevel.OK, "/u/sotd.service", "")]
    assert said(state=ServiceFileState.MISSING, lingers=False)[0][0] is FindingLevel.OK
    assert said(missing_settings=("KillMode=process", "OOMPolicy=continue"), state=ServiceFileState.FOREIGN) == [
        (
            FindingLevel.FAULT,
            "/u/sotd.service lacks KillMode=process: stopping or restarting the background service ends every agent",
            "sot-tui service install --force",
        ),
        (
            FindingLevel.WARN,
            (
                "/u/sotd.service lacks OOMPolicy=continue: an agent that runs "
                "out of memory ends the background service too"
            ),
            "sot-tui service install --force",
        ),
    ]
    assert said(state=ServiceFileState.OLDER)[0][2] == "sot-tui service install"
    assert said(enabled=True, lingers=False)[1] == (
        FindingLevel.WARN,
        "linger is off, so the background service and its agents end at your last logout",
        "loginctl enable-linger",
    )
    assert said(lingers=True)[1][0] is FindingLevel.OK
    assert said(error="it could not be read")[0][0] is FindingLevel.WARN


def test_each_service_manager_gets_its_own_commands() -> None:
    systemd, launchd = (services.build_service_file(environ(), SOTD, name) for name in ("linux", "darwin"))
    assert (
        services.format_start_command(systemd)
        == "systemctl --user daemon-reload && systemctl --user enable --now sotd.service"
    )
    assert services.format_unload_command(systemd) == "systemctl --user daemon-reload"
    assert services.format_start_command(launchd).startswith(f"launchctl bootstrap gui/{os.getuid()} ")
    assert services.format_unload_command(launchd) == services.format_stop_command(launchd)
    assert services.format_stop_command(launchd).startswith(f"launchctl bootout gui/{os.getuid()}/")


def test_daemon_command_falls_back_to_the_first_absolute_folder_of_the_search_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A service file must name a place that is the same from wherever the manager starts it."""
    for name in ("here", "there", "beside"):
        (tmp_path / name).mkdir()
    for name in ("here", "there"):
        (tmp_path / name / "sotd").write_text("#!/bin/sh\n")
        (tmp_path / name / "sotd").chmod(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "executable", str(tmp_path / "beside" / "python"))
    monkeypatch.setenv("PATH", f"here::{tmp_path}/none:{tmp_path}/there")
    assert services.find_sotd_executable() == f"{tmp_path}/there/sotd"
    (tmp_path / "there" / "sotd").chmod(0o644)
    assert services.find_sotd_executable() == ""
    (tmp_path / "beside" / "sotd").symlink_to(tmp_path / "here" / "sotd")
    assert services.find_sotd_executable() == f"{tmp_path}/beside/sotd"


def test_doctor_has_a_separate_line_for_a_secret_that_cannot_be_in_the_service_file() -> None:
    found = daemon_checks.ServiceDiagnostics(
        "/u/sotd.service", ServiceFileState.INSTALLED, omitted_secrets="the token is not in it"
    )
    said = finding.DoctorFinding(FindingLevel.WARN, "service", "the token is not in it", "sot-tui service install")
    assert daemon_checks.assess_daemon_service(found)[1:] == (said,)
