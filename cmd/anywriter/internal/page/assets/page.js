// Shows the server's frames. Elements are updated in place, so that the focus and a screen
// reader's position survive. Texts from servers are only ever set as textContent.

import { drawChart, figure, linear, logarithmic, styleLine } from "./chart.js";
import { followFrames } from "./frames.js";

const token = location.hash.slice(1);
// latest is the newest frame, which a paused view doesn't show.
let latest;
// A switch has the label "on" while it is on. An action has the label "busy" while it runs, and a
// "warning" if it can't be undone.
const controls = {
  "Send traffic": { hint: "Run sample statements through the driver", on: "Stop traffic" },
  "Add node": { hint: "Start one more node and give it a vote", busy: "Adding…" },
  Remove: { hint: "Take the node out of the cluster for good", busy: "Removing…", warning: "It leaves the cluster for good." },
  Kill: { hint: "End the process", on: "Restart" },
  Freeze: { hint: "Stop the process and leave its connections open", on: "Thaw" },
  Isolate: { hint: "Cut all its links", on: "Reconnect" },
  Partition: { hint: "Cut the node off from the other nodes", on: "Rejoin" },
  Slow: { hint: "Delay its clients' requests", on: "Speed up" },
  "Read-only": { hint: "Make the node refuse writes", on: "Allow writes" },
  Lag: { hint: "Make the node's cache apply the log late", on: "End lag" },
  Stop: { hint: "Stop the storage node; it keeps its records", on: "Start" },
  Lossy: { hint: "Lose a share of the storage node's requests", on: "End loss" },
  Replace: { hint: "Wipe the storage node; it refills itself from the others", busy: "Replacing…", warning: "Its records are wiped." },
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

// showAlert shows an error, or none for "". The user can close the error of a click.
function showAlert(text, isClosable) {
  setText($("#alert"), text);
  $("#close-alert").hidden = !text || !isClosable;
}

// post asks the server to act, and returns whether it did.
async function post(path, parameters) {
  try {
    const response = await fetch(`${path}?${new URLSearchParams({ token, ...parameters })}`, { method: "POST" });
    showAlert(await response.text(), true);
    return response.ok;
  } catch {
    showAlert("The command doesn't answer.", true);
    return false;
  }
}

const isBusy = (button) => button.ariaDisabled === "true";

// onClick calls act for a click, but not for the second half of a double-click, nor while act runs.
function onClick(button, act) {
  button.onclick = async ({ detail }) => {
    if (detail > 1 || isBusy(button)) return;
    button.ariaDisabled = true;
    await act();
    button.ariaDisabled = null;
  };
}

// confirmed asks a question, and returns whether the user has chosen the action.
function confirmed(question, action) {
  const dialog = $("dialog");
  setText($("#question"), question);
  setText($("#confirm"), action);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.oncancel = $("#cancel").onclick = () => resolve(false);
    $("#confirm").onclick = ({ detail }) => detail > 1 || resolve(true);
  }).finally(() => dialog.close());
}

function setLabel(button, text, of = "cluster") {
  setText(button, text);
  button.ariaLabel = of === "cluster" ? text : `${text} ${of}`;
}

function showSwitch(button, { of, name, on }) {
  const control = controls[name];
  setLabel(button, on ? control.on : name, of);
  button.classList.toggle("on", on);
  button.title = on ? "" : control.hint;
  onClick(button, async () => {
    if (await post("switch", { of, name, on: !on })) showSwitch(button, { of, name, on: !on });
  });
}

function showAction(button, { of, name }) {
  const { hint, busy, warning } = controls[name];
  if (!isBusy(button)) setLabel(button, name, of);
  button.title = hint;
  onClick(button, async () => {
    if (warning && !await confirmed(`${name} ${of}? ${warning}`, name)) return;
    setLabel(button, busy, of);
    await post("switch", { of, name, on: true });
    setLabel(button, name, of);
  });
}

function showSwitches(parent, frame, of) {
  showList(parent, "#switch", frame.switches.filter((s) => s.of === of), "name", (button, s) => {
    (s.action ? showAction : showSwitch)(button, s);
  });
}

function showFaults({ faults }) {
  fill($("#faults"), { about: faults.length ? `${faults.length} active` : "none is active" });
  showList($("#faults ul"), "#fault", faults, "id", (item, { id, text }) => {
    fill(item, { text });
    $("button", item).ariaLabel = `End fault ${id}: ${text}`;
    onClick($("button", item), () => post("end", { id }));
  });
}

function stateOf(node) {
  if (node.state !== "Up") return node.state;
  if (node.blocked) return "Can't commit";
  if (node.has_problem) return "Problem";
  return node.faults?.length ? "Fault" : "Up";
}

function noteOf(node) {
  const faults = (node.faults ?? []).map((text) => `Fault: ${text}`);
  return [node.blocked ? `No write commits here: ${node.blocked}` : node.note, ...faults].filter(Boolean).join(" · ");
}

function showNodes(frame) {
  showList($("#nodes"), "#node", frame.nodes, "name", (card, n, index) => {
    const state = stateOf(n);
    card.dataset.state = state;
    styleLine($("path", card), index);
    const about = frame.simulated ? [n.addr, n.role, n.process] : [n.server, n.role, n.zone && `zone ${n.zone}`];
    fill(card, {
      name: n.name,
      state,
      about: about.filter(Boolean).join(" · "),
      gets: n.gets,
      trip: figure(n.round_trip_ms || null, " ms"),
      replication: figure(n.lag_seconds, " s") + (n.replication_stopped ? " (stopped)" : ""),
      connections: figure(n.connections, n.max_connections ? ` of ${n.max_connections}` : ""),
      rate: figure(n.rate, "/s"),
      failed: figure(n.failed_rate, "/s"),
      latency: figure(n.latency_ms, " ms"),
      lag: figure(n.lag, n.lag === 1 ? " record" : " records"),
      proposals: figure(n.proposals),
      for: figure(n.votes_for),
      against: figure(n.votes_against),
      note: noteOf(n),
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
    fill(row, { name: h.name, state: h.process, role: h.process !== "running" ? "" : h.leads ? `leads in epoch ${h.epoch}` : "stands by" });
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

function showChart(section, samples, chart) {
  fill(section, { unit: chart.unit });
  drawChart($("svg", section), samples, chart);
}

function showCharts(frame) {
  const { statements, simulated } = frame;
  const samples = frame.samples.map((s) => ({ ...s, time: Date.parse(s.time) }));
  const recent = samples.slice(-6); // statements that wait for a commit fail in bursts
  const failedRate = recent.reduce((sum, s) => sum + (s.failed ?? 0), 0) / recent.length;
  const unit = statements ? "statements per second" : simulated ? "this driver's statements per second" : "each server's transactions per second";
  showChart($("#traffic"), samples, { field: "rate", scale: linear, unit, withFailures: true });
  fill($("#traffic"), { failed: samples.some((s) => s.failed) ? `failed: ${figure(failedRate, "/s")}` : "" });
  showChart($("#latency"), samples, { field: "latency_ms", scale: logarithmic, unit: simulated ? "mean of a statement in ms" : "round trip in ms" });
}

function showSummary(text, isBad) {
  setText($("#summary"), text);
  $("#summary").classList.toggle("bad", isBad);
}

function show(frame) {
  document.title = `anywriter ${frame.title}`;
  $("main").hidden = false;
  $("main").classList.toggle("simulated", frame.simulated);
  $("#heal").hidden = !frame.simulated;
  setText($("#title"), frame.title);
  showSwitches($("#cluster-switches"), frame, "cluster");
  showNodes(frame);
  showFaults(frame);
  showStorage(frame);
  showStatements(frame);
  showCharts(frame);
  showList($("#events"), "#event", frame.events.toReversed(), "id", (item, { time, source, text }) => {
    fill(item, { time: clock(time), source, text });
  });
}

const isStale = () => $("main").classList.contains("stale");

// showStale says why the page isn't live.
function showStale(reason) {
  $("main").classList.add("stale");
  showSummary("Not connected", true);
  showAlert(reason, false);
}

// showLatest shows the newest frame, or says that the view is paused.
function showLatest() {
  if (!latest || isStale()) return;
  const isPaused = pressed($("#pause"));
  showSummary(isPaused ? "The view is paused. The cluster goes on, and may have changed." : latest.headline, !isPaused && latest.alarm);
  if (!isPaused) show(latest);
}

function receive(frame) {
  latest = frame;
  if (isStale()) showAlert("");
  $("main").classList.remove("stale");
  showLatest();
}

// followBanner keeps the focused element clear of the banner, whose height depends on its text and on the window.
function followBanner() {
  const banner = $("#banner").getBoundingClientRect();
  document.documentElement.style.setProperty("--banner-height", `${banner.height}px`);
  const focused = $("main :focus");
  const { top, bottom } = focused?.getBoundingClientRect() ?? {};
  if (top < banner.bottom && bottom > 0) focused.scrollIntoView({ block: "nearest" });
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
function setDark(on) {
  press($("#dark"), on);
  document.documentElement.style.colorScheme = on ? "dark" : "light";
}

prefersDark.onchange = () => setDark(prefersDark.matches);
$("#dark").onclick = () => setDark(!pressed($("#dark")));
$("#pause").onclick = () => {
  press($("#pause"), !pressed($("#pause")));
  showLatest();
};
$("#close-alert").onclick = () => showAlert("");
onClick($("#heal"), async () => {
  setText($("#heal"), "Healing…");
  await post("heal");
  setText($("#heal"), "Heal all");
});
addEventListener("hashchange", () => location.reload());
setDark(prefersDark.matches);
new ResizeObserver(followBanner).observe($("#banner"));
followFrames(token, receive, showStale);
