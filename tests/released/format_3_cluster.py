#!/usr/bin/env python3
"""format_3_cluster.py BROKER ARCHIVE: writes the data directories of a three-node cluster in format 3, and packs them.

The archive in this folder was written by 29774cf; three_nodes.py says what is in it. clients/released_data_test.py opens it,
and clients/upgrade_test.py starts from it.
"""
import os
import pathlib
import sys

if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import three_nodes

ARCHIVE = pathlib.Path(__file__).resolve().parent / "format-3-cluster.tar.xz"

if __name__ == "__main__":
    three_nodes.write(sys.argv[2])
