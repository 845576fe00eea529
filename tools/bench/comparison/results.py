"""Raw results, one for each measurement, and their summary: medians over the pairs."""
import json
import pathlib
import statistics
from dataclasses import asdict, dataclass, field

from comparison.loads import Figures
from comparison.rows import MEMORY, ROWS, Row

SIDES = ("weir", "kafka", "control")  # any other side is a release
EVICTED_MAX = 0.1  # of the data of a first read; more means that something has emptied Kafka's page cache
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

    def handicap(self) -> str:
        """Why these figures are unfair to Kafka, if they are."""
        if self.figures.get("cold"):
            return "Kafka was measured with `--cold-kafka`"
        return "Kafka had lost data from the page cache" if self.side == "kafka" and self.figures.get("read", 0) > EVICTED_MAX else ""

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

    def line(self, row: str, figure: str) -> Line | None:
        return next((line for line in self.lines if (line.row, line.figure) == (row, figure)), None)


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
        medians = {side: figure.combine(pairs.values()) for side, pairs in values.items() if pairs}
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
    notes += [f"{r.title}: {r.handicap()}; such pairs are not published." for r in results if r.handicap()]
    notes += [f"{line.title}, {line.label}: more than {1 - REGRESSION:.0%} worse than {release}." for line in lines
              for release in line.worse_than]
    return Summary(list(dict.fromkeys(r.setup for r in results)), releases, lines, list(dict.fromkeys(notes)))
