"""A check runs the merged code however the project is installed, and never changes the user's environment."""

import json
import os
import shutil
import subprocess
import sys
import zipfile

import pytest

from sot_tui.git.project_environment import strip_other_project_variables
from sot_tui.git.working_copy.isolation import predict_refusal
from tests.support.machine import AgentInRow
from tests.support.sweeps import sweep

pytestmark = pytest.mark.e2e
TEST = "import shop.cart, sys; sys.exit(shop.cart.total - 2)\n"
FINDER = """\
import importlib.util, sys
class Finder:
    def find_spec(self, name, path=None, target=None):
        return importlib.util.spec_from_file_location(name, {init!r}) if name == "shop" else None
sys.meta_path.append(Finder())
"""


@pytest.fixture
def shop(project):
    files = {"src/shop/__init__.py": "", "src/shop/cart.py": "total = 2\n", "test_a.py": TEST}
    project.save(project.work, {**files, ".gitignore": ".venv\n__pycache__\nnode_modules\n"})
    return project


def install(project, venv, kind="pth"):
    """Create a venv with a script `runner`, and with the main checkout installed as one of the usual tools does."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
    site = next(venv.glob("lib/*/site-packages"))
    package = project.work / "src/shop"
    if kind == "pth":
        project.write(site, {"shop.pth": f"{package.parent}\n"})
    elif kind == "finder":
        project.write(
            site, {"shop.pth": "import shop_finder\n", "shop_finder.py": FINDER.format(init=f"{package}/__init__.py")}
        )
    elif kind == "link":
        (site / "shop").symlink_to(package)
    else:
        shutil.copytree(package, site / "shop")
        project.write(site, {"shop-1.dist-info/direct_url.json": json.dumps({"url": project.work.as_uri()})})
    project.write(venv, {"bin/runner": f"#!{venv}/bin/python\nexec(open('test_a.py').read())\n"})
    (venv / "bin/runner").chmod(0o755)
    return {"VIRTUAL_ENV": str(venv), "PATH": f"{venv}/bin:{project.box.env['PATH']}", "PWD": str(project.work)}


def assert_only_good_work_lands(project, check, **environ):
    project.git("config", "sot-tui.check", check)
    project.agent("bad", {"src/shop/cart.py": "total = 3\n"})
    project.agent("good", {"src/shop/new.py": "", "test_a.py": f"import shop.new\n{TEST}"})
    said = project.merge("bad", "@good", code=1, **environ)
    assert "wt/bad: The check failed (exit" in said
    assert "alone" not in said
    assert "Merged wt/good into main. Removed" in said


@sweep(kind=["pth", "finder", "link", "copy"], in_gate=[("finder",)])
def test_check_imports_the_merged_code_if_a_makefile_names_the_users_venv(shop, kind):
    install(shop, shop.work / ".venv", kind)
    shop.save(shop.work, {"Makefile": f"test:\n\t{shop.work}/.venv/bin/runner\n"})
    assert_only_good_work_lands(shop, "make test")


@sweep(check=["runner", "PYTHONPATH=. python test_a.py"], in_gate=[("runner",)])
def test_check_imports_the_merged_code_if_an_outside_venv_is_active(shop, tmp_path, check):
    assert_only_good_work_lands(shop, check, **install(shop, tmp_path / "envs/shop"))


@pytest.mark.stress
def test_check_imports_the_merged_code_if_the_venv_is_copied(shop):
    install(shop, shop.work / ".venv")
    shop.git("config", "sot-tui.copy", ".venv")
    assert_only_good_work_lands(shop, "env -i .venv/bin/runner")


def test_check_does_not_use_the_main_checkouts_package_if_the_branch_deletes_it(shop):
    install(shop, shop.work / ".venv", "finder")
    shop.git("config", "sot-tui.check", f"{shop.work}/.venv/bin/runner 2>log || {{ tail -n1 log; false; }}")
    shop.git("rm", "-qr", "src", at=shop.agent("a"))
    assert "No module named 'shop'" in shop.merge("a", "--commit", code=1)


@pytest.mark.parametrize(
    ("setup", "check", "cause"),
    [
        pytest.param(
            "", "{main}/.venv/bin/python -I test_a.py", "could import another checkout", marks=pytest.mark.stress
        ),
        pytest.param("", "node --test {main}/src", "not the result", marks=pytest.mark.stress),
        ("", "cd {main} && .venv/bin/runner", "not the result"),
        pytest.param(
            "ln -s {main}/node_modules .", "true", "node_modules/@acme/shop is a link to", marks=pytest.mark.stress
        ),
        ("ln -s {main}/node_modules . && npm install", "true", "into your own node_modules"),
        (". {main}/.venv/bin/activate && uv pip install -e .", "true", "would install into your"),
    ],
)
def test_merge_is_refused_with_the_cause_if_a_command_would_reach_the_main_checkout(shop, setup, check, cause):
    install(shop, shop.work / ".venv")
    (shop.work / "node_modules/@acme").mkdir(parents=True)
    (shop.work / "node_modules/@acme/shop").symlink_to("../../src/shop")
    shop.agent("a", {"src/shop/cart.py": "total = 3\n"})
    for key, command in (("setup", setup), ("check", check)):
        shop.git("config", f"sot-tui.{key}", command.format(main=shop.work))
    said = shop.merge("a", code=1)
    assert cause in said
    assert "--ask-agent" not in said
    commands = (command.format(main=shop.work) for command in (setup, check))
    is_in_command = "is a link" not in cause
    assert (cause in predict_refusal(str(shop.work), *commands, shop.box.env["HOME"])) is is_in_command


def test_pip_does_not_change_the_users_venv_even_if_it_is_active_or_named(shop, tmp_path):
    active = install(shop, venv := tmp_path / "envs/shop")
    site = next(venv.glob("lib/*/site-packages"))
    (site / "pip").symlink_to(os.path.dirname(__import__("pip").__file__))
    with zipfile.ZipFile(wheel := tmp_path / "extra-1-py3-none-any.whl", "w") as archive:
        archive.writestr("extra.py", "")
        archive.writestr("extra-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: extra\nVersion: 1\n")
        archive.writestr("extra-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr("extra-1.dist-info/RECORD", "")
    shop.save(shop.work, {"deps.sh": f"$1 -m pip install --no-index {wheel} && $1 -c 'import extra, shop'"})
    shop.set_command("setup", "sh deps.sh python")
    shop.run("worktree-new", "a", **active)
    shop.set_command("setup", f"sh deps.sh {venv}/bin/python")
    assert "belongs to another checkout" in shop.run("worktree-new", "b", code=1)[1]
    assert not (site / "extra.py").exists()


def test_set_up_agent_and_shell_share_the_same_code_and_ports(shop, machine):
    install(shop, shop.work / ".venv")
    probe = f"{shop.work}/.venv/bin/python -c 'import shop; print(shop.__file__, '$SOT_PORT')' >>../seen; echo done$?\n"
    shop.save(shop.work, {"probe": probe})
    shop.set_command("setup", "sh probe")
    tree = shop.new("a")
    machine.start()
    command = ["sh", "-c", "sh probe; exec cat"]
    made = machine.run_engine_command("create_row", label="", root=str(tree), agent="none", command=command)
    AgentInRow(machine, made["row"]).wait_for_text("done0")
    shell = AgentInRow(machine, machine.run_engine_command("open_shell", beside=made["row"])["row"])
    shell.type("sh probe\r")
    shell.wait_for_text("done0")
    first, *others = (tree.parent / "seen").read_text().splitlines()
    assert first.startswith(f"{tree}/src/shop/__init__.py 2")
    assert others == [first, first]


def test_outside_venv_is_kept_only_by_agents_of_the_project_it_was_activated_in(shop, tmp_path):
    active = install(shop, tmp_path / "venv")
    assert strip_other_project_variables(active, str(shop.work))["VIRTUAL_ENV"] == active["VIRTUAL_ENV"]
    assert "VIRTUAL_ENV" not in strip_other_project_variables(active, str(tmp_path / "other"))
