from tests.checks.conftest import box, forked_subprocesses, machine, project, shop

__all__ = ["box", "forked_subprocesses", "machine", "project", "shop"]
