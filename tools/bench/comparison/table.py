"""The summary as a Markdown table, aligned so that it reads well in a terminal too."""
import statistics

from comparison.results import Line, Summary

HEAD = ("Workload", "Figure", "Weir", "Kafka", "Weir / Kafka", "Control")
TEXT_COLUMNS = 2


def number(value: float) -> str:
    """Three digits, or two decimals for small values."""
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.1f}" if value >= 9.995 else f"{value:.2f}"


def cell(line: Line, side: str) -> str:
    return number(line.medians[side]) if side in line.medians else line.missing.get(side, "")


def ratio_cell(line: Line) -> str:
    if not line.ratios:
        return ""
    spread = f" ({number(min(line.ratios))}-{number(max(line.ratios))})" if len(line.ratios) > 1 else ""
    return number(statistics.median(line.ratios)) + spread


def caption(summary: Summary) -> str:
    counts = sorted({len(line.ratios) for line in summary.lines if line.ratios})
    pairs = ("" if not counts else "One pair of runs. " if counts == [1] else
             f"Medians of {counts[0] if len(counts) == 1 else f'{counts[0]} to {counts[-1]}'} pairs of runs, with the range of the ratios. ")
    return "\n".join([f"{pairs}Weir syncs every write before it acknowledges; Kafka does not, unless the row says so.", *summary.setups])


def table(summary: Summary) -> str:
    rows: list[tuple[str, ...]] = [HEAD]
    title = ""
    for line in summary.lines:
        control = cell(line, "control")
        rows.append((line.title if line.title != title else "", line.label, cell(line, "weir"), cell(line, "kafka"), ratio_cell(line),
                     control and f"{line.control}: {control}"))
        title = line.title
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, tuple("-" * width if i < TEXT_COLUMNS else "-" * (width - 1) + ":" for i, width in enumerate(widths)))
    text = "\n".join("| " + " | ".join(text.ljust(widths[i]) if i < TEXT_COLUMNS else text.rjust(widths[i])
                                       for i, text in enumerate(row)) + " |" for row in rows)
    return "\n\n".join(part for part in (text, caption(summary), "\n".join(f"- {note}" for note in summary.notes)) if part)
