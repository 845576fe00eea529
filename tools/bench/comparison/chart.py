"""The main results as an SVG image: for each, Weir's result and CPU time relative to Kafka's."""
import statistics
from html import escape

from comparison.page import measured
from comparison.results import Line, Summary, is_worse
from comparison.rows import HIGHER, LOWER
from comparison.table import number

TITLE = "Weir's results and CPU time relative to Kafka's"
WIDTH, TOP, ROW_HEIGHT, BAR_HEIGHT, MARGIN = 880, 66, 26, 14, 16
UNIT_WIDTH, RATIO_MAX = 90, 2.5  # the length of a bar for a ratio of 1; longer bars are cut
PANELS = ((290, "Throughput or latency"), (600, "Broker CPU time"))
LEGEND = {"better": "Weir is better", "level": "Within 10%", "worse": "Kafka is better"}
# The image has a background of its own, because a page's theme may differ from the system's.
STYLE = """text { font: 12px sans-serif; fill: #1f2328 } .head { font-weight: bold } .axis { text-anchor: middle }
.page { fill: #fff } .stripe { fill: #f3f5f7 } .kafka { fill: #1f2328 }
.better { fill: #218bff } .level { fill: #a5adb6 } .worse { fill: #e16f24 }
@media (prefers-color-scheme: dark) {
text, .kafka { fill: #e6edf3 } .page { fill: #0d1117 } .stripe { fill: #171d26 } .level { fill: #656d76 } }"""


def text(x: float, y: float, content: str, kind: str = "label") -> str:
    return f'<text class="{kind}" x="{x:g}" y="{y:g}">{escape(content)}</text>'


def rectangle(kind: str, x: float, y: float, width: float, height: float) -> str:
    return f'<rect class="{kind}" x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}"/>'


def bar(line: Line | None, x: int, y: int) -> list[str]:
    if not line or not line.ratios:
        return [text(x + UNIT_WIDTH + 6, y + 17, "not measured")]
    ratio, better = statistics.median(line.ratios), HIGHER if line.figure.endswith("_per_s") else LOWER
    kind = "worse" if is_worse(ratio, better) else "better" if is_worse(ratio, -better) else "level"
    width = round(UNIT_WIDTH * min(ratio, RATIO_MAX), 1)
    label = f"{number(ratio)}×{' latency' if line.figure.endswith('_ms') else ''}"
    return [rectangle(kind, x, y + (ROW_HEIGHT - BAR_HEIGHT) / 2, width, BAR_HEIGHT), text(x + max(width, UNIT_WIDTH) + 6, y + 17, label)]


def chart(summary: Summary) -> str:
    headlines = measured(summary)
    bottom = TOP + len(headlines) * ROW_HEIGHT
    height = bottom + 2 * MARGIN + BAR_HEIGHT
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">',
             f"<title>{TITLE}</title>", f"<style>{STYLE}</style>", rectangle("page", 0, 0, WIDTH, height),
             text(MARGIN, MARGIN + 14, "Weir relative to Kafka 4.4", "head"), text(MARGIN, TOP - 14, "Weir syncs every write; Kafka does not")]
    for i, headline in enumerate(headlines):
        y = TOP + i * ROW_HEIGHT
        parts += [rectangle("stripe", 0, y, WIDTH, ROW_HEIGHT)] if i % 2 == 0 else []
        parts.append(text(MARGIN, y + 17, headline.title))
        for (x, _), line in zip(PANELS, headline.lines(summary), strict=True):
            parts += bar(line, x, y)
    for x, heading in PANELS:
        parts += [text(x, MARGIN + 14, heading, "head"), text(x + UNIT_WIDTH, TOP - 14, "Kafka = 1", "axis"),
                  rectangle("kafka", x + UNIT_WIDTH - 0.5, TOP - 8, 1, bottom - TOP + 8)]
    for i, (kind, meaning) in enumerate(LEGEND.items()):
        x = PANELS[0][0] + i * 140
        parts += [rectangle(kind, x, bottom + MARGIN, BAR_HEIGHT, BAR_HEIGHT), text(x + 20, bottom + MARGIN + 11, meaning)]
    return "\n".join([*parts, "</svg>\n"])
