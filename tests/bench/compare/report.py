"""Formats the results as Markdown tables and an SVG chart.

A result describes one profile, as main.py's measure_profile() prints it. The
`times` of a row map each system's title to its seconds per operation in each run.

A figure's spread is half the range of its runs. The range of five runs contains the
true median with a probability of 94 %, whatever their distribution.
"""

import math
import re
from html import escape
from statistics import geometric_mean

BEGIN = "<!-- tests/bench/run.sh -w replaces the text from here... -->"
END = "<!-- ...to here. -->"

# The shapes differ too, for readers who cannot tell the colours apart.
MARKERS = [
    ("#2f7ed8", "M-5,0a5,5 0 1,0 10,0a5,5 0 1,0 -10,0"),
    ("#0fa37f", "M-4.5,-4.5h9v9h-9z"),
    ("#d9730d", "M0,-6l6,6l-6,6l-6,-6z"),
    ("#d1344b", "M-2,-6h4v4h4v4h-4v4h-4v-4h-4v-4h4z"),
    ("#a45fd0", "M0,-6l6,10h-12z"),
    ("#858585", "M0,6l6,-10h-12z"),
]
CHARTED = ["Default", "Lease", "Lease and cache", "Library", "GlusterFS", "etcd"]
STYLE = """
text { font: 13px sans-serif; fill: #1f2328 }
.page { fill: #ffffff } .band { fill: #f3f5f7 } line { stroke: #d0d7de }
.heading { font-weight: bold }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #0d1117 } .band { fill: #171c24 } line { stroke: #30363d }
}
"""
WIDTH, PLOT_LEFT, PLOT_RIGHT, PLOT_TOP, ROW_HEIGHT = 860, 270, 830, 56, 26


def digits(number):
    """Rounds to three significant digits."""
    return f"{float(f'{number:.3g}'):,g}"


def duration(seconds):
    for unit, size in (("s", 1), ("ms", 1e-3)):
        if seconds >= size:
            return f"{digits(seconds / size)} {unit}"
    return f"{digits(seconds * 1e6)} µs"


def combine(runs):
    """Returns one result with the times of all runs."""
    rows = []
    for versions in zip(*(run["rows"] for run in runs)):
        # An election leaves a system out of a run. All must count the same runs.
        systems = max((row["times"].keys() for row in versions), key=len)
        complete = [row["times"] for row in versions if row["times"].keys() == systems]
        times = {name: [run[name][0] for run in complete] for name in systems}
        rows.append({**versions[0], "times": times})
    return {**runs[0], "rows": rows}


def spread(values):
    if len(values) == 1:
        return ""
    return f" ±{50 * (max(values) - min(values)) / geometric_mean(values):.0f} %"


def cell(row, system):
    if system not in row["times"]:
        return ""
    times = row["times"][system]
    seconds = geometric_mean(times)
    return (f"{digits(1 / seconds)}/s" if row["is_rate"] else duration(seconds)) + spread(times)


def relative_speed(row, system, base):
    """Compares with `base` run by run, which cancels the changes in the machine's speed."""
    times = row["times"]
    if system not in times or base not in times:
        return ""
    ratios = [a / b for a, b in zip(times[base], times[system])]
    return f" ({geometric_mean(ratios):.2f}×{spread(ratios)})"


def section(result, others):
    """Returns a profile's table. `others` maps systems to the base of their relative speed."""
    systems = [s for s in result["systems"] if any(s in row["times"] for row in result["rows"])]
    lines = [["Work", *systems], ["---", *["--:"] * len(systems)]]
    for row in result["rows"]:
        cells = (cell(row, s) + relative_speed(row, s, others.get(s)) for s in systems)
        lines.append([row["title"], *cells])
    table = "\n".join(f"| {' | '.join(line)} |" for line in lines)
    return "\n\n".join([f"### {result['title']}", table, *result["notes"]])


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def marker(index, x, y):
    colour, shape = MARKERS[index]
    return f'<path transform="translate({x:.0f},{y:.0f})" fill="{colour}" d="{shape}"/>'


def figures(row):
    times = row["times"]
    return {name: geometric_mean(times[name]) for name in CHARTED if name in times}


def plot(result, top, powers):
    """Yields the elements for one profile. Its axis spans these powers of ten."""

    def x_of(seconds):
        share = (math.log10(seconds) - powers[0]) / (powers[-1] - powers[0])
        return round(PLOT_LEFT + (PLOT_RIGHT - PLOT_LEFT) * share)

    bottom = top + ROW_HEIGHT * len(result["rows"])
    yield text(12, top - 8, result["title"], ' class="heading"')
    for y in range(top, bottom, 2 * ROW_HEIGHT):
        yield f'<rect class="band" y="{y}" width="100%" height="{ROW_HEIGHT}"/>'
    for tick in (10.0**power for power in powers):
        yield f'<line x1="{x_of(tick)}" x2="{x_of(tick)}" y1="{top}" y2="{bottom}"/>'
        yield text(x_of(tick), top - 8, duration(tick), ' text-anchor="middle"')
    for number, row in enumerate(result["rows"]):
        middle = top + ROW_HEIGHT * (number + 0.5)
        yield text(12, middle + 4, row["title"].replace("`", ""))
        for name, seconds in figures(row).items():
            index = CHARTED.index(name)
            # The offset keeps equal results apart.
            yield marker(index, x_of(seconds), middle + 3 * (index - 2.5))


def chart(results):
    """Returns a dot plot of the times, on a logarithmic axis."""
    rows = [figures(row) for result in results for row in result["rows"]]
    logs = [math.log10(seconds) for row in rows for seconds in row.values()]
    powers = range(math.floor(min(logs, default=0)), math.floor(max(logs, default=0)) + 2)
    parts = [text(12, 22, "Time for each operation (logarithmic; left is faster)")]
    for index, name in enumerate(CHARTED):
        if any(name in row for row in rows):
            parts += [marker(index, 18 + 140 * index, 44), text(30 + 140 * index, 48, name)]
    height = PLOT_TOP
    for result in results:
        parts += plot(result, height + 2 * ROW_HEIGHT - 12, powers)
        height += ROW_HEIGHT * (len(result["rows"]) + 2)
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}"'
        f' viewBox="0 0 {WIDTH} {height}">',
        f"<style>{STYLE}</style>",
        '<rect class="page" width="100%" height="100%"/>',
        *parts,
        "</svg>\n",
    ])


def write(path, markdown, svg):
    """Writes the chart beside `path`. If `path` has results, only those are replaced."""
    image = path.with_suffix(".svg")
    image.write_text(svg)
    block = f"{BEGIN}\n\n{markdown}\n\n![The tables as a chart]({image.name})\n\n{END}"
    old = path.read_text() if path.exists() else ""
    new, count = re.subn(f"(?s){re.escape(BEGIN)}.*{re.escape(END)}", lambda _: block, old)
    path.write_text(new if count else f"{old}{block}\n")
