"""The summary as a Markdown table, aligned so that it reads well in a terminal too."""
import statistics

from comparison.results import Line, Summary

DURABILITY = "Weir syncs every write before it acknowledges; Kafka does not, unless the row says so."


def number(value: float) -> str:
    """Three digits, or two decimals for small values."""
    if value == 0:
        return "0"
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.1f}" if value >= 9.995 else f"{value:.2f}"


def cell(line: Line, side: str) -> str:
    return number(line.medians[side]) if side in line.medians else line.missing.get(side, "")


def ratio_cell(ratios: list[float]) -> str:
    if not ratios:
        return ""
    spread = f" ({number(min(ratios))}-{number(max(ratios))})" if len(ratios) > 1 else ""
    return number(statistics.median(ratios)) + spread


def caption(summary: Summary) -> str:
    counts = sorted({len(ratios) for line in summary.lines for ratios in (line.ratios, *line.release_ratios.values()) if ratios})
    pairs = ("" if not counts else "One pair of runs. " if counts == [1] else
             f"Medians of {counts[0] if len(counts) == 1 else f'{counts[0]} to {counts[-1]}'} pairs of runs. ")
    return pairs + "\n".join(summary.setups)


def markdown(rows: list[list[str]], text_columns: int) -> str:
    """The first row is the header. A column of figures is left out if it is empty."""
    columns = [column for i, column in enumerate(zip(*rows, strict=True)) if i < text_columns or any(column[1:])]
    padded = []
    for i, column in enumerate(columns):
        width = max(map(len, column))
        head, *cells = (text.ljust(width) if i < text_columns else text.rjust(width) for text in column)
        padded.append([head, "-" * (width - 1) + ("-" if i < text_columns else ":"), *cells])
    return "\n".join(f"| {' | '.join(row)} |" for row in zip(*padded, strict=True))


def table(summary: Summary) -> str:
    rows = [["Workload", "Figure", "Weir", "Kafka", "Weir / Kafka",
             *(text for release in summary.releases for text in (release, f"Weir / {release}")), "Control"]]
    title = ""
    for line in summary.lines:
        row = [line.title if line.title != title else "", line.label, cell(line, "weir"), cell(line, "kafka"), ratio_cell(line.ratios)]
        for release in summary.releases:
            row += [cell(line, release), "WORSE " * (release in line.worse_than) + ratio_cell(line.release_ratios.get(release, []))]
        control = cell(line, "control")
        rows.append([*row, control and f"{line.control}: {control}"])
        title = line.title
    parts = markdown(rows, 2), f"{DURABILITY}\n{caption(summary)}", "\n".join(f"- {note}" for note in summary.notes)
    return "\n\n".join(filter(None, parts))
