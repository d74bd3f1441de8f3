"""Creates the repositories of the demo and of the pictures."""

from pathlib import Path

from sot_tui.git import runner


def create_repository(path: Path, files: dict[str, str]) -> None:
    """Create a repository that is up to date with its origin. Without git, create a plain folder."""
    for file, text in {"README.md": f"# {path.name}\n", **files}.items():
        (path / file).parent.mkdir(parents=True, exist_ok=True)
        (path / file).write_text(text, encoding="utf-8")
    origin = str(path.parent.parent / "origins" / path.name)
    for arguments in (
        ("init", "--initial-branch", "main"),
        ("add", "."),
        ("commit", "-m", "Start"),
        ("init", "--bare", origin),
        ("remote", "add", "origin", origin),
        ("push", "-u", "origin", "main"),
    ):
        runner.run_git(str(path), *arguments)
