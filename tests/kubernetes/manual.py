"""Follows docs/operate/kubernetes.md and docs/operate/kubernetes-backups.md."""

from __future__ import annotations

from commands import CHANGE_WITHIN_S, REPOSITORY, run
from support.pages import blocks_of, sections_of

PAGES = REPOSITORY / "docs" / "operate"
SECTIONS = sections_of(PAGES / "kubernetes.md") | sections_of(PAGES / "kubernetes-backups.md")


def follow(title: str, *steps: int) -> str:
    """Runs the commands of a section as they are written, or only those of some of its blocks. Returns their output."""
    blocks = [block.body for block in blocks_of(SECTIONS[title]) if block.kind == "sh"]
    assert blocks, f"the section {title} has no commands"
    chosen = [blocks[step] for step in steps] if steps else blocks
    return "".join(run("bash", "-ec", commands, within=CHANGE_WITHIN_S) for commands in chosen)
