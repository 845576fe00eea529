#!/usr/bin/env python3
"""broker/http/embed.py OUTPUT FILE...: writes the table of broker/http/static_files.h as a C file.

Each file is served under its own name, without its folder. The output depends only on the files' content.
"""
import gzip
import hashlib
import pathlib
import sys

TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".yaml": "text/plain"}
BYTES_PER_LINE = 32


def main(output: str, names: list[str]) -> None:
    lines, rows = ['#include "broker/http/static_files.h"'], []
    for number, path in enumerate(map(pathlib.Path, sorted(names))):
        content = path.read_bytes()
        packed = gzip.compress(content, mtime=0)
        lines.append(f"static const uint8_t file_{number}[] = {{")
        lines += [",".join(map(str, packed[at:at + BYTES_PER_LINE])) + "," for at in range(0, len(packed), BYTES_PER_LINE)]
        lines.append("};")
        etag = hashlib.sha256(content).hexdigest()[:16]
        rows.append(f'{{"/{path.name}", "{TYPES[path.suffix]}; charset=utf-8", "\\"{etag}\\"", '
                    f"{{file_{number}, {len(packed)}}}, {len(content)}}},")
    lines += ["const struct static_file static_files[] = {", *rows, "};", f"const size_t static_file_count = {len(rows)};"]
    pathlib.Path(output).write_text("\n".join(lines) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
