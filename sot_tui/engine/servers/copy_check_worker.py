"""The process that surveys a project's copies for `copy_check.py`, and exits. It sends no commit."""

from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.command_types.copy_values import SurveyQuestion
from sot_tui.engine.jobs.worker_main import WorkerConnection, receive_and_run_one_job
from sot_tui.engine.servers.worker_jobs import SurveyCopies
from sot_tui.servers import sending
from sot_tui.servers.connection import Server


def _survey_copies(engine: WorkerConnection, job: SurveyCopies) -> bool:
    for machine in job.machines:
        with suppress(SotError, OSError), Server(engine.home, machine) as server:
            link = sending.require_link(job.folder, machine)
            sending.survey_copy(server, link, SurveyQuestion(link.copy))
    return True


if __name__ == "__main__":
    receive_and_run_one_job(SurveyCopies, _survey_copies)
