#!/usr/bin/env python3
"""tools/same_code.py COMMIT: lists the C files that differ from that commit only in comments and layout. tools/lint skips them."""
import re
import subprocess
import sys
from pathlib import Path

PIECE = re.compile(r""" "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*' | /\*.*?\*/ | //[^\n]* """, re.VERBOSE | re.DOTALL)
TOKEN = re.compile(r""" "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*' | \w+ | [-+*/%&|^<>=!.\#]+ | \S """, re.VERBOSE)


def code_of(text: str) -> list[str]:
    """The tokens. A preprocessor line is one token, since its spaces and its end matter. Comments for clang-tidy count as code."""
    text = PIECE.sub(lambda piece: " " if piece[0][0] == "/" and "NOLINT" not in piece[0] else piece[0], text.replace("\\\n", ""))
    return [token for line in text.splitlines()
            for token in ([" ".join(line.split())] if line.lstrip().startswith("#") else TOKEN.findall(line))]


def git(*words: str) -> str:
    return subprocess.run(["git", *words], capture_output=True, text=True, check=True).stdout


def main(commit: str) -> None:
    for name in git("diff", "--name-only", "--diff-filter=M", commit, "--", "*.c").splitlines():
        if code_of(git("show", f"{commit}:{name}")) == code_of(Path(name).read_text(encoding="utf-8")):
            print(name)


if __name__ == "__main__":
    main(sys.argv[1])
