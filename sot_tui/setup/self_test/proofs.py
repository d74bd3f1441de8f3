"""The self-test's checks, which run against a private daemon with one stand-in agent.

They check that the agent joins, gets mail, is listed once, and may not answer as the user. Everything lives in a
temporary folder that stands in for the home folder, so the user's daemon, agents, settings and phone are not involved.
The findings name no user, machine or home folder.
"""

import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base import about, paths, program
from sot_tui.base.clock import wait_until
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.client import endpoints
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import CommHome
from sot_tui.git.confinement.system import SystemConfinement
from sot_tui.setup import services
from sot_tui.setup.doctor.finding import DoctorFinding, FindingLevel, fault, ok
from sot_tui.setup.self_test import stand_in_agent
lazy from sot_tui.command_types.terminals import CreateRow, StopAgentTerminal

TIME_LIMIT_SECS = 15.0
"""For all proofs together. With the clean-up, the command takes less than 20 s."""
CLEAN_UP_SHARE = 0.1
"""The share of the time limit that each of the two clean-up steps may take."""

_MESSAGE = "a message from the self-test"
_KEPT_VARIABLES = ("PATH", "LANG", "LC_ALL", "LC_CTYPE", "LD_LIBRARY_PATH", "PYTHONPATH")


def run_self_test(environ: Mapping[str, str]) -> list[DoctorFinding]:
    """Run the self-test. Return a description of the system, then one finding per check. No files are left behind."""
    try:
        # Not $TMPDIR, which on a Mac is too long for a socket's path.
        folder = os.path.realpath(tempfile.mkdtemp(prefix="sot-self-test-", dir="/tmp"))
    except OSError as error:
        fact = f"no folder could be created in /tmp: {error.strerror}"
        return [_describe_system(), fault("daemon starts", fact)]
    with ExitStack() as clean_up:
        clean_up.callback(shutil.rmtree, folder, ignore_errors=True)
        findings = SelfTest(folder, environ, clean_up).run_checks()
    findings.append(_try_confinement(environ))
    return [
        _describe_system(),
        *(item.replace(fact=_redact_paths_in_error(item.fact, folder, environ)) for item in findings),
    ]


def _try_confinement(environ: Mapping[str, str]) -> DoctorFinding:
    """A failure is no fault of the installation, since a plan then refuses the sandbox and all else works."""
    try:
        confiner = os.path.basename(SystemConfinement(environ).program)
    except RefusedError as error:
        return DoctorFinding(FindingLevel.WARN, "confinement", error.message)
    return ok("confinement", f"{confiner} keeps a sandboxed task's check from your files and sockets")


def _describe_system() -> DoctorFinding:
    build = " (framework build)" if getattr(sys, "_framework", "") else ""
    system = f"{sys.platform} {platform.release()} {platform.machine()}"
    fact = f"sot-tui {about.get_package_version()}, Python {platform.python_version()}{build}, {system}"
    return ok("system", fact)


def _redact_paths_in_error(text: str, folder: str, environ: Mapping[str, str]) -> str:
    """Shorten an error to one line that names neither the temporary folder nor the user's home folder."""
    text = text.replace(folder, "$TEST")
    home = paths.home_folder(environ).rstrip("/")
    if home:
        text = text.replace(os.path.realpath(home), "~").replace(home, "~")
    return " ".join(text.split())[:400]


class SelfTest:
    """One run of `doctor --self-test`. Each check returns a description of its result, or raises RefusedError."""

    def __init__(self, folder: str, environ: Mapping[str, str], clean_up: ExitStack) -> None:
        self._folder = folder
        self._project = f"{folder}/project"
        self._clean_up = clean_up
        self._home = CommHome(f"{folder}/.sot-comm")
        self._environ = {name: environ[name] for name in _KEPT_VARIABLES if name in environ} | {
            "HOME": folder,
            "XDG_RUNTIME_DIR": folder,
            "SOT_COMM_HOME": self._home.path,
            "SOT_SOCKET": f"{folder}/daemon.sock",
            "SOT_SELF_HOST": "self-test",
            "SOT_COMM_TEST_HOST": "self-test",
        }
        self._deadline = self._home.clock.monotonic() + TIME_LIMIT_SECS
        self._row = ""

    def run_checks(self) -> list[DoctorFinding]:
        """Run the checks in order. A check that depends on a failed one is reported as not tested."""
        proofs: list[tuple[str, str | None, Callable[[], str]]] = [
            ("daemon starts", None, self._check_daemon_starts),
            ("terminal starts", "daemon starts", self._check_terminal_starts),
            ("terminal joins", "terminal starts", self._check_test_agent_gets_address),
            ("gets mail", "terminal joins", self._check_mail_arrives),
            ("detached job", "terminal starts", self._check_orphan_cannot_answer_for_user),
            ("listed once", "terminal starts", self._check_agent_is_listed_once),
        ]
        installed = (definition for definition in catalog.WITH_HOOKS.values() if shutil.which(definition.program))
        proofs += (
            (
                f"options of {definition.key}",
                None,
                partial(get_adapter(definition.key).prove_deprecated_options, self._environ),
            )
            for definition in installed
        )
        findings: dict[str, DoctorFinding] = {}
        for name, precondition, prove in proofs:
            if precondition and findings[precondition].level is not FindingLevel.OK:
                level = FindingLevel.WARN
                fact = f'not tested, because "{precondition}" did not pass'
            else:
                try:
                    fact = prove()
                    level = FindingLevel.OK
                except SotError as error:
                    level = FindingLevel.FAULT
                    fact = error.message
                except OSError as error:
                    level = FindingLevel.FAULT
                    fact = describe_error(error)
            findings[name] = DoctorFinding(level, name, fact)
        return [finding for finding in findings.values() if finding.fact]

    def _check_daemon_starts(self) -> str:
        command = services.find_sotd_executable()
        if not command:
            raise RefusedError("there is no `sotd` beside this program or on the search path")
        log_path = f"{self._folder}/daemon.log"
        null = subprocess.DEVNULL
        with open(log_path, "wb") as log:
            daemon = subprocess.Popen(
                # With --while-rows, it exits even if this process is killed.
                [command, "run", "--while-rows", "--socket", self._environ["SOT_SOCKET"]],
                env=self._environ,
                cwd=self._folder,
                stdin=null,
                stdout=null,
                stderr=log,
                start_new_session=True,
            )
        self._clean_up.callback(_stop_daemon, daemon)

        def is_daemon_listening() -> bool:
            if daemon.poll() is not None:
                last_line = os.fsdecode(self._home.disk.read(log_path)).strip().rpartition("\n")[2]
                raise RefusedError(f"sotd exited with {daemon.returncode}: {last_line}")
            return endpoints.is_engine_listening(self._home, self._environ)

        self._poll_until(is_daemon_listening, "sotd did not open its socket")
        return "it listens on its socket"

    def _check_terminal_starts(self) -> str:
        os.mkdir(self._project)
        command = [
            sys.executable,
            "-P",
            "-m",
            stand_in_agent.MODULE,
            str(2 * TIME_LIMIT_SECS),
            program.executable_path(),
        ]
        request = CreateRow("", self._project, catalog.SHELL.key, command=tuple(command))
        self._row = self._create_engine_client().run(request).row
        self._clean_up.callback(self._remove_terminal)
        self._get_step_output_or_raise(stand_in_agent.STARTED, "its program did not start")
        return "its program runs on a pseudo-terminal"

    def _check_test_agent_gets_address(self) -> str:
        self._get_step_output_or_raise(stand_in_agent.JOINED, "`sot-tui join` did not finish")
        failure = "the background service did not link its address to the terminal"
        return f"as @{self._poll_until(self._find_test_terminal_address, failure)}"

    def _check_mail_arrives(self) -> str:
        self._create_engine_client().send_request(
            "comm.file", to=self._find_test_terminal_address(), text=_MESSAGE, **{"from": "doctor"}
        )
        self._home.disk.write_new_file(f"{self._project}/{stand_in_agent.MAIL_SENT}", b"")
        output = self._get_step_output_or_raise(stand_in_agent.POLLED, "`sot-tui poll` did not finish")
        if output.count(_MESSAGE) != 1:
            raise RefusedError(f"one message was sent, but `sot-tui poll` printed: {output}")
        return "it read the message that was sent to it"

    def _check_orphan_cannot_answer_for_user(self) -> str:
        code, output = self._wait_for_step_result(stand_in_agent.ANSWERED, "`sot-tui answer` did not finish")
        _, refusal, reason = output.partition("only a person may do this, and not this process: ")
        if not code or not refusal:
            raise RefusedError(f"it was not refused as an agent's job; `sot-tui answer` printed: {output}")
        return f"an agent's background job was refused, because {reason}"

    def _check_agent_is_listed_once(self) -> str:
        def list_test_agent_entries() -> list[Mapping[str, Any]]:
            entries = [
                entry
                for entry in self._fetch_agents_and_sessions()
                if entry["row"] == self._row or is_test_session_entry(entry)
            ]
            return entries if any(map(is_test_session_entry, entries)) else []

        def is_test_session_entry(entry: Mapping[str, Any]) -> bool:
            return bool(entry["session"]) and entry["session"]["session_id"] == stand_in_agent.SESSION_ID

        entries = self._poll_until(
            list_test_agent_entries, "the background service did not find the terminal's session"
        )
        if len(entries) != 1:
            raise RefusedError(f"the terminal and its session are listed as {len(entries)} agents")
        return "the terminal and its session are one agent"

    def _find_test_terminal_address(self) -> str | None:
        return next((entry["handle"] for entry in self._fetch_agents_and_sessions() if entry["row"] == self._row), None)

    def _fetch_agents_and_sessions(self) -> list[Mapping[str, Any]]:
        listing = self._create_engine_client().send_request("tui.fleet")
        return [*listing["agents"], *listing["sessions"]]

    def _get_step_output_or_raise(self, step: str, timeout_error: str) -> str:
        """Return the output of one step run by the self-test's fake agent. Raises RefusedError if the step failed."""
        code, output = self._wait_for_step_result(step, timeout_error)
        if code:
            raise RefusedError(output or f"it exited with {code}")
        return output

    def _wait_for_step_result(self, step: str, timeout_error: str) -> tuple[int, str]:
        """Wait until the stand-in agent has run a step, and return the step's exit code and output."""
        path = f"{self._project}/{step}"
        self._poll_until(lambda: os.path.exists(path), timeout_error)
        result = json.loads(self._home.disk.read(path))
        return result["code"], result["output"]

    def _poll_until(self, probe: Callable[[], Any], timeout_error: str) -> Any:
        clock = self._home.clock
        if not (result := wait_until(clock, probe, self._deadline - clock.monotonic(), stand_in_agent.POLL_SECS)):
            raise RefusedError(f"{timeout_error} within the self-test's {TIME_LIMIT_SECS:g} s")
        return result

    def _create_engine_client(self, timeout: float | None = None) -> LocalEngineClient:
        remaining = max(0.2, self._deadline - self._home.clock.monotonic())
        return LocalEngineClient(self._home, self._environ, timeout or remaining)

    def _remove_terminal(self) -> None:
        with suppress(SotError):  # its program also exits when the folder is removed
            engine = self._create_engine_client(CLEAN_UP_SHARE * TIME_LIMIT_SECS)
            engine.run(StopAgentTerminal(self._row, remove=True))


def _stop_daemon(daemon: subprocess.Popen[bytes]) -> None:
    daemon.terminate()
    try:
        daemon.wait(CLEAN_UP_SHARE * TIME_LIMIT_SECS)
    except subprocess.TimeoutExpired:
        daemon.kill()
        daemon.wait()
