"""The process that runs one review. It stops the reviewer when the engine closes the socket."""

from sot_tui.engine.jobs.worker_main import WorkerConnection, receive_and_run_one_job
from sot_tui.git.reviews.reviewer_run import ReviewResult, ReviewTask, run_review


def _run_review_task(engine: WorkerConnection, task: ReviewTask) -> ReviewResult:
    return run_review(task, lambda: engine.call_engine_function("ping"))


if __name__ == "__main__":
    receive_and_run_one_job(ReviewTask, _run_review_task, is_resumed=lambda _: True, heartbeat="ping")
