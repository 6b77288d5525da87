// Shows the server's frames. Elements are updated in place, so that the focus and a screen
// reader's position survive. Texts from servers are only ever set as textContent.

import { drawChart, figure, linear, logarithmic, styleLine } from "./chart.js";

const keptSamples = 120;
const token = location.hash.slice(1);
const samples = [];
const hints = {
  "Send traffic": "Run sample statements through the driver",
  "Add node": "Start one more node and give it a vote",
  Remove: "Take the node out of the cluster for good",
  Kill: "End the process",
  Freeze: "Stop the process and leave its connections open",
  Isolate: "Cut all its links",
  Partition: "Cut the node off from the other nodes",
  Slow: "Delay its clients' requests",
  "Read-only": "Make the node refuse writes",
  Lag: "Make the node's cache apply the log late",
  Stop: "Stop the storage node; it keeps its records",
  Lossy: "Lose a share of the storage node's requests",
  Replace: "Wipe the storage node; it refills itself from the others",
};

const $ = (selector, root = document) => root.querySelector(selector);
const pressed = (button) => button.getAttribute("aria-pressed") === "true";
const press = (button, on) => button.setAttribute("aria-pressed", on);

// setText leaves an unchanged text alone: a live region would be read out again.
function setText(element, text) {
  if (element.textContent !== String(text)) element.textContent = text;
}

function fill(root, fields) {
  for (const [name, text] of Object.entries(fields)) setText($(`[data-field="${name}"]`, root), text);
}

// showList keeps one copy of a template in parent for each item, identified by item[key].
function showList(parent, template, items, key, show) {
  const wanted = new Set(items.map((item) => String(item[key])));
  const kept = new Map();
  for (const child of [...parent.children]) {
    if (wanted.has(child.dataset.key)) kept.set(child.dataset.key, child);
    else child.remove();
  }
  items.forEach((item, index) => {
    const element = kept.get(String(item[key])) ?? $(template).content.firstElementChild.cloneNode(true);
    element.dataset.key = item[key];
    if (parent.children[index] !== element) parent.insertBefore(element, parent.children[index] ?? null);
    show(element, item, index);
  });
}

// post asks the server to act, and returns whether it did.
async function post(path, parameters) {
  try {
    const response = await fetch(`${path}?${new URLSearchParams({ token, ...parameters })}`, { method: "POST" });
    setText($("#alert"), await response.text());
    return response.ok;
  } catch {
    setText($("#alert"), "The command doesn't answer.");
    return false;
  }
}

function showSwitches(parent, frame, of) {
  showList(parent, "#switch", frame.switches.filter((s) => s.of === of), "name", (button, { name, on, action }) => {
    setText(button, name);
    if (!action) press(button, on);
    button.title = hints[name];
    button.setAttribute("aria-label", of === "cluster" ? name : `${name} ${of}`);
    button.onclick = async () => {
      const next = !pressed(button);
      if (await post("switch", { of, name, on: next }) && !action) press(button, next);
    };
  });
}

function showNodes(frame) {
  showList($("#nodes"), "#node", frame.nodes, "name", (card, n, index) => {
    card.dataset.state = n.state;
    styleLine($("path", card), index);
    const about = frame.simulated ? [n.addr, n.role, n.process] : [n.server, n.role, n.zone && `zone ${n.zone}`];
    fill(card, {
      name: n.name,
      state: n.state,
      about: about.filter(Boolean).join(" · "),
      gets: n.gets,
      trip: figure(n.round_trip_ms || null, " ms"),
      replication: figure(n.lag_seconds, " s") + (n.replication_stopped ? " (stopped)" : ""),
      connections: figure(n.connections, n.max_connections ? ` of ${n.max_connections}` : ""),
      rate: figure(n.rate, "/s"),
      latency: figure(n.latency_ms, " ms"),
      lag: figure(n.lag, n.lag === 1 ? " record" : " records"),
      proposals: figure(n.proposals),
      for: figure(n.votes_for),
      against: figure(n.votes_against),
      note: n.note,
    });
    showSwitches($(".switches", card), frame, n.name);
  });
}

function showStorage(frame) {
  $("#storage").hidden = frame.storage.length === 0;
  const running = frame.storage.filter((s) => s.running && !s.refilling).length;
  fill($("#storage"), { quorum: `${running} of ${frame.storage.length} running; a commit needs 4` });
  showList($("#heads"), "#head", frame.heads, "name", (row, h) => {
    row.dataset.state = h.process;
    fill(row, { name: h.name, state: h.process, role: h.leads ? `leads in epoch ${h.epoch}` : h.process === "running" ? "stands by" : "" });
    showSwitches(row.lastElementChild, frame, h.name);
  });
  showList($("#storage-nodes"), "#storage-node", frame.storage, "name", (row, s) => {
    row.dataset.state = !s.running ? "stopped" : s.refilling ? "refilling" : "running";
    fill(row, { name: s.name, az: s.az, state: row.dataset.state, stored: figure(s.stored), behind: figure(s.behind) });
    showSwitches(row.lastElementChild, frame, s.name);
  });
}

const clock = (time) => new Date(time).toTimeString().slice(0, 8);

function showStatements({ statements }) {
  $("#statements").hidden = !statements;
  fill($("#statements"), { about: statements?.length ? "of your clients, newest first" : "none yet: connect a client to a node" });
  showList($("#statements tbody"), "#statement", statements ?? [], "id", (row, s) => {
    row.classList.toggle("failed", s.failed);
    fill(row, { time: clock(s.time), node: s.node, pid: s.pid, sql: s.sql, outcome: s.outcome, ms: figure(s.ms) });
  });
}

function showChart(section, field, scale, unit) {
  fill(section, { unit });
  drawChart($("svg", section), samples, field, scale, unit);
}

function show(frame) {
  document.title = `anywriter ${frame.title}`;
  $("main").hidden = false;
  $("main").classList.toggle("simulated", frame.simulated);
  $("#heal").hidden = !frame.simulated;
  setText($("#title"), frame.title);
  const unwell = frame.nodes.filter((n) => n.state !== "Up").map((n) => `; ${n.name} is ${n.state}`);
  setText($("#summary"), `${frame.writers} of ${frame.nodes.length} nodes take writes${unwell.join("")}`);
  showSwitches($("#cluster-switches"), frame, "cluster");
  showNodes(frame);
  showStorage(frame);
  showStatements(frame);
  showChart($("#traffic"), "rate", linear, frame.statements ? "statements per second" : frame.simulated ? "this driver's statements per second" : "each server's transactions per second");
  showChart($("#latency"), "latency_ms", logarithmic, frame.simulated ? "mean of a statement in ms" : "round trip in ms");
  showList($("#events"), "#event", frame.events.toReversed(), "id", (item, { time, source, text }) => {
    fill(item, { time: clock(time), source, text });
  });
}

function connect() {
  const stream = new EventSource(`events?${new URLSearchParams({ token })}`);
  stream.onopen = () => {
    $("main").classList.remove("stale");
    setText($("#alert"), "");
  };
  stream.onmessage = ({ data }) => {
    const frame = JSON.parse(data);
    if (samples.push({ time: Date.parse(frame.time), nodes: frame.nodes }) > keptSamples) samples.shift();
    if (!pressed($("#pause"))) show(frame);
  };
  stream.onerror = () => {
    $("main").classList.add("stale");
    setText($("#summary"), "Not connected");
    setText($("#alert"), stream.readyState === EventSource.CLOSED
      ? "The token is missing or wrong. Open the whole address that the command printed."
      : "The command has ended or can't be reached. This is the last state that it sent.");
  };
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
function setDark(on) {
  press($("#dark"), on);
  document.documentElement.style.colorScheme = on ? "dark" : "light";
}

prefersDark.onchange = () => setDark(prefersDark.matches);
$("#dark").onclick = () => setDark(!pressed($("#dark")));
$("#pause").onclick = () => press($("#pause"), !pressed($("#pause")));
$("#heal").onclick = () => post("heal");
addEventListener("hashchange", () => location.reload());
setDark(prefersDark.matches);
connect();
