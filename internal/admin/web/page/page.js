"use strict";

// The page shows what /live sends: the facts of a node, each second. Whatever clients or users have typed goes through
// text nodes, so it is never markup.

const $ = (id) => document.getElementById(id);
const svgSpace = "http://www.w3.org/2000/svg";
const samples = 120; // of each chart

// el makes an element with a class and children, which are elements or text.
function el(tag, name, ...children) {
  const e = document.createElement(tag);
  if (name) e.className = name;
  e.append(...children);
  return e;
}

// tell changes a text only where it is another one, so that a selection and a screen reader stay in peace.
function tell(e, text) {
  text = String(text);
  if (e.textContent !== text) e.textContent = text;
}

function paint(e, name) {
  if (e.className !== name) e.className = name;
}

// list keeps an element for each item, in their order.
function list(parent, items, key, make, update) {
  const before = parent.kept || new Map();
  const kept = new Map();
  items.forEach((item, i) => {
    const k = key(item, i);
    const e = before.get(k) || make(item);
    kept.set(k, e);
    update(e, item);
    if (parent.children[i] !== e) parent.insertBefore(e, parent.children[i] || null);
  });
  for (const [k, e] of before) if (!kept.has(k)) e.remove();
  parent.kept = kept;
}

function span(seconds) {
  for (const [unit, name] of [[86400, "days"], [3600, "h"], [60, "min"]]) {
    if (seconds >= 2 * unit) return Math.floor(seconds / unit) + " " + name;
  }
  return Math.max(0, Math.floor(seconds)) + " s";
}

const since = (now, time) => span((new Date(now) - new Date(time)) / 1000);
const count = (n) => n.toLocaleString("en");
const rate = (n) => (n === null ? "–" : n >= 10 || n === 0 ? count(Math.round(n)) : n.toFixed(1));

// History has what became of counters: how much they grew each second. A gap is where another node began to tell.
const histories = new Map();

function grow(key, source, time, values) {
  let h = histories.get(key);
  if (!h) histories.set(key, (h = { last: new Map(), rates: values.map(() => []) }));
  const at = new Date(time) / 1000;
  const last = h.last.get(source);
  const seconds = last ? at - last.at : 0;
  values.forEach((v, i) => {
    const grown = seconds > 0 && seconds < 30 ? v - last.values[i] : -1;
    h.rates[i].push(grown >= 0 ? grown / seconds : null);
    if (h.rates[i].length > samples) h.rates[i].shift();
  });
  h.last.set(source, { at, values });
  return h.rates;
}

const newest = (rates) => (rates.length ? rates[rates.length - 1] : null);

function chart() {
  const svg = document.createElementNS(svgSpace, "svg");
  svg.setAttribute("class", "line");
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("role", "img");
  for (const name of ["", "failures"]) {
    const path = document.createElementNS(svgSpace, "path");
    if (name) path.setAttribute("class", name);
    svg.append(path);
  }
  return svg;
}

// draw shows connects as an area, and moments with failures as marks below it.
function draw(svg, connects, failures) {
  const most = Math.max(1, ...connects.map((n) => n || 0));
  const width = Math.max(30, connects.length);
  const x = (i) => width - connects.length + i;
  svg.setAttribute("viewBox", `0 0 ${width} 30`);
  let area = "", marks = "";
  connects.forEach((n, i) => {
    if (n === null) return;
    if (i === 0 || connects[i - 1] === null) area += `M${x(i)} 27`;
    area += `L${x(i)} ${(27 - (25 * n) / most).toFixed(1)}`;
    if (i === connects.length - 1 || connects[i + 1] === null) area += `L${x(i)} 27Z`;
  });
  failures.forEach((n, i) => { if (n > 0) marks += `M${x(i)} 29h1.2`; });
  svg.children[0].setAttribute("d", area);
  svg.children[1].setAttribute("d", marks);
  svg.setAttribute("aria-label", `new connections in the last minutes: now ${rate(newest(connects))} each second, at most ${rate(most)}`);
}

// The top: what an operator wants to know first.

function showNow(n) {
  const broken = n.services.filter((s) => (s.usable === 0 && !s.serverless) || s.state !== "open");
  const severe = n.problems.some((p) => p.severe);
  let problems = n.problems;
  let text = "Clients are served";
  if (severe && !problems[0].service) { // the cluster: without it no service matters
    text = problems[0].text[0].toUpperCase() + problems[0].text.slice(1);
    problems = problems.slice(1);
  } else if (broken.length === 1) text = `${broken[0].name}: ${broken[0].text}`;
  else if (broken.length) text = `${broken.length} of ${n.services.length} services need help`;
  else if (n.services.length === 0) text = "There is no service yet";
  tell($("headline"), text);
  paint($("now"), severe ? "bad" : n.problems.length ? "warn" : "good");
  document.title = `${severe ? "✕" : n.problems.length ? "!" : "✓"} ${n.node}: ${text}`;
  list($("problems"), problems, (p, i) => i, () => el("li", "", el("b", ""), el("span", "")), (e, p) => {
    paint(e, p.severe ? "severe" : "");
    tell(e.children[0], p.service ? p.service + ": " : "");
    const said = broken.length === 1 && text === `${p.service}: ${broken[0].text}` ? broken[0].text + "; " : "";
    tell(e.children[1], said && p.text.startsWith(said) ? p.text.slice(said.length) : p.text);
  });
}

function showCluster(n) {
  const c = n.cluster;
  $("cluster").hidden = $("holder").hidden = !c;
  if (!c) return;
  const where = c.addresses.join(", ") || "the address";
  let text = c.holder ? `${c.holder} holds ${where}` : "";
  if (c.holder && c.since) text += `, for ${since(n.time, c.since)}`;
  if (text) text += ".";
  const move = c.last_move;
  if (move && move.to === c.holder) text += ` It came from ${move.from}: ${move.why || "reason unknown"}.`;
  else if (move) text += ` ${where} moved last ${since(n.time, move.at)} ago, from ${move.from} to ${move.to}: ${move.why || "reason unknown"}.`;
  if (c.holder && c.holder !== n.node && n.figures_of === n.node) text += ` ${c.holder} does not tell its figures: those of services below are what ${n.node} had.`;
  tell($("holder"), text);
  tell($("quorum"), `${c.name}: ${c.text}`);
  list($("members"), c.members, (m) => m.address, (m) => {
    const button = el("button", "act", "Move the address here");
    button.type = "button";
    const e = el("li", "", el("b", ""), " ", el("span", "state"), el("small", ""), button);
    button.onclick = () => act(`Move the address to ${e.member.name}`, [["Move it", { do: "transfer", node: e.member.name }]]);
    return e;
  }, (e, m) => {
    e.member = m;
    const [name, state, more, button] = e.children;
    paint(e, m.holder ? "holder" : "");
    tell(name, m.name + (m.self ? " (this node)" : ""));
    tell(state, m.holder ? "holds the address" : m.state);
    paint(state, "state " + (!m.alive ? "bad" : m.holder || m.eligible === "yes" || m.witness ? "good" : "warn"));
    tell(more, [m.address, m.version, m.eligible === "yes" || m.witness || !m.alive ? "" : m.eligible.replace(/^no: /, "can not hold the address: ")].filter(Boolean).join(" · "));
    button.hidden = m.holder || m.eligible !== "yes";
  });
}

// Services, and their servers.

const columns = [["Server", "who"], ["State", "how"], ["Connections", "number"], ["New each second", "number"], ["Failures", "number"], ["Last minutes", "chart"], ["", "act"]];

function newService() {
  const head = el("tr", "");
  for (const [title, name] of columns) head.append(el("th", name, title));
  const e = el("article", "", el("header", "", el("h2", ""), el("span", "state"), el("small", "")), el("dl", "figures"), el("table", "", el("thead", "", head), el("tbody", "")));
  return e;
}

const good = { served: "good" };

function showService(e, s, n) {
  const [name, state, where] = e.children[0].children;
  tell(name, s.name);
  tell(state, s.text);
  paint(state, "state " + (good[s.text] || (s.usable === 0 || s.state !== "open" ? "bad" : "warn")));
  tell(where, (s.listen ? s.listen + " " : "") + s.protocol);
  const source = n.figures_of;
  const [accepted] = grow(s.name, source, n.time, [s.accepted]);
  const refused = Object.entries(s.refused);
  const figures = [["connections", `${count(s.connections)} of ${count(s.connections_max)}`], ["new each second", rate(newest(accepted))], ["known clients", count(s.clients)]];
  if (s.waiting) figures.push(["wait to be accepted", count(s.waiting)]);
  if (s.queue) figures.push(["wait for a server", `${count(s.queued)} of ${count(s.queue)}`]);
  for (const [why, times] of refused) figures.push(["refused, " + why.replaceAll("_", " "), count(times)]);
  list(e.children[1], figures, (f) => f[0], () => el("div", "", el("dt", ""), el("dd", "")), (d, f) => { tell(d.children[0], f[0]); tell(d.children[1], f[1]); });
  e.children[2].hidden = s.servers.length === 0;
  list(e.querySelector("tbody"), s.servers, (v) => v.number, newServer, (row, v) => showServer(row, v, s, n));
}

function newServer() {
  const row = el("tr", "");
  for (const [title, name] of columns) {
    const cell = el("td", name);
    cell.dataset.label = title;
    row.append(cell);
  }
  const button = el("button", "", "Change …");
  button.type = "button";
  button.onclick = () => changeServer(row.service, row.server);
  row.children[0].append(el("b", ""), el("small", ""));
  row.children[1].append(el("span", "state"));
  row.children[5].append(chart());
  row.children[6].append(button);
  return row;
}

function showServer(row, v, s, n) {
  row.service = s.name;
  row.server = v;
  const [who, how, connections, fresh, failures, picture] = row.children;
  const [connects, failed] = grow(`${s.name}/${v.number}`, n.figures_of, n.time, [v.connects, v.failures]);
  tell(who.children[0], v.name || v.address || v.number);
  tell(who.children[1], v.name ? `server ${v.number}, ${v.address}` : `server ${v.number}`);
  tell(how.children[0], v.text);
  const state = v.condition.state;
  paint(how.children[0], "state " + (state === "up" ? "good" : state === "failed" || state === "silent" ? "bad" : "warn"));
  tell(connections, v.connections_max ? `${count(v.connections)} of ${count(v.connections_max)}` : count(v.connections));
  tell(fresh, rate(newest(connects)));
  tell(failures, count(v.failures));
  draw(picture.children[0], connects, failed);
}

let version = null; // of the program that has sent this page

function show(n) {
  version ??= n.version;
  tell($("node"), n.node);
  showNow(n);
  showCluster(n);
  list($("services"), n.services, (s) => s.name, newService, (e, s) => showService(e, s, n));
  let about = `pen ${n.version} on ${n.node}, runs for ${since(n.time, n.started)}`;
  if (n.figures_of !== n.node) about += `; the figures of services are those of ${n.figures_of}`;
  if (n.version !== version) about += `; this page is that of pen ${version}: reload it for the new one`;
  tell($("about"), about + ".");
}

function showEvents({ events, silent }) {
  $("happened").hidden = events.length === 0;
  tell($("silent"), silent.length ? `without the refusals of ${silent.join(", ")}` : "");
  list($("events"), events.reverse(), (e, i) => i, () => el("li", "", el("time", ""), el("i", ""), el("span", "")), (li, e) => {
    const at = new Date(e.time);
    const today = at.toDateString() === new Date().toDateString();
    tell(li.children[0], today ? at.toLocaleTimeString("en-GB") : at.toLocaleDateString("en-GB", { day: "numeric", month: "short" }) + " " + at.toLocaleTimeString("en-GB", { timeStyle: "short" }));
    tell(li.children[1], e.kind);
    tell(li.children[2], e.text);
  });
}

// What is new comes by itself while somebody looks. A page in the background asks for nothing.

let stream = null, heard = 0;

function listen() {
  if (document.hidden) {
    if (stream) stream.close();
    stream = null;
    return;
  }
  if (stream) return;
  heard = Date.now();
  stream = new EventSource("/live");
  stream.onmessage = (m) => {
    heard = Date.now();
    tell($("link"), "live");
    paint($("link"), "");
    document.body.classList.remove("old");
    show(JSON.parse(m.data));
  };
  stream.addEventListener("events", (m) => showEvents(JSON.parse(m.data)));
}

setInterval(() => {
  const silent = (Date.now() - heard) / 1000;
  if (document.hidden || silent < 8) return;
  tell($("link"), `no word for ${span(silent)}: what you see is old`);
  paint($("link"), "lost");
  document.body.classList.add("old");
  if (stream && stream.readyState === EventSource.CLOSED) { // refused, which the browser does not try again
    stream = null;
    listen();
  }
}, 1000);
document.addEventListener("visibilitychange", listen);

// A client.

$("client").onsubmit = async (event) => {
  event.preventDefault();
  const answer = $("answer");
  try {
    const reply = await fetch("/api/v1/client/" + encodeURIComponent($("address").value.trim()));
    const said = await reply.json();
    if (said.error) answer.replaceChildren(el("p", "wrong", said.error));
    else answer.replaceChildren(...said.services.map((s) => el("div", "", el("h3", "", `${said.client} in service ${s.service}`), el("ul", "", ...s.text.map((line) => el("li", "", line))))), el("small", "", said.note || ""));
  } catch {
    answer.replaceChildren(el("p", "wrong", "The node does not answer."));
  }
};

// Actions. The token is in this variable and nowhere else.

let token = "";

async function post(path, what) {
  try {
    const reply = await fetch("/api/v1/" + path, {
      method: "POST", headers: { Authorization: "Bearer " + token, "Content-Type": "application/json" }, body: JSON.stringify(what),
    });
    return await reply.json();
  } catch {
    return { error: "The node does not answer. Nobody knows whether it was done." };
  }
}

$("sign").onclick = () => {
  if (token) {
    token = "";
    tell($("sign"), "Act …");
    document.body.classList.remove("acting");
    return;
  }
  $("secret").value = "";
  // A token that has been sent can be read on the way, whatever the node answers.
  tell($("token").querySelector(".wrong"), isSecureContext ? "" : "A token could be read on the way here. Open this page by https (web_certificate), or through ssh -L.");
  $("secret").disabled = $("token").querySelector(".main").disabled = !isSecureContext;
  $("token").showModal();
};

$("token").querySelector("form").onsubmit = async (event) => {
  event.preventDefault();
  token = $("secret").value.trim();
  const who = await post("token", {});
  if (who.error) {
    token = "";
    tell($("token").querySelector(".wrong"), who.error);
    return;
  }
  $("secret").value = "";
  document.body.classList.add("acting");
  tell($("sign"), `${who.name}: stop acting`);
  $("token").close();
};

for (const box of document.querySelectorAll("dialog")) box.querySelector(".cancel").onclick = () => box.close();

function changeServer(service, server) {
  const to = (what) => ({ service, server: server.number, ...what });
  const choices = [
    ["No new clients; known ones stay (drain)", to({ do: "drain" })],
    ["No new clients; known ones move on (leave)", to({ do: "leave" })],
    ["Maintenance, without health checks (maint)", to({ do: "maint" })],
    ["Out for an hour (blacklist)", to({ do: "out", seconds: 3600 })],
  ];
  if (server.condition.state !== "up") choices.unshift(["Back into service (ready)", to({ do: "ready" })]);
  act(`${service}: server ${server.name || server.address}`, choices);
}

// act lets somebody choose, tells what that will do, and does it.
function act(title, choices) {
  const box = $("action"), form = box.querySelector("form");
  const sentence = box.querySelector(".sentence"), wrong = box.querySelector(".wrong"), go = box.querySelector(".main");
  let chosen = null;
  const choose = async (what) => {
    chosen = what;
    go.disabled = true;
    tell(wrong, "");
    const said = await post("preview", what);
    if (chosen !== what) return;
    tell(sentence, said.text || "");
    tell(wrong, said.error || "");
    go.disabled = Boolean(said.error);
  };
  tell(box.querySelector("h2"), title);
  tell(sentence, "");
  tell(wrong, "");
  go.disabled = true;
  box.querySelector(".choices").replaceChildren(...(choices.length < 2 ? [] : choices.map(([text, what]) => {
    const input = el("input", "");
    input.type = "radio";
    input.name = "choice";
    input.onchange = () => choose(what);
    return el("label", "", input, text);
  })));
  if (choices.length === 1) choose(choices[0][1]);
  form.onsubmit = async (event) => {
    event.preventDefault();
    go.disabled = true;
    const said = await post("act", chosen);
    if (said.error) tell(wrong, said.error);
    else box.close();
  };
  box.showModal();
}

listen();
