"""The last release is upgraded with uv in the middle of a night, on a laptop and then on its server."""

import shutil
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from sot_tui.base import about
from sot_tui.migrations.home.start import FORMAT
from tests.compat.release import archive
from tests.support.second_machine import OtherMachines
from tests.system.live.fake_api import FakeModelApi
from tests.system.live.first_day import build_wheel
from tests.system.live.upgrade.computers import Computer, Shell, pack_libraries
from tests.system.live.upgrade.model import REPORT, Model
from tests.system.usability.source_clone import clone, commit

pytestmark = [
    pytest.mark.live,
    pytest.mark.quick,
    pytest.mark.needs("claude", "codex", "bwrap", "socat"),
    pytest.mark.timeout(1800),
]

LAST_RELEASE = "0.8.0"
LAST_RELEASE_COMMIT = "f219219"
CHECK = {"check": "test ! -e broken"}
DRAFT = "and then the index"
PAGES = ("cart", "tax", "coupons", "stock", "refunds", "prices", "help", "search", "paging")


class Upgrade:
    """The chapters of the journey, in their order. Ann is a Claude Code and Bob a Codex. Each task writes one page."""

    def __init__(self, folder, builds, stack):
        self.builds = builds
        self.stack = stack
        self.source = clone(builds / "source")
        libraries = builds / "libraries"
        libraries.mkdir()
        pack_libraries(libraries)
        self.apis = {agent: stack.enter_context(FakeModelApi()) for agent in ("claude", "codex")}
        self.model = Model(self.apis)
        self.laptop = stack.enter_context(Computer(folder / "laptop", "laptop", libraries))
        self.server = stack.enter_context(Computer(folder / "atlas", "atlas", libraries))
        self.recipients = []
        self.sessions = {}
        """The laptop's agents that must outlive the upgrade, each with its process and its conversation."""

    def install_last_release(self):
        laptop = self.laptop
        wheel = build_wheel(archive(LAST_RELEASE_COMMIT, self.builds / "release"))
        laptop.install(wheel)
        self.server.install(wheel)
        laptop.project.mkdir()
        laptop.set_up_agents(self.apis)
        self.server.set_up_agents({"codex": self.apis["codex"]})
        laptop.git("init", "--initial-branch", "main")
        laptop.git("add", ".")
        laptop.git("commit", "--message", "Start")
        laptop.write("../config/sot/tui.toml", "max_working = 3\n")
        laptop.run("hooks", "install", "--agent", "claude")
        laptop.run("machine", "add", "atlas")

        self.dashboard = self.stack.enter_context(Shell(laptop, "dashboard"))
        self.dashboard.enter("sot-tui")
        laptop.wait_for("You")
        laptop.do("save_project_settings", folder=str(laptop.project), answer=CHECK)
        laptop.do("send_project", root=str(laptop.project), machine="atlas", folder="~/shop")
        self.server.do("save_project_settings", folder=str(self.server.project), answer=CHECK)

    def leave_draft_requests_and_prompts(self):
        laptop = self.laptop
        laptop.run("spawn", "--agent", "claude", "--name", "ann", "--", "--permission-mode", "default")
        laptop.wait_for("ann", state="idle")
        self.dashboard.wait_for_text("r prompt")
        self.dashboard.press("r")
        self.dashboard.wait_for_text("esc keep draft")
        self.dashboard.type(DRAFT)
        self.dashboard.wait_for_text(DRAFT)

        laptop.run("spawn", laptop.add_project_for_codex("blog"), "--agent", "codex", "--name", "bob")
        for name in ("ann", "bob"):
            laptop.run("prompt", f"@{name}", f"make one, {name}")
            laptop.wait_for(name, state="blocked")
            assert "Queued" in laptop.run("prompt", f"@{name}", f"now the docs, {name}")

    def begin_night(self):
        self._plan("claude", "- Write the cart page\n- Write the tax page\n")
        self._plan("codex", "- Write the coupons page\n  - Write the help page\n- Write the stock page\n")
        self._plan("codex", "- Write the search page\n  - Write the paging page\n", "--on", "atlas")
        self.model.let_finish("cart")
        self._wait_until_passed(self.laptop, "cart")
        self.laptop.run("show", f"shop/{task('cart')}")
        self.laptop.run("accept", f"shop/{task('cart')}")
        self._wait_until_begun("tax", "coupons", "stock", "search")
        # Three tasks work now, so these two wait for their turn.
        self._plan("codex", "- Write the refunds page\n")
        self._plan("claude", "- Write the prices page\n")
        self._send_mail(self.laptop, "You", "ann", "bob", task("tax"), task("coupons"))
        self.sessions |= self.laptop.read_sessions("ann", "bob", task("coupons"))

    def upgrade_laptop(self):
        commit(self.source)
        self.laptop.install(build_wheel(self.source))
        assert "(q) and open it again" in self.laptop.run("list")

    def go_on_under_old_dashboard(self):
        """Hooks, checks and terminal hosts now start from the new files. The checks wait for the next engine."""
        laptop = self.laptop
        assert self.model.begun.isdisjoint({"refunds", "prices"})
        self.model.let_finish("tax", "stock")
        for page in ("tax", "stock"):
            laptop.wait_for(task(page), summary=REPORT, phase="checking")
        self._wait_until_read(task("tax"))
        self._wait_until_begun("refunds", "prices")
        self._send_mail(laptop, task("prices"))
        self.sessions |= laptop.read_sessions(task("refunds"), task("prices"))
        assert laptop.read_engine_version().startswith(LAST_RELEASE)
        assert laptop.read_stored_format() < FORMAT

    def reopen_dashboard(self):
        self.dashboard.press("Escape")
        self.dashboard.wait_for_text_gone("esc keep draft")
        self.dashboard.press("q")
        self.dashboard.enter("sot-tui")
        for text in ("atlas is not seen", "1 message", "1 draft"):
            self.dashboard.wait_for_text(text)
        assert self.laptop.read_engine_version().startswith(about.RELEASE)
        assert self.laptop.read_stored_format() == FORMAT
        self.laptop.wait_for(task("cart"), phase="accepted")
        self._wait_until_passed(self.laptop, "tax", "stock")

    def upgrade_server(self):
        mismatch = f"it runs sot-tui {LAST_RELEASE} and this machine runs {about.RELEASE}"
        assert self.laptop.run("list").count(f"{mismatch}; `sot-tui machine add atlas` upgrades it") == 1
        self.model.let_finish("search")
        self._wait_until_begun("paging")
        self._send_mail(self.server, task("paging"))
        sessions = self.server.read_sessions(task("paging"))

        with Shell(self.laptop, "shell") as shell:
            shell.enter("sot-tui machine add atlas")
            shell.wait_for_text("[y/N]")
            shell.press("y", "Enter")
            shell.wait_for_text(f"Added atlas (sot-tui {about.RELEASE}")
        self.dashboard.wait_for_text_gone("atlas is not seen")
        self.dashboard.wait_for_text("Write the paging page")
        assert self.server.read_stored_format() == FORMAT
        assert self.server.read_sessions(*sessions) == sessions

    def install_later_build(self):
        """Unlike the last release's dashboard, this one need not be reopened."""
        version = about.format_version(commit(self.source))
        self.laptop.install(build_wheel(self.source))
        self.dashboard.wait_for_text(f"Restarted with sot-tui {version}")
        self.laptop.until(lambda: self.laptop.read_engine_version() == version)
        # The top bar counts this message only once the dashboard has found the new engine.
        self._send_mail(self.laptop, "You")
        self.dashboard.wait_for_text("2 messages")

    def answer_requests_and_send_draft(self):
        laptop = self.laptop
        assert laptop.read_sessions(*self.sessions) == self.sessions
        laptop.until(lambda: {need["door"] for need in laptop.ask("tui.needs")["needs"]} >= {"hook", "server"})
        self.dashboard.answer("Allow Bash?", "1")
        (need,) = (need for need in laptop.needs() if need["name"] == "bob")
        laptop.run("answer", need["id"], "1")
        self._wait_until_read("ann", "bob")
        assert (laptop.project / "one").exists()
        assert (laptop.home / "blog/one").exists()

        self.dashboard.press("u")
        self.dashboard.wait_for_text(DRAFT)
        self.dashboard.press("Enter")
        self.dashboard.wait_for_text("esc keep draft")
        self.dashboard.press("C-s")
        laptop.until(lambda: self.model.count(DRAFT))

    def finish_and_land_night(self):
        self.model.let_finish(*PAGES)
        self._wait_until_read(task("coupons"), task("prices"), task("paging"))
        self._wait_until_passed(self.laptop, "coupons", "refunds", "prices", "help")
        self._wait_until_passed(self.server, "search", "paging")
        self.laptop.run("merge", "--passed", "--yes")
        self.laptop.run("--on", "atlas", "merge", "--passed", "--yes")

    def check_that_nothing_is_lost_or_doubled(self):
        laptop = self.laptop
        subjects = laptop.git("log", "--no-merges", "--format=%s", "main").splitlines()
        assert sorted(subjects) == sorted(["Start", *(f"Write the {page} page" for page in PAGES)])
        for page in PAGES:
            assert (laptop.project / f"{page}.txt").read_text() == f"{page}\n"
        laptop.until(lambda: laptop.read_lines().keys() == {"You", "ann", "bob"})
        self.server.until(lambda: self.server.read_lines().keys() == {"You"})

        for name in ("ann", "bob"):
            laptop.wait_for(name, state="done", queue={"count": 0, "paused": None})
        texts = [DRAFT, "make one, ann", "make one, bob", "now the docs, ann", "now the docs, bob"]
        texts += [f'"Write the {page} page"' for page in PAGES]
        texts += [message_for(name) for name in self.recipients if name != "You"]
        laptop.until(lambda: all(map(self.model.count, texts)))
        assert {text: self.model.count(text) for text in texts} == dict.fromkeys(texts, 1)
        assert laptop.read_lines()["You"]["mail"]["unread"] == 2
        assert laptop.read_sessions("ann", "bob").items() <= self.sessions.items()
        assert laptop.list_logged_errors() == []
        assert self.server.list_logged_errors() == []

    def _plan(self, agent, tasks, *machine):
        path = self.laptop.write("TODO.md", tasks)
        options = ("--agent", agent, "--mode", "sandbox", "--nested", "followers", "--when", "in turn")
        self.laptop.run(*machine, "plan", path, *options)

    def _send_mail(self, computer, *names):
        for name in names:
            message = {"from": "colleague", "to": computer.wait_for(name)["handle"], "text": message_for(name)}
            assert computer.ask("comm.file", **message) == {"ok": True}
            self.recipients.append(name)

    def _wait_until_begun(self, *pages):
        self.laptop.until(lambda: self.model.begun >= set(pages))

    def _wait_until_read(self, *names):
        self.laptop.until(lambda: all(self.model.count(message_for(name)) for name in names))

    def _wait_until_passed(self, computer, *pages):
        for page in pages:
            computer.wait_for(task(page), phase="to_review", phase_reason="it passed its check", summary=REPORT)


def task(page):
    return f"write-{page}-page"


def message_for(name):
    return f"some numbers for {name}"


@pytest.fixture
def upgrade(tmp_path, monkeypatch):
    """The computers lie outside /tmp, as real ones do: sot-tui trusts no program that an agent could replace."""
    folder = Path(tempfile.mkdtemp(prefix="sot-", dir="/var/tmp"))
    OtherMachines(folder)  # writes the fake ssh, which reaches each computer in this folder
    monkeypatch.setenv("PATH", f"{folder}/bin", prepend=":")
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        yield Upgrade(folder, tmp_path, stack)


def test_night_lands_whole_after_laptop_and_server_are_upgraded_in_its_middle(upgrade):
    upgrade.install_last_release()
    upgrade.leave_draft_requests_and_prompts()
    upgrade.begin_night()
    upgrade.upgrade_laptop()
    upgrade.go_on_under_old_dashboard()
    upgrade.reopen_dashboard()
    upgrade.upgrade_server()
    upgrade.install_later_build()
    upgrade.answer_requests_and_send_draft()
    upgrade.finish_and_land_night()
    upgrade.check_that_nothing_is_lost_or_doubled()
