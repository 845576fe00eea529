"""Reads the commands of docs/runbooks.md, so that the tests run what the page says."""
import pathlib
import re

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "runbooks.md"


def titles() -> list[str]:
    return re.findall(r"^## (.*)$", PAGE.read_text(encoding="utf-8"), re.MULTILINE)


def steps(title: str, page: pathlib.Path = PAGE) -> list[tuple[list[str], str]]:
    """The shell blocks under a heading, each with the nodes that its first line names: "# On node1 and node2"."""
    section = page.read_text(encoding="utf-8").split(f"\n## {title}\n")[1].split("\n## ")[0]
    blocks = re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    assert blocks and all(block.startswith("# On ") for block in blocks), f"{title}: each block must say where it runs"
    return [(re.findall(r"node\d", block.partition("\n")[0]), block) for block in blocks]
