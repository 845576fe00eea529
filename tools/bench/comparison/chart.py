"""The summary as an SVG image: a pair of bars for the throughput of each workload, and a pair for its CPU time."""
from html import escape

from comparison.results import Line, Summary
from comparison.table import number

WIDTH, TOP, ROW_HEIGHT, BAR_HEIGHT, BAR_WIDTH, MARGIN = 840, 68, 32, 12, 170, 16
PANELS = ((250, "Throughput (longer is better)", {"mb_per_s": "MB/s", "requests_per_s": "requests/s"}),
          (560, "Broker CPU time (shorter is better)", {"cpu_s_per_gb": "s/GB", "cpu_us": "µs each"}))
LEGEND = {"weir": "Weir (syncs every write)", "kafka": "Kafka 4.4 (does not sync)"}
# The image has a background of its own, because a page's theme may differ from the system's.
STYLE = """text { font: 12px sans-serif; fill: #1f2328 } .value { font-size: 11px } .head { font-weight: bold }
.page { fill: #fff } .stripe { fill: #f3f5f7 } .weir { fill: #0969da } .kafka { fill: #a5adb6 }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 } .page { fill: #0d1117 } .stripe { fill: #171d26 } .weir { fill: #58a6ff } .kafka { fill: #656d76 } }"""


def text(x: float, y: float, content: str, kind: str = "label") -> str:
    return f'<text class="{kind}" x="{x:g}" y="{y:g}">{escape(content)}</text>'


def rectangle(kind: str, x: float, y: float, width: float, height: float) -> str:
    return f'<rect class="{kind}" x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}"/>'


def bars(line: Line, x: int, y: int, unit: str) -> list[str]:
    """Each pair has its own scale, which starts at zero."""
    values = {side: line.medians[side] for side in LEGEND if side in line.medians}
    parts = []
    for side, value in values.items():
        width = round(BAR_WIDTH * value / (max(values.values()) or 1), 1)
        top = y + 3 + list(LEGEND).index(side) * (BAR_HEIGHT + 2)
        parts += [rectangle(side, x, top, width, BAR_HEIGHT), text(x + width + 5, top + 10, f"{number(value)} {unit}", "value")]
    return parts


def chart(summary: Summary) -> str:
    workloads: dict[str, list[tuple[Line, int, str]]] = {}
    for line in summary.lines:
        for x, _, units in PANELS:
            for key, unit in units.items():
                if line.figure.endswith(key):
                    client = line.figure.removesuffix(key).rstrip("_")  # "producer", "consumer" or nothing
                    workloads.setdefault(line.title.replace("clients", client), []).append((line, x, unit))
    height = TOP + len(workloads) * ROW_HEIGHT + MARGIN
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">',
             "<title>Throughput and CPU time of Weir and Kafka</title>", f"<style>{STYLE}</style>",
             rectangle("page", 0, 0, WIDTH, height)]
    for (x, heading, _), (side, name) in zip(PANELS, LEGEND.items(), strict=True):
        parts += [rectangle(side, x, MARGIN, BAR_HEIGHT, BAR_HEIGHT), text(x + 18, MARGIN + 10, name), text(x, TOP - 10, heading, "head")]
    for i, (title, pairs) in enumerate(workloads.items()):
        y = TOP + i * ROW_HEIGHT
        parts += [rectangle("stripe", 0, y, WIDTH, ROW_HEIGHT)] if i % 2 == 0 else []
        parts.append(text(MARGIN, y + 20, title))
        if all(x != PANELS[0][0] for _, x, _ in pairs):
            parts.append(text(PANELS[0][0], y + 20, "fixed rate", "value"))
        for line, x, unit in pairs:
            parts += bars(line, x, y, unit)
    return "\n".join([*parts, "</svg>\n"])
