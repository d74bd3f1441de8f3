"""Makes `--maxfail` stop all of xdist's workers.

With `--dist worksteal`, each worker is given its whole share at the start, and the order to stop waits behind that
share. So the workers count their failures in one file, and each stops by itself.
"""

import tempfile
from pathlib import Path

import pytest


def share_failure_count(config):
    if not config.option.maxfail:
        return
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(_Worker(Path(config.workerinput["failures_file"])))
    else:
        config.pluginmanager.register(_Controller(config))


class _Controller:
    def __init__(self, config):
        folder = tempfile.TemporaryDirectory(prefix="sot-failures-")
        config.add_cleanup(folder.cleanup)
        self.file = Path(folder.name, "failures")
        self.file.touch()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["failures_file"] = str(self.file)


class _Worker:
    def __init__(self, file):
        self.file = file
        """It has one byte for each failure."""

    def pytest_runtest_logreport(self, report):
        if report.failed:
            with self.file.open("ab") as failures:
                failures.write(b"F")

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        result = yield
        count = self.file.stat().st_size
        if count >= item.config.option.maxfail:
            item.session.shouldfail = f"stopping after {count} failures"
        return result
