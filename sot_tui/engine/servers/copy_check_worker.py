"""The process that surveys a project's copies for `copy_check.py`, and exits. It sends no commit."""

from contextlib import suppress
from typing import Any

from sot_tui.base.errors import SotError
from sot_tui.comm.home import CommHome
from sot_tui.engine.jobs.worker_main import WorkerConnection, receive_and_run_one_task
from sot_tui.servers import sending
from sot_tui.servers.connection import Server
from sot_tui.servers.values import SurveyQuestion


def _survey_copies(_engine: WorkerConnection, task: dict[str, Any]) -> bool:
    for machine in task["machines"]:
        with suppress(SotError, OSError), Server(CommHome(task["home"]), machine) as server:
            link = sending.require_link(task["folder"], machine)
            sending.survey_copy(server, link, SurveyQuestion(link.copy))
    return True


if __name__ == "__main__":
    receive_and_run_one_task(_survey_copies)
