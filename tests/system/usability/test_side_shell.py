"""A shell beside an agent, and the size that a terminal starts with."""

import asyncio

from sot_tui.engine.client import CreateRow, OpenShell, ResumeRow, StopAgentTerminal
from sot_tui.fleet.occupants import list_agent_folders_and_activity
from tests.support.polling import eventually
from tests.support.sweeps import sweep
from tests.terminals.rows.real_rows import start_row_manager
from tests.terminals.rows.test_row_commands import SHELL, ended_rows, engine_on, project, started

__all__ = ["ended_rows", "start_row_manager"]


async def size(engine, row):
    await eventually(lambda: engine.rows.get_capsule_client(row))
    screen = (await engine.rows.screens.read_screen(row)).screen
    return screen.columns, screen.lines


async def wait_for_prompt(engine, shell):
    """Wait until a shell is known to be idle. Its terminal notices a command's end only at its next poll."""

    async def is_idle():
        signs = (await engine.rows.screens.read_screen(shell)).signs
        return signs.at_prompt and not signs.command

    await eventually(lambda: engine.rows.get_capsule_client(shell))
    await eventually(is_idle)


async def test_row_has_one_side_shell_without_a_handle_until_it_is_removed(comm_home, monkeypatch):
    monkeypatch.setenv("SHELL", "/bin/sh")
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        row = await started(engine, folder)
        shell, twin = await asyncio.gather(*(engine.run_command(OpenShell(row, (70, 20))) for _ in range(2)))
        assert shell.row == twin.row != row
        assert await size(engine, shell.row) == (70, 20)
        await engine.rows.screens.type_input(
            shell.row, b"sot-tui join --name x 2>err; echo $? >>err; mv err said\n", enter=False
        )
        await eventually((folder / "said").exists)
        assert (folder / "said").read_text().endswith("sot-tui worktree-new NAME\n1\n")
        assert (await engine.rows.assign_mail_address(shell.row, "x")).code == "bad_handle"
    async with engine_on(comm_home) as engine:
        await eventually(lambda: engine.rows.has_finished_startup_checks and shell.row in engine.fleet.rows)
        assert (engine.fleet.rows[shell.row].beside, engine.fleet.rows[shell.row].handle) == (row, "")
        await wait_for_prompt(engine, shell.row)
        assert (await engine.run_command(OpenShell(shell.row))).row == shell.row
        assert (await engine.run_command(StopAgentTerminal(row, remove=True))).succeeded
        await eventually(lambda: not engine.fleet.rows)
        assert not (await engine.run_command(OpenShell(row))).succeeded


async def test_shell_leaves_a_plain_folder_free_and_is_removed_on_exit(comm_home, monkeypatch):
    monkeypatch.setenv("SHELL", "/bin/sh")
    folder = str(project(comm_home))
    async with engine_on(comm_home) as engine:
        assert (await engine.run_command(OpenShell(f"{folder}/gone"))).code == "no_such_path"
        shell = (await engine.run_command(OpenShell(folder, (0, 0)))).row
        row = (await engine.run_command(CreateRow("", folder, "none", command=SHELL, size=(5000, 9)))).row
        assert [await size(engine, one) for one in (shell, row)] == [(120, 40), (1000, 9)]
        await engine.rows.screens.type_input(shell, b"exit 3\n", enter=False)
        await eventually(lambda: list(engine.fleet.rows) == [row])
        await engine.run_command(StopAgentTerminal(row, remove=False))
        await engine.run_command(ResumeRow(row, (60, 15)))
        assert await size(engine, row) == (60, 15)


@sweep(
    typed=["sleep 600", "(sleep 600; true)", "true | sleep 600", "sleep 600 &"],
    in_gate=[("true | sleep 600",), ("sleep 600 &",)],
)
async def test_busy_shell_is_named_and_outlives_its_agent(comm_home, monkeypatch, typed):
    monkeypatch.setenv("SHELL", "/bin/sh")
    folder = project(comm_home)
    async with engine_on(comm_home) as engine:
        row = await started(engine, folder)
        busy = (await engine.run_command(OpenShell(row))).row
        await size(engine, busy)
        await engine.rows.screens.type_input(busy, f"{typed}\n".encode(), enter=False)
        await eventually(lambda: busy in engine.fleet.rows and engine.fleet.rows[busy].shell_command == "sleep 600")
        occupants = list_agent_folders_and_activity(engine.fleet, 0, {})
        assert [occupant.at_rest for occupant in occupants if occupant.row == busy] == [False]
        second, third = [(await engine.run_command(OpenShell(row))).row for _ in range(2)]
        assert (second == busy, third) == (typed.endswith("&"), second)
        if second != busy:
            await wait_for_prompt(engine, second)
        await engine.run_command(StopAgentTerminal(row, remove=False))
        assert {left.id for left in engine.rows.list_rows()} == {row, busy}
        await engine.run_command(StopAgentTerminal(row, remove=True))
        assert [(left.id, left.beside) for left in engine.rows.list_rows()] == [(busy, str(folder))]
        await engine.rows.screens.type_input(busy, b"kill $!\n" if second == busy else b"\x03", enter=False)
        await eventually(lambda: not engine.fleet.rows[busy].shell_command)
