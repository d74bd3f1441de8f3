from tests.merges.conftest import box, forked_subprocesses, machine, open_dashboard, project
from tests.merges.decisions.conftest import user
from tests.planned.conftest import night

__all__ = ["box", "forked_subprocesses", "machine", "night", "open_dashboard", "project", "user"]
