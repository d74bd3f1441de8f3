"""A real Gitea on loopback, as a forge that is not GitHub."""

import base64
import json
import os
import pwd
import socket
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.pulls.local_github import NAME, USER, git
from tests.support.polling import until
from tests.support.programs import require_program

_PASSWORD = "made-up-password"
_SETTINGS = """\
RUN_USER = {user}
WORK_PATH = {folder}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = http://127.0.0.1:{port}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = MEMORY
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2$1$16
[oauth2]
ENABLED = false
[indexer]
ISSUE_INDEXER_TYPE = db
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
"""


class LocalGitea:
    def __init__(self, port):
        self.address = f"http://127.0.0.1:{port}"
        self.clone_url = f"http://{USER}:{_PASSWORD}@127.0.0.1:{port}/{USER}/{NAME}.git"
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def call(self, path, body=None):
        """Return the reply of the API, or None if it refuses or is not up yet."""
        login = base64.b64encode(f"{USER}:{_PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.address}/api/v1/{path}", data, headers)
        try:
            with self._opener.open(request) as reply:
                return json.loads(reply.read() or "true")
        except urllib.error.HTTPError as refusal:
            refusal.close()
            return None
        except urllib.error.URLError, ConnectionError:
            return None

    def publish(self, clone):
        """Put a clone's main branch on the server, and protect it so that only pull requests change it."""
        assert self.call("user/repos", {"name": NAME, "default_branch": "main"})
        git(clone, "remote", "add", "origin", self.clone_url)
        git(clone, "push", "-qu", "origin", "main")
        assert self.call(f"repos/{USER}/{NAME}/branch_protections", {"rule_name": "main", "enable_push": False})

    def open_and_squash(self, branch, title, body=""):
        """Do what a user does in the browser. Gitea refuses each step until it has looked at the one before."""
        pulls = f"repos/{USER}/{NAME}/pulls"
        pull = until(lambda: self.call(pulls, {"head": branch, "base": "main", "title": title, "body": body}))
        until(lambda: self.call(f"{pulls}/{pull['number']}/merge", {"Do": "squash", "delete_branch_after_merge": True}))


@pytest.fixture
def gitea(monkeypatch):
    """Serve an empty Gitea with one user. Skips the test if it is not installed."""
    program = require_program("gitea")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    user = pwd.getpwnam("nobody") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())  # Gitea does not run as root
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        settings = Path(folder, "app.ini")
        settings.write_text(_SETTINGS.format(user=user.pw_name, folder=folder, port=port))
        for path in (folder, settings):
            os.chown(path, user.pw_uid, -1)
        command = [program, "--config", str(settings)]
        environ = {"PATH": os.environ["PATH"], "HOME": folder, "USER": user.pw_name}
        options = {"cwd": folder, "env": environ, "user": user.pw_uid, "stdout": subprocess.DEVNULL}
        account = ["--username", USER, "--password", _PASSWORD, "--email", f"{USER}@example.org"]
        subprocess.run([*command, "migrate"], check=True, **options)
        subprocess.run(
            [*command, "admin", "user", "create", *account, "--must-change-password=false"], check=True, **options
        )
        with subprocess.Popen([*command, "web"], **options) as server:
            try:
                forge = LocalGitea(port)
                until(lambda: forge.call("user"))
                yield forge
            finally:
                server.kill()
