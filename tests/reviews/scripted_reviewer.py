"""A `codex` that reviews: it records what it was given, and prints the answer that a test provides."""

import json
import os

from tests.support.polling import until

_SCRIPT = """\
#!/bin/sh
case "$*" in *"mcp list"*) exec echo '[]';; *"features list"* | *" sandbox -- "*) exec echo /bin/sh;; esac
cat > {folder}/prompt
rm -rf {folder}/copy; cp -R snapshot {folder}/copy
echo $$ >> {folder}/pids
until [ -e {folder}/answer ]; do sleep 0.05; done
. {folder}/answer
"""


def finding(text, file="cart.py", line=20, severity="high"):
    return {"file": file, "line": line, "severity": severity, "text": text}


class ScriptedReviewer:
    def __init__(self, folder, monkeypatch):
        folder.mkdir()
        self.folder = folder
        (folder / "pids").touch()
        (folder / "codex").write_text(_SCRIPT.format(folder=folder))
        (folder / "codex").chmod(0o755)
        without_claude = (path for path in os.get_exec_path() if not os.path.exists(f"{path}/claude"))
        monkeypatch.setenv("PATH", ":".join((str(folder), *without_claude)))

    def run(self, script):
        (self.folder / "answer.new").write_text(script)
        (self.folder / "answer.new").rename(self.folder / "answer")

    def answer(self, *findings, summary=""):
        item = {"type": "agent_message", "text": json.dumps({"summary": summary, "findings": findings})}
        (self.folder / "output").write_text(json.dumps({"type": "item.completed", "item": item}))
        self.run(f"cat {self.folder}/output")

    @property
    def pids(self):
        return [int(pid) for pid in (self.folder / "pids").read_text().split()]

    def wait_for_start(self, count=1):
        return until(lambda: self.pids[count - 1 :])[0]
