#!/usr/bin/env python3
"""The version: how the build finds the commit, and how `cluster status` shows each node's."""
import os
import pathlib
import re
import shutil
import tempfile

from cli import rows, weir
from node import Node, Tests, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
GIT = ("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")


def version_of(source, output):
    run("cmake", f"-DSOURCE={source}", "-DVERSION=1.2.3", f"-DOUTPUT={output}", "-P", str(ROOT / "tools/version.cmake"))
    return re.search(r'= "(.*)";', output.read_text(encoding="utf-8"))[1]


def the_build_finds_the_commit():
    with tempfile.TemporaryDirectory() as folder:
        source, output = pathlib.Path(folder, "source"), pathlib.Path(folder, "version.c")
        (source / "tools").mkdir(parents=True)
        (source / "tools/commit").write_text("$Format:%H$\n", encoding="utf-8")
        shutil.copy(ROOT / ".gitattributes", source)
        assert version_of(source, output) == "1.2.3"
        for words in ("init", "-b", "fix+1.x"), ("add", "."), ("commit", "-m", "first"):
            run(*GIT, *words, folder=source)
        expected = "1.2.3+" + run(*GIT, "rev-parse", "HEAD", folder=source).decode()[:7]
        assert version_of(source, output) == expected
        os.utime(output, (0, 0))
        assert version_of(source, output) == expected and output.stat().st_mtime == 0, "an unchanged version is compiled again"
        assert version_of(source / "tools", output) == "1.2.3", "the commit of an enclosing repository"

        run("tar", "-xC", folder, stdin=run(*GIT, "archive", "--prefix=archive/", "HEAD", folder=source))
        assert version_of(f"{folder}/archive", output) == expected

        for number, words in enumerate((("status",), ("pack-refs", "--all"), ("checkout", "--detach"))):
            run(*GIT, *words, folder=source)
            context = shutil.copytree(source, f"{folder}/{number}", ignore=shutil.ignore_patterns("objects"))  # as for docker build
            assert version_of(context, output) == expected, words


def cluster_status_shows_the_version():
    version = re.match(r"weir (\d+\.\d+\.\d+(\+[0-9a-f]{7})?), ", weir(None, "version")[0])[1]
    with Node() as node:
        assert [row["version"] for row in rows(node.at, "cluster", "status")] == [version]
        assert weir(node.at, "cluster", "status")[0].endswith(f"  {version}\n")


tests = Tests()
tests.test(the_build_finds_the_commit)
tests.test(cluster_status_shows_the_version)
tests.end()
