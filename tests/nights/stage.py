"""Prepares a night's folder: an installation with short waits, the scripted agent, and a project with a check."""

import os
import shutil
from pathlib import Path

from tests.planned.night import git
from tests.support.programs import build_shebang
from tests.support.suites import ROOT

CHECK = """\
sleep 0.2
result=passed
if ls *.broken || [ "$(ls *.pair | wc -l)" -gt 1 ]; then result=failed; fi 2>/dev/null
if ls *.uses && ! ls *.renamed; then result=failed; fi 2>/dev/null
for file in *.flaky; do
  if [ -e "$file" ] && mkdir ~/"$file" 2>/dev/null; then result=failed; fi
done
export GIT_INDEX_FILE=~/index-$$
git add --all && tree=$(git write-tree)
rm -f "$GIT_INDEX_FILE"
record='{"at": %s, "who": "check", "what": "%s", "tree": "%s"}\\n'
printf "$record" "$(date +%s.%N)" $result "$tree" >> ~/../history.jsonl
[ $result = passed ]
"""
"""It records the files that it has really run on."""


def wrap_installation(commands, folder):
    """Make a virtual environment that runs the installation with these commands, and return its own commands.

    So the waits are also short in the processes that the product starts itself, whichever release it is.
    """
    (packages,) = commands.parent.glob("lib/python*/site-packages")
    own_packages = folder / packages.relative_to(commands.parent)
    own_packages.mkdir(parents=True)
    for module in ("short_waits.py", "wall_clock.py"):
        shutil.copy(Path(__file__).with_name(module), own_packages)
    (own_packages / "night.pth").write_text(
        f"import site, short_waits; site.addsitedir({str(packages)!r}); short_waits.install()\n"
        f"import wall_clock; wall_clock.install({str(folder.parent)!r})\n"
    )
    shutil.copy(commands.parent / "pyvenv.cfg", folder)
    own_commands = folder / "bin"
    own_commands.mkdir()
    (own_commands / "python").symlink_to(os.path.realpath(commands / "python"))
    for name, module in (("sot-tui", "cli"), ("sotd", "sotd")):
        source = f"import sys\nfrom sot_tui.{module} import main\nsys.exit(main())\n"
        (own_commands / name).write_text(f"#!{own_commands}/python\n{source}")
        (own_commands / name).chmod(0o755)
    return own_commands


def install_agent(machine):
    source = f"import sys\nsys.path.append({str(ROOT)!r})\nfrom tests.nights.agent import Agent\nAgent().run()\n"
    machine.write(".local/bin/claude", f"{build_shebang('-IS')}\n{source}").chmod(0o755)


def create_project(machine):
    machine.write(".gitconfig", "[user]\nname = Test\nemail = test@example.org\n")
    machine.write("check", CHECK)
    project = machine.folder / "shop"
    project.mkdir()
    (project / "shared.txt").write_text("nobody\n")
    git(project, "init", "-qb", "main")
    git(project, "add", ".")
    git(project, "commit", "-qm", "Start")
    return project


def share_project(project):
    """Give the project an origin, of which a colleague has a clone."""
    git(project.parent, "clone", "-q", "--bare", project, "origin.git")
    git(project.parent, "clone", "-q", "origin.git", "colleague")
    git(project, "remote", "add", "origin", project.parent / "origin.git")
    git(project, "push", "-qu", "origin", "main")
