"""Our JSON files: absent, damaged and newer files are told apart."""

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile, stored_as


def names(fields):
    return list(stored_as(tuple[str, ...], "names")(fields))


def test_file_written_into_a_new_folder_reads_back_and_leaves_nothing_else(tmp_path):
    file = JsonFile(Disk(), f"{tmp_path}/a/b/names.json")
    assert file.read_or_default_only_if_missing(names, "absent") == "absent"
    file.write({"names": ["x"]})
    assert file.read_fields_or_empty() == {"names": ["x"]}
    assert [path.name for path in (tmp_path / "a/b").iterdir()] == ["names.json"]


@pytest.mark.parametrize("text", ["", "{", "[]", "{}", '{"names": 1}'])
def test_damaged_file_does_not_count_as_absent(tmp_path, text):
    (tmp_path / "names.json").write_text(text)
    file = JsonFile(Disk(), f"{tmp_path}/names.json")
    with pytest.raises(UnreadableError, match=r"names\.json could not be read: it is damaged"):
        file.read_or_default_only_if_missing(names, "absent")
    assert file.read_or_default(names, "fallback") == "fallback"


def test_file_of_a_newer_format_is_not_replaced(tmp_path):
    (tmp_path / "names.json").write_text('{"format": 2}')
    with pytest.raises(UnreadableError, match="a newer sot-tui wrote it"):
        JsonFile(Disk(), f"{tmp_path}/names.json").write_or_raise_user_error({})
    assert (tmp_path / "names.json").read_text() == '{"format": 2}'


@pytest.mark.guard
def test_locked_file_keeps_a_second_writer_out(tmp_path):
    file = JsonFile(Disk(), f"{tmp_path}/names.json")
    with file.hold_lock(), pytest.raises(BlockingIOError), file.hold_lock(wait=False):
        pass


@pytest.mark.parametrize("old", [b"", b"{half", b'{"names": 7}'])
def test_write_keeps_a_damaged_file_beside_the_new_one(tmp_path, old):
    path = tmp_path / "names.json"
    parse = stored_as(tuple[str, ...], "names")
    path.write_bytes(old)
    file = JsonFile(Disk(), str(path))
    file.write({"names": ["a"]}, parse)
    file.write({"names": ["b"]}, parse)
    assert file.read(parse) == ("b",)
    assert [kept.read_bytes() for kept in tmp_path.glob("names.json.damaged-*")] == [old]
