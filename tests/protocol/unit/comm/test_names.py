"""Names: what a handle is, what a machine is called, what a project derives."""

import pytest
from hypothesis import given, strategies as st

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm import names


class Machine(SystemProcessInfo):
    """A machine of a given host name."""

    def __init__(self, name: str) -> None:
        self.name = name

    def host_name(self) -> str:
        return self.name


@pytest.mark.parametrize("name", ["a", "A.b_c-9", "x" * 64, ".", "..", "-"])
def test_handle_of_allowed_letters_and_length_is_valid(name: str) -> None:
    assert names.is_valid_handle(name)


@pytest.mark.parametrize("name", ["", "x" * 65, "a b", "a/b", "é", "a\n", "a\0", "fe@laptop", None, 7])
def test_any_other_handle_is_invalid(name: object) -> None:
    assert not names.is_valid_handle(name)


@pytest.mark.parametrize(("name", "safe"), [("a", True), (".", False), ("..", False), ("...", True), ("a/b", False)])
def test_handle_that_always_names_a_folder_is_not_safe_as_a_file_name(name: str, safe: bool) -> None:
    assert names.is_file_safe_handle(name) is safe


@pytest.mark.parametrize(
    ("machine", "declared", "raw"),
    [("vm", "vm", "vm"), ("BigBox", "bigbox", "BigBox"), ("Node7.example.org", "node7", "Node7")],
)
def test_host_defaults_to_the_first_label_of_the_machine_name(machine: str, declared: str, raw: str) -> None:
    assert names.get_configured_host_name({}, Machine(machine)) == declared
    assert names.get_case_preserved_host_name({}, Machine(machine)) == raw


def test_host_from_the_variable_is_taken_as_written() -> None:
    environ = {"SOT_SELF_HOST": "Declared-Box", "SOT_COMM_TEST_HOST": "Test-Box"}
    assert names.get_configured_host_name(environ, Machine("vm")) == "Declared-Box"
    assert names.get_case_preserved_host_name(environ, Machine("vm")) == "Test-Box"


@pytest.mark.parametrize("said", ["a/b", "../x", "..", "a\nroot=/x", "a\0", "a\x1b[2J"])
def test_host_that_cannot_be_part_of_a_file_name_is_a_usage_error(said: str) -> None:
    with pytest.raises(UsageError, match="SOT_SELF_HOST"):
        names.get_configured_host_name({"SOT_SELF_HOST": said}, Machine("vm"))


@pytest.mark.parametrize("machine", ["", " ", ".example.org"])
def test_machine_without_a_name_is_refused_as_a_host(machine: str) -> None:
    with pytest.raises(RefusedError, match="set SOT_SELF_HOST"):
        names.get_configured_host_name({}, Machine(machine))


def test_derived_handle_tiers_are_base_parent_and_hash() -> None:
    root = "/home/me/a parent/My Repo"
    assert names.derive_handle(root, "BigBox", 1) == "My-Repo-BigBox"
    assert names.derive_handle(root, "BigBox", 2) == "My-Repo-a-parent-BigBox"
    assert names.derive_handle(root, "BigBox", 3) == f"My-Repo-{names.short_name_hash(root)}-BigBox"


def test_derived_handle_of_the_root_folder_still_has_a_base() -> None:
    assert names.derive_handle("/", "vm", 1) == "x-vm"
    assert names.derive_handle("/a", "vm", 2) == "a-x-vm"


def test_derived_handle_of_an_added_worktree_is_its_name_and_the_host() -> None:
    """NAM-07, NAM-11: a worktree derives its handle like any project, from the folder name and the host."""
    assert names.derive_handle("/home/me/worktrees/MyRepo-wt-rotation", "myhost", 1) == "MyRepo-wt-rotation-myhost"


def test_hash_of_a_name_that_is_not_utf8_uses_its_bytes() -> None:
    assert names.short_name_hash("\udcff") != names.short_name_hash("\ufffd")


@given(st.text(), st.text(min_size=1), st.sampled_from(names.TIERS))
def test_derived_handle_from_any_names_is_valid_and_safe_as_a_file_name(base: str, raw: str, tier: int) -> None:
    handle = names.derive_handle(f"/p/{base}", raw, tier)
    assert names.is_valid_handle(handle)
    assert names.is_file_safe_handle(handle)


@given(st.text(), st.integers(1, 30))
def test_reducing_a_name_is_idempotent(name: str, limit: int) -> None:
    once = names.sanitize_name_for_handle(name, limit)
    assert names.sanitize_name_for_handle(once, limit) == once
    assert 0 < len(once) <= limit
    assert "--" not in once


@given(st.text())
def test_slug_of_any_label_has_only_allowed_letters(label: str) -> None:
    slug = names.slugify(label)
    assert slug
    assert not slug.endswith("-")
    assert set(slug) <= set("abcdefghijklmnopqrstuvwxyz0123456789_-")
