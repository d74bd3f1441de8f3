"""The profile for macOS. Only `doctor --self-test` on a real Mac can run it."""

import sys

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git.confinement import seatbelt
from sot_tui.git.confinement.access import Access, GitFolder
from sot_tui.git.confinement.system import SystemConfinement

TOP = '/Users/ann/shop")(allow default'
ACCESS = Access(
    writable=(TOP,),
    staging="/Users/ann/state/confined",
    read_only=(f"{TOP}/.git",),
    hidden=("/Users/ann", f"{TOP}/.env"),
    git_folders=(GitFolder("/Users/ann/state/scratch.git", ("index",)),),
)


def read_profile(access):
    """Return the profile with each parameter's value in its place."""
    _, _, profile, *rest = seatbelt.build_prefix(seatbelt.PROGRAM, access, {})
    assert "/Users" not in profile
    for parameter in rest[: rest.index("--")]:
        name, _, path = parameter.removeprefix("-D").partition("=")
        profile = profile.replace(f'(subpath (param "{name}"))', f"<{path}>")
    return profile


def test_rule_for_a_path_comes_after_the_rules_for_the_folders_above_it():
    profile = read_profile(ACCESS)
    rules = [
        "(deny default)",
        "(deny file-read-data file-write* </Users/ann>)",
        f"(allow file-read-data file-write* <{TOP}>)",
        f"(deny file-read-data file-write* <{TOP}/.env>)",
        f"(deny file-write* <{TOP}/.git>)",
        "(deny file-write* </Users/ann/state/scratch.git>)",
    ]
    assert sorted(rules, key=profile.index) == rules


def test_only_a_set_up_reaches_beyond_the_loopback():
    anywhere = '(allow network-outbound (remote ip "*:*"))'
    assert anywhere not in read_profile(ACCESS)
    assert anywhere in read_profile(ACCESS.replace(has_network=True))


def test_mac_without_the_program_confines_nothing_and_says_so(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(seatbelt, "PROGRAM", str(tmp_path / "sandbox-exec"))
    with pytest.raises(RefusedError, match="cannot be confined here: this Mac has no"):
        SystemConfinement({})
