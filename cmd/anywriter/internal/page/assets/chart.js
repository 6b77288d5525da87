// Line charts with one line for each node.

const dashes = ["none", "7 5", "1 4", "10 4 1 4"];
const colors = 5;
const margin = { left: 48, top: 8, bottom: 20 };

// figure formats a measurement, which is null if there is none.
export function figure(value, unit = "") {
  if (value == null) return "–";
  const maximumFractionDigits = value < 1 ? 2 : value < 10 ? 1 : 0;
  return value.toLocaleString("en", { maximumFractionDigits }) + unit;
}

// styleLine tells the lines apart by their dashes as well as by their colors.
export function styleLine(path, index) {
  path.style.stroke = `var(--series-${index % colors})`;
  path.style.strokeDasharray = dashes[index % dashes.length];
  return path;
}

function shape(name, attributes, text = "") {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.textContent = text;
  return element;
}

function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

// A scale has ticks, and maps a value to its share of the chart's height.
export function linear(greatest) {
  const top = roundUp(greatest);
  return { ticks: [0, top / 2, top], share: (value) => value / top };
}

// logarithmic begins at 0.1. It keeps usual values readable beside a spike.
export function logarithmic(greatest) {
  const decades = Math.ceil(Math.log10(greatest)) + 1;
  return {
    ticks: Array.from({ length: decades + 1 }, (_, i) => 10 ** (i - 1)),
    share: (value) => Math.max(Math.log10(value) + 1, 0) / decades,
  };
}

// drawChart draws one field of the nodes over samples, each of which is {time, nodes, failed} with the time in milliseconds.
// With withFailures it also draws failed, as an area.
export function drawChart(svg, samples, { field, scale, unit, withFailures }) {
  const { clientWidth: width, clientHeight: height } = svg;
  const latest = samples.at(-1);
  const span = Math.max(latest.time - samples[0].time, 10_000);
  const values = samples.flatMap((s) => s.nodes.flatMap((n) => n[field] ?? []));
  const failures = withFailures ? samples.map((s) => s.failed ?? 0) : [];
  const { ticks, share } = scale(Math.max(1, ...values, ...failures));
  const x = (time) => width - ((latest.time - time) / span) * (width - margin.left);
  const y = (value) => margin.top + (1 - share(value)) * (height - margin.top - margin.bottom);

  const grid = ticks.flatMap((value) => [
    shape("line", { x1: margin.left, x2: width, y1: y(value), y2: y(value) }),
    shape("text", { x: margin.left - 6, y: y(value) + 4, "text-anchor": "end" }, figure(value)),
  ]);
  const lines = latest.nodes.map(({ name }, index) => {
    let d = "";
    let gap = true;
    for (const sample of samples) {
      const value = sample.nodes.find((n) => n.name === name)?.[field];
      // "h0" makes a point between two gaps visible.
      if (value != null) d += `${gap ? "M" : "L"}${x(sample.time)} ${y(value)}h0`;
      gap = value == null;
    }
    return styleLine(shape("path", { d }), index);
  });
  const outline = failures.map((value, i) => `L${x(samples[i].time)} ${y(value)}`).join("");
  const area = shape("path", { class: "failures", d: `M${x(samples[0].time)} ${y(0)}${outline}V${y(0)}` });
  svg.replaceChildren(
    ...grid,
    ...(failures.some(Boolean) ? [area] : []),
    shape("text", { x: margin.left, y: height - 3 }, `${Math.round(span / 1000)} s ago`),
    shape("text", { x: width, y: height - 3, "text-anchor": "end" }, "now"),
    shape("text", { x: width / 2, y: height / 3, "text-anchor": "middle" }, values.length ? "" : "no measurements"),
    ...lines,
  );
  svg.setAttribute("aria-label", `${unit}: ${latest.nodes.map((n) => `${n.name}: ${figure(n[field])}`).join(", ")}`);
}
