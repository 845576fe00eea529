"""Raw results, one for each measurement, and their summary: medians over the pairs."""
import json
import pathlib
import statistics
from dataclasses import asdict, dataclass, field

from comparison.loads import Figures
from comparison.rows import ROWS, Row

SIDES = ("weir", "kafka", "control")
COMPILER_CORES_MAX = 0.15  # of a JVM that counts as warm


@dataclass
class Result:
    row: str
    title: str
    side: str
    pair: int
    setup: str  # the machine and the length of a measurement
    figures: Figures = field(default_factory=dict)
    failed: str = ""  # why there are no figures
    not_run: str = ""
    timed_out: str = ""

    def append_to(self, path: pathlib.Path) -> None:
        with open(path, "a", encoding="utf-8") as file:
            print(json.dumps({key: value for key, value in asdict(self).items() if value != ""}), file=file)


def read_results(path: pathlib.Path) -> list[Result]:
    """Raises ValueError if the file has another format."""
    try:
        return [Result(**json.loads(line)) for line in path.read_text(encoding="utf-8").splitlines() if line.strip()]
    except TypeError as error:
        raise ValueError(error) from error


@dataclass
class Line:
    """One figure of one row."""
    row: str
    title: str
    figure: str
    label: str
    medians: dict[str, float]  # by side
    missing: dict[str, str]  # why a side has no median
    ratios: list[float]  # Weir's value divided by Kafka's, for each pair
    control: str


@dataclass
class Summary:
    setups: list[str]
    lines: list[Line]
    notes: list[str]


def values_by_pair(results: list[Result], row: str, side: str, figure: str) -> dict[int, float]:
    return {r.pair: r.figures[figure] for r in results if (r.row, r.side) == (row, side) and figure in r.figures}


def ratios_by_pair(above: dict[int, float], below: dict[int, float]) -> dict[int, float]:
    return {pair: value / below[pair] for pair, value in above.items() if below.get(pair)}


def summarize_row(row: Row, own: list[Result], everything: list[Result]) -> list[Line]:
    reasons = {r.side: "failed" if r.failed else "not run" if r.not_run else "timed out" for r in own if not r.figures}
    lines: list[Line] = []
    for figure, label in row.figures.items():
        values = {side: values_by_pair(own, row.name, side, figure) for side in SIDES}
        if figure == "relative":
            values = {side: ratios_by_pair(values_by_pair(own, row.name, side, "mb_per_s"),
                                           values_by_pair(everything, row.relative_to, side, "mb_per_s")) for side in SIDES}
        medians = {side: statistics.median(pairs.values()) for side, pairs in values.items() if pairs}
        missing = {side: reason for side, reason in reasons.items() if side not in medians}
        if medians or not lines:
            lines.append(Line(row.name, own[0].title, figure, label, medians, missing,
                              list(ratios_by_pair(values["weir"], values["kafka"]).values()), row.control.name if row.control else ""))
    return lines


def summarize(results: list[Result]) -> Summary:
    lines = []
    for row in ROWS:
        for title in dict.fromkeys(r.title for r in results if r.row == row.name):
            lines += summarize_row(row, [r for r in results if (r.row, r.title) == (row.name, title)], results)
    notes = [f"{r.side.capitalize()} was not run: {r.not_run}." if r.not_run else
             f"{r.title}, {r.side.capitalize()}, pair {r.pair}: {r.failed or r.timed_out}." for r in results if not r.figures]
    compiling = {r.row for r in results if r.figures.get("compiler_cores", 0) > COMPILER_CORES_MAX}
    if compiling:
        notes.append(f"Kafka's JIT compiler was still busy in the rows {', '.join(row.name for row in ROWS if row.name in compiling)}. "
                     "A longer `--kafka-warm` improves Kafka's figures there.")
    return Summary(list(dict.fromkeys(r.setup for r in results)), lines, list(dict.fromkeys(notes)))
