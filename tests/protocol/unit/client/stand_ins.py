"""A comm home and a slow request handler for the tests of connections."""

import asyncio

import pytest

from tests.support.mailbox import mail_home


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home)


class SlowHandler:
    """A request handler that yields to the loop, and records how many calls overlap."""

    def __init__(self, result):
        self.result = result
        self.running = 0
        self.most_running = 0

    async def __call__(self, *_args):
        self.running += 1
        self.most_running = max(self.most_running, self.running)
        await asyncio.sleep(0)
        self.running -= 1
        return self.result
