"""Raw results, one for each measurement, and their summary: medians over the pairs."""
import json
import pathlib
import statistics
from dataclasses import asdict, dataclass, field

from comparison.loads import Figures
from comparison.rows import MEMORY, ROWS, Row
from comparison.warm_kafka import COMPILER_CORES_MAX

SIDES = ("weir", "kafka", "control")  # any other side is a release
REGRESSION = 0.9  # a figure is flagged below this share of a release's performance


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

    def is_cold(self) -> bool:
        """Whether these are figures of a Kafka that had not finished its warm-up."""
        return bool(self.figures.get("cold")) or self.figures.get("compiler_cores", 0) > COMPILER_CORES_MAX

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
    release_ratios: dict[str, list[float]]  # the same for each release
    worse_than: list[str]  # releases


@dataclass
class Summary:
    setups: list[str]
    releases: list[str]
    lines: list[Line]
    notes: list[str]


def values_by_pair(results: list[Result], side: str, figure: str) -> dict[int, float]:
    return {r.pair: r.figures[figure] for r in results if r.side == side and figure in r.figures}


def ratios(above: dict[int, float], below: dict[int, float]) -> list[float]:
    return [value / below[pair] for pair, value in above.items() if below.get(pair)]


def is_worse(ratio: float, better: int) -> bool:
    return ratio < REGRESSION if better > 0 else better < 0 and ratio * REGRESSION > 1


def summarize_row(row: Row, results: list[Result], releases: list[str]) -> list[Line]:
    reasons = {r.side: "failed" if r.failed else "not run" if r.not_run else "timed out" for r in results if not r.figures}
    lines: list[Line] = []
    for key, figure in (row.figures | MEMORY).items():
        values = {side: values_by_pair(results, side, key) for side in (*SIDES, *releases)}
        medians = {side: statistics.median(pairs.values()) for side, pairs in values.items() if pairs}
        missing = {side: reason for side, reason in reasons.items() if side not in medians}
        of_releases = {release: found for release in releases if (found := ratios(values["weir"], values[release]))}
        worse_than = [release for release, found in of_releases.items() if is_worse(statistics.median(found), figure.better)]
        if medians or not lines:
            lines.append(Line(row.name, results[0].title, key, figure.label, medians, missing, ratios(values["weir"], values["kafka"]),
                              row.control.name if row.control else "", of_releases, worse_than))
    return lines


def note(result: Result) -> str:
    side = result.side.capitalize() if result.side in SIDES else result.side
    if not result.not_run:
        return f"{result.title}, {side}, pair {result.pair}: {result.failed or result.timed_out}."
    return f"{side} was not run: {result.not_run}."


def summarize(results: list[Result]) -> Summary:
    releases = list(dict.fromkeys(r.side for r in results if r.side not in SIDES))
    lines = []
    for row in ROWS:
        for title in dict.fromkeys(r.title for r in results if r.row == row.name):
            lines += summarize_row(row, [r for r in results if (r.row, r.title) == (row.name, title)], releases)
    notes = [note(r) for r in results if not r.figures]
    notes += [f"{r.title}: Kafka was not warm, so its figures may still improve." for r in results if r.is_cold()]
    notes += [f"{line.title}, {line.label}: more than {1 - REGRESSION:.0%} worse than {release}." for line in lines
              for release in line.worse_than]
    return Summary(list(dict.fromkeys(r.setup for r in results)), releases, lines, list(dict.fromkeys(notes)))
