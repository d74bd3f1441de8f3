"""`sot-tui service`, as a person runs it: it writes one file, removes that one, and says the next command."""

import sys
from pathlib import Path

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox

pytestmark = pytest.mark.e2e


def unit(box: CliSandbox) -> Path:
    if sys.platform == "darwin":
        return Path(box.env["HOME"], "Library", "LaunchAgents", "sot-tui.sotd.plist")
    return Path(box.env["XDG_CONFIG_HOME"], "systemd", "user", "sotd.service")


@pytest.mark.guard
def test_service_install_and_uninstall_each_say_what_comes_next(box: CliSandbox) -> None:
    path = unit(box)
    code, out, _ = box.run("service", "status")
    assert (code, out.decode().splitlines()[0]) == (1, f"{path}: not installed")
    code, out, _ = box.run("service", "install")
    assert (code, out.decode().splitlines()[0]) == (0, f"wrote {path}")
    assert out.decode().splitlines()[1].startswith("  next: ")
    assert str(Path(sys.executable).with_name("sotd")) in path.read_text()
    assert f"SOT_COMM_HOME={box.comm}" in path.read_text().replace("</key><string>", "=")
    code, out, _ = box.run("service", "status")
    assert (code, out.decode().splitlines()) == (
        0,
        [
            f"{path}: installed",
            "  its background service sends no phone notifications: no topic is configured",
            "  the background service is not running; the dashboard or `sotd run` starts it",
        ],
    )
    assert f"ok    service: {path}" in box.run("doctor")[1].decode()
    code, out, _ = box.run("service", "uninstall")
    assert (code, path.exists(), out.decode().splitlines()[0]) == (0, False, f"removed {path}")
    assert box.run("service", "uninstall")[0] == 0


def test_service_reports_push_values_that_the_daemon_lacks_and_the_fix_works(box: CliSandbox, tmp_path: Path) -> None:
    def said(more: dict[str, str], *words: str) -> str:
        return box.run(*words, env=box.env | more)[1].decode()

    secret = {"STEWARD_NTFY_URL": "https://ntfy.example/SECRET"}
    effect = "the background service sends no notifications"
    line = f"$STEWARD_NTFY_URL is secret, so the service file leaves it out and {effect}: "
    out = said(secret, "service", "install")
    assert line in out
    assert "set STEWARD_NTFY_URL_FILE to the path, and install again\n" in out
    assert "SECRET" not in unit(box).read_text() + out
    out = said(secret, "service", "status")
    assert "  its background service sends no phone notifications: no topic is configured\n" in out
    assert line in out
    assert f"warn  service: {line}" in said(secret, "doctor")
    (tmp_path / "topic").write_text(secret["STEWARD_NTFY_URL"])
    mended = {"STEWARD_NTFY_URL_FILE": str(tmp_path / "topic")}
    assert "installed from another path or environment" in said(mended, "service", "status")
    assert line not in said(mended, "service", "install")
    assert "  its background service sends phone notifications\n" in said(mended, "service", "status")
    assert "; its background service sends phone notifications" in said(mended, "doctor")


def test_service_refuses_and_keeps_a_file_that_is_not_its_own(box: CliSandbox) -> None:
    path = unit(box)
    path.parent.mkdir(parents=True)
    path.write_text("[Service]\nExecStart=/usr/bin/other\n")
    for words in (("install",), ("uninstall",)):
        code, out, err = box.run("service", *words)
        assert (code, out) == (1, b"")
        assert err.startswith(b"sot-tui service: ")
    assert path.read_text() == "[Service]\nExecStart=/usr/bin/other\n"
    assert b"lacks " in box.run("doctor")[1]
    assert box.run("service", "install", "--force")[0] == 0


@pytest.mark.parametrize("words", [(), ("start",), ("install", "now"), ("uninstall", "--force"), ("status", "--force")])
def test_service_prints_the_usage_for_unknown_arguments(box: CliSandbox, words: tuple[str, ...]) -> None:
    assert box.run("service", *words)[0] == 2
