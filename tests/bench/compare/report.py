"""Formats the results as a Markdown table and an SVG chart.

`results` maps each row's title to {system's title: seconds per operation}.
Ratios are speeds relative to the first system: its time divided by the other's.
"""

import math
import re
from html import escape

BEGIN = "<!-- tests/bench/run.sh -w replaces the text from here... -->"
END = "<!-- ...to here. -->"

# The shapes differ too, for readers who cannot tell the colours apart.
MARKERS = [
    ("#2f7ed8", "M-5,0a5,5 0 1,0 10,0a5,5 0 1,0 -10,0"),
    ("#0fa37f", "M-4.5,-4.5h9v9h-9z"),
    ("#d9730d", "M0,-6l6,6l-6,6l-6,-6z"),
    ("#a45fd0", "M0,-6l6,10h-12z"),
    ("#858585", "M0,6l6,-10h-12z"),
]
STYLE = """
text { font: 13px sans-serif; fill: #1f2328 }
.page { fill: #ffffff } .band { fill: #f3f5f7 } line { stroke: #d0d7de } .one { stroke: #59636e }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #0d1117 } .band { fill: #171c24 } line { stroke: #30363d } .one { stroke: #9198a1 }
}
"""
WIDTH, PLOT_LEFT, PLOT_RIGHT, PLOT_TOP, ROW_HEIGHT = 860, 290, 830, 84, 28


def digits(number):
    """Rounds to three significant digits."""
    return f"{float(f'{number:.3g}'):,g}"


def duration(seconds):
    for unit, size in (("s", 1), ("ms", 1e-3)):
        if seconds >= size:
            return f"{digits(seconds / size)} {unit}"
    return f"{digits(seconds * 1e6)} µs"


def ratios(times, systems):
    if systems[0] not in times:
        return {}
    return {name: times[systems[0]] / times[name] for name in systems[1:] if name in times}


def table(results, systems):
    lines = [["Work", *systems], ["---", *["--:"] * len(systems)]]
    for title, times in results.items():
        cells = {name: duration(seconds) for name, seconds in times.items()}
        for name, ratio in ratios(times, systems).items():
            cells[name] += f" (**{digits(ratio)}×**)"
        lines.append([title, *(cells.get(name, "") for name in systems)])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def text(x, y, content, anchor="start"):
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(content)}</text>'


def marker(index, x, y):
    colour, shape = MARKERS[index]
    return f'<path transform="translate({x:.0f},{y:.0f})" fill="{colour}" d="{shape}"/>'


def chart(results, systems):
    """Returns a dot plot of the ratios, on a logarithmic axis."""
    rows = {title: ratios(times, systems) for title, times in results.items()}
    every = [1, *(ratio for row in rows.values() for ratio in row.values())]
    low, high = min(every) / 1.3, max(every) * 1.3
    bottom = PLOT_TOP + ROW_HEIGHT * len(rows)

    def x_of(ratio):
        return PLOT_LEFT + (PLOT_RIGHT - PLOT_LEFT) * math.log(ratio / low, high / low)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 12}"'
        f' viewBox="0 0 {WIDTH} {bottom + 12}">',
        f"<style>{STYLE}</style>",
        '<rect class="page" width="100%" height="100%"/>',
        text(12, 22, f"Speed relative to {systems[0]} (logarithmic; right is faster)"),
    ]
    for index, name in enumerate(systems[1:]):
        parts += [marker(index, 18 + 160 * index, 44), text(30 + 160 * index, 48, name)]
    for y in range(PLOT_TOP, bottom, 2 * ROW_HEIGHT):
        parts.append(f'<rect class="band" y="{y}" width="100%" height="{ROW_HEIGHT}"/>')
    for tick in (factor * 10.0**power for power in range(-4, 5) for factor in (1, 3)):
        if low <= tick <= high:
            x, kind = round(x_of(tick)), ' class="one"' if tick == 1 else ""
            parts.append(f'<line{kind} x1="{x}" x2="{x}" y1="{PLOT_TOP}" y2="{bottom}"/>')
            parts.append(text(x, PLOT_TOP - 6, f"{digits(tick)}×", "middle"))
    for number, (title, row) in enumerate(rows.items()):
        middle = PLOT_TOP + ROW_HEIGHT * (number + 0.5)
        parts.append(text(12, middle + 4, title.replace("`", "")))
        for name, ratio in row.items():
            index = systems.index(name) - 1
            # The offset keeps equal results apart.
            parts.append(marker(index, x_of(ratio), middle + 3.5 * (index - 2)))
    return "\n".join([*parts, "</svg>", ""])


def write(path, markdown, svg):
    """Writes the chart beside `path`. If `path` has results, only those are replaced."""
    image = path.with_suffix(".svg")
    image.write_text(svg)
    block = f"{BEGIN}\n\n{markdown}\n\n![The table's ratios as a chart]({image.name})\n\n{END}"
    old = path.read_text() if path.exists() else ""
    new, count = re.subn(f"(?s){re.escape(BEGIN)}.*{re.escape(END)}", lambda _: block, old)
    path.write_text(new if count else f"{old}{block}\n")
