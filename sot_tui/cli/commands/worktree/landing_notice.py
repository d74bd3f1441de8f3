"""Lets the engine know what `sot-tui merge` lands, so that those tasks are `landing` and mail starts no turn."""

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from sot_tui.base.errors import describe_error
from sot_tui.cli.shared.console import print_stderr
from sot_tui.fleet.reading.current import update_engine
from sot_tui.git.merges.pending.shell_landings import announce_landing
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView


@contextmanager
def showing_as_landing(home: CommHome, agents: Iterable[AgentView]) -> Iterator[None]:
    folders = [agent.work_folder for agent in agents]
    with ExitStack() as notice:
        notice.callback(update_engine, home, os.environ)  # runs last, once the notice has gone
        try:
            notice.enter_context(announce_landing(os.environ, folders))
        except OSError as error:  # the landing's own guards still refuse work that changes under it
            print_stderr(f"note: the dashboard is not notified of this landing: {describe_error(error)}")
        update_engine(home, os.environ)
        yield
        # The engine learns the result while the notice still stands, so a task is not for review in between.
        update_engine(home, os.environ, folders)
