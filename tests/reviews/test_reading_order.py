"""What makes a real diff quick to read: the order of its files, and the function above each hunk."""

import pytest

from sot_tui.git import diff
from tests.reviews.repos import commit, git, repository, review_folder

BODY = "".join(f"        step({number})\n" for number in range(8))


@pytest.mark.parametrize(
    ("name", "before", "heading"),
    [
        ("env.py", "class Env:\n    def seal(self):\n", "def seal(self):"),
        ("args.ts", "export function parseArgs(raw: string[]) {\n    if (raw) {\n", "export function parseArgs("),
        ("cart.js", "class Cart {\n  async total(lines) {\n    for (const line of lines) {\n", "async total(lines) {"),
        ("cart.test.ts", 'describe("cart", () => {\n  it("adds up", () => {\n', 'it("adds up"'),
        ("cart.rs", "impl Cart {\n    pub fn total(&self) {\n", "pub fn total(&self) {"),
    ],
)
def test_hunk_names_its_function(tmp_path, name, before, heading):
    folder = repository(tmp_path / "shop")
    (folder / name).write_text(before + BODY)
    commit(folder)
    git(folder, "branch", "-f", "main")
    (folder / name).write_text(f"{before}{BODY}        step(8)\n")
    fold = review_folder(folder).rows[name][0]
    assert fold.sign == diff.FOLD
    assert fold.text.startswith(heading)


def test_source_comes_before_tests_and_documentation(tmp_path):
    folder = repository(tmp_path / "shop")
    names = ["src/cart.py", "tests/test_cart.py", "README.md", "docs/conf.py", "CHANGELOG.md", "uv.lock"]
    for name in names:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text("new\n")
    assert [file.path for file in review_folder(folder).files] == names
