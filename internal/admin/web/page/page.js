"use strict";

// The page shows what /live sends: the facts of a node each second, and its events and history every five.
// Whatever clients or users have typed goes through text nodes, so it is never markup.

const $ = (id) => document.getElementById(id);
const svgSpace = "http://www.w3.org/2000/svg";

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

// tellAddress is tell for a text with ports. A line may break before a port, so that it need not within one.
function tellAddress(e, text) {
  if (e.textContent !== text) e.replaceChildren(...text.split(/(?=:\d+(?:[ ,]|$))/).flatMap((part, i) => (i ? [el("wbr", ""), part] : [part])));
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

// fold returns the first items, or all of them if the reader has asked for that, and sets up the button for asking.
function fold(button, items, most) {
  button.hidden = items.length <= most;
  button.setAttribute("aria-expanded", Boolean(button.unfolded));
  tell(button, button.unfolded ? "show fewer" : `and ${items.length - most} more`);
  button.onclick = () => {
    button.unfolded = !button.unfolded;
    render();
  };
  return button.unfolded ? items : items.slice(0, most);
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
const capital = (text) => text[0].toUpperCase() + text.slice(1);
const duration = (ms) => (ms === null ? "–" : ms < 1 ? "<1 ms" : ms < 1000 ? `${Math.floor(ms)} ms` : `${+(ms / 1000).toFixed(1)} s`);
// A time from a node has that node's offset from UTC, and so do the times in its texts and in its log.
const zoneOf = (time) => "UTC" + (/[+-]\d\d:\d\d$/.exec(time)?.[0] ?? "");
const percent = (share) => (share > 0 && share < 0.001 ? "<0.1 %" : `${rate(100 * share)} %`);
const errorShare = (r) => (r?.recent ? percent(r.error_share) : "–");
const responseTime = (r) => duration(r?.response_time_us / 1000 || null);

function bytesPerSecond(n) {
  if (n === null) return "–";
  const units = ["B", "kB", "MB", "GB"];
  let i = 0;
  for (; n >= 1000 && i < units.length - 1; i++) n /= 1000;
  return `${rate(n)} ${units[i]}/s`;
}

const colours = { ok: "good", warning: "warn", critical: "bad" };
const serviceNamed = (name) => latest?.services.find((s) => s.name === name);
// targetsOf returns the services that a listener passes clients on to, without those that have no card.
const targetsOf = (s) => [...new Set([...Object.values(s.routes ?? {}), ...(s.diverts ?? []).map((d) => d.service)])].map(serviceNamed).filter(Boolean);
const serviceColour = (s) => (s.level !== "critical" && (s.maintenance || leadsOnlyToMaintenance(s)) ? "planned" : colours[s.level]);
const serviceText = (s) => (s.level === "ok" && !s.maintenance && leadsOnlyToMaintenance(s) ? "its targets are in maintenance" : s.text);

function leadsOnlyToMaintenance(s) {
  const targets = targetsOf(s).filter((t) => !t.serverless);
  return s.serverless && targets.length > 0 && targets.every((t) => t.maintenance);
}

// requestsOf returns the figures of all requests that a service gets, with those that it passes on to its targets.
function requestsOf(s) {
  const own = s.requests, routed = s.routed_requests;
  if (!own || !routed) return own;
  const recent = own.recent + routed.recent;
  const mean = (key) => ((own[key] ?? 0) * own.recent + (routed[key] ?? 0) * routed.recent) / (recent || 1);
  return {
    recent, per_second: own.per_second + routed.per_second,
    error_share: mean("error_share"), client_error_share: mean("client_error_share"), response_time_us: mean("response_time_us"),
  };
}

// Green says that a check has passed. Of a server without one, pen knows only that no client has failed.
const hasNoCheck = (v) => v.condition.state === "up" && v.check === "none";
const checkedColour = ({ condition: c, presumed_role }) => (c.state === "up" || c.replica || presumed_role ? "good" : c.state === "failed" || c.state === "silent" ? "bad" : "warn");
const serverColour = (v) => (hasNoCheck(v) ? "unchecked" : v.condition.unchecked ? "warn" : checkedColour(v));
const serverText = (v) => (v.passes_in ? `${v.presumed_role}, up in ${v.passes_in}` : v.presumed_role ? `presumed ${v.presumed_role}: ${v.condition.why.replaceAll("_", " ")}` : outText(v));
const outText = (v) => (v.condition.until ? v.text.replace(/\d\d:\d\d/, `$& ${zoneOf(v.condition.until)}`) : v.text);
const onPort = (port) => (port ? ` on port ${port}` : "");
const sharesCheckPort = (s) => s.servers.every((v) => v.check_port === s.servers[0].check_port);
const checkNote = (v, s) => (hasNoCheck(v) ? "not checked" : v.check_port && !sharesCheckPort(s) ? "checked" + onPort(v.check_port) : "");
const serviceName = (s) => (s.name === "default" ? "Default service" : s.name);
const listener = (s) => `${[s.listen || "no listener,", ...(s.further_ports ?? [])].join(", ")} ${s.scheme}`;

function markErrors(e, requests) {
  e.classList.toggle("some", requests?.error_share > 0);
  e.classList.toggle("most", requests?.error_share > 0.5);
}

// byName calls the servers in a text of the API by their names. Scripts read those texts, so they have numbers:
// "server 2 (web3, 10.0.1.3:80)", or just "server 2", which is looked up if the text is about a service as it is now.
function byName(text, service) {
  const servers = serviceNamed(service)?.servers ?? [];
  return text.replace(/\b(server) \d+ \(([a-z][\w.-]*), /gi, "$1 $2 (").replace(/\bserver (\d+)(?: ([\w.-]+)(?= \())?(?![\w.])/g, (whole, number, next) => {
    const name = servers.find((v) => v.number === +number)?.name;
    return !name ? whole : next === name ? `server ${name}` : whole.replace(number, name);
  });
}

// A command in a remedy is in backquotes, or runs from the name of a program to where the sentence goes on.
const command = /(`[^`]+`|\b(?:penctl|systemctl|journalctl|sysctl|nft|firewall-cmd|ufw|ip6?tables|scp|cp|ip|tc|ethtool|ipvsadm|chgrp|certbot) .*?(?=[,;] |\)| \(| (?:shows|tests|on|where)\b|$))/;

// showAdvice shows why a problem matters and how to fix it, with commands set as code.
function showAdvice(e, p) {
  const why = p?.why ? capital(p.why) + ". " : "", fix = p?.fix ? "Fix: " + byName(p.fix, p.service) : "";
  if (e.shown === why + fix) return;
  e.shown = why + fix;
  e.replaceChildren(why, ...fix.split(command).map((part, i) => (i % 2 ? el("code", "", part.replaceAll("`", "")) : part)));
}

// The last ten minutes come from the node: a series for each service (server -1) and each server, the newest sample
// last. null is a time of which nothing is known.

const chartMillis = 10 * 60 * 1000;
let past = { step: 5, series: new Map() };
const noSeries = { connects: [], failures: [], bytes: [], first_byte_ms: [], requests: [], errors: [], response_ms: [] };
const seriesOf = (service, server) => past.series.get(`${service}/${server}`) || noSeries;
const newest = (samples) => samples.at(-1) ?? null;
const total = (samples) => Math.round(samples.reduce((sum, n) => sum + n, 0) * past.step);

// growth returns how much a counter has grown per second since the previous facts, or null.
function growth(e, name, value, n) {
  const before = (e.counters ??= {})[name];
  if (before?.time === n.time) return before.rate;
  const seconds = before?.source === n.figures_of ? (new Date(n.time) - new Date(before.time)) / 1000 : 0;
  const rate = seconds > 0 && seconds < 30 && value >= before.value ? (value - before.value) / seconds : null;
  e.counters[name] = { value, rate, time: n.time, source: n.figures_of };
  return rate;
}

// scaleOf returns the top of a scale for the samples: 1, 2 or 5 times a power of ten.
function scaleOf(...series) {
  const most = series.reduce((a, samples) => Math.max(a, ...samples), 1);
  const power = 10 ** Math.floor(Math.log10(most));
  return power * [1, 2, 5, 10].find((n) => n * power >= most);
}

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

// area returns the outline of the samples on a scale from 0 to top, with a gap for each null.
function area(samples, top) {
  let path = "";
  samples.forEach((n, i) => {
    if (n === null) return;
    if (i === 0 || samples[i - 1] === null) path += `M${i} 100`;
    path += `V${(100 - (100 * Math.min(n, top)) / top).toFixed(1)}h1`;
    if (i === samples.length - 1 || samples[i + 1] === null) path += "V100Z";
  });
  return path;
}

// draw shows samples as an area from 0 to top, and failures as a red area on the same scale.
function draw(svg, samples, failures, top, label) {
  svg.setAttribute("viewBox", `0 0 ${samples.length || 1} 100`);
  svg.children[0].setAttribute("d", area(samples, top));
  // The outline makes a single failure visible, so a sample without failures must have none.
  svg.children[1].setAttribute("d", area(failures.map((n) => n || null), top));
  svg.setAttribute("aria-label", label);
}

// figure is a chart with a title, both scales, and the moves of the address.
function figure(title) {
  const y = el("div", "y", el("span", ""), el("span", "", "0"));
  const x = el("div", "x", el("span", "", "10 min ago"), el("span", "", "now"));
  return el("figure", "", el("figcaption", "", title), y, chart(), el("div", "moves"), x);
}

function showFigure(e, samples, failures, format) {
  const [caption, y, svg] = e.children;
  const top = scaleOf(samples, failures);
  tell(y.children[0], format(top));
  draw(svg, samples, failures, top, `${caption.textContent} in the last 10 minutes: at most ${format(Math.max(0, ...samples))}`);
}

let moves = []; // the events of the kind "move", oldest first

// showMoves marks each move of the address in a chart. Only the last mark names the new holder,
// since close marks have no room for names. A mark reaches to the next move, for its tooltip.
function showMoves(e, n) {
  const position = (move) => Math.min(100, 100 - (100 * (new Date(n.time) - new Date(move.time))) / chartMillis);
  const shown = n.cluster?.addresses.length ? moves.filter((move) => position(move) >= 0) : [];
  list(e, shown, (move) => move.time, () => el("div", "", el("span", "")), (mark, move) => {
    const next = shown[shown.indexOf(move) + 1];
    mark.style.left = `${position(move)}%`;
    mark.style.right = `${next ? 100 - position(next) : 0}%`;
    mark.title = `Move ${move.text}`;
    tell(mark.children[0], next ? "" : `to ${move.to}`);
  });
}

// The top: what an operator wants to know first.

// lacksFigures reports whether the services are shown as a standby sees them, which says nothing about the clients.
const lacksFigures = (n) => Boolean(n.cluster?.holder && n.cluster.holder !== n.node && n.figures_of === n.node && n.services.length);

// headline returns the state of all in a few words, and the problem that it stands for, if any.
function headline(n) {
  const severe = n.problems.filter((p) => p.severe);
  const onlyPassesOn = (s) => s.unserved_targets && !severe.some((p) => p.service === s.name);
  const services = n.services.filter((s) => s.level === "critical" && !onlyPassesOn(s));
  if (severe.length && !severe[0].service) return [capital(severe[0].text), severe[0]];
  if (services.length > 1) return [`${services.length} of ${n.services.length} services do not serve all clients`];
  if (services.length) {
    const [s] = services, said = severe.find((p) => p.service === s.name && p.text === s.text);
    return [`${s.name}: ${said ? s.text : s.text.split(":")[0]}`, said]; // else the list has the reason
  }
  const warnings = n.problems.length ? ", with warnings" : "";
  if (lacksFigures(n)) return [`Unknown: ${n.cluster.holder} does not report whether clients are served`];
  if (n.checking) return ["Checking"];
  const unrouted = n.problems.find((p) => p.kind === "route" && p.node === n.cluster?.holder);
  if (unrouted) return [`${unrouted.node} holds the address, but ${unrouted.text}`, unrouted];
  const refusing = n.problems.find((p) => p.kind === "clients_refused" || p.kind === "fixed_response" || p.kind === "requests_fail");
  if (refusing) return [`${refusing.service}: ${refusing.text}`, refusing];
  const planned = n.services.filter((s) => s.maintenance);
  if (planned.length) return [(planned.length > 1 ? `${planned.length} of ${n.services.length} services are in maintenance` : `${planned[0].name}: ${planned[0].maintenance}`) + warnings];
  const holder = n.cluster?.members.find((m) => m.holder);
  if (n.services.length === 0 && holder) return [`${holder.name} holds the address${warnings}`];
  if (n.services.length === 0) return ["There is no service yet"];
  return ["Clients are served" + warnings];
}

// verdict returns the colour of the headline.
function verdict(n) {
  if (n.problems.some((p) => p.severe)) return "bad";
  if (lacksFigures(n) || n.checking) return "unknown";
  if (n.problems.length) return "warn";
  return n.services.some((s) => s.maintenance) ? "planned" : "good";
}

const signs = { good: "✓", warn: "!", bad: "✕", planned: "–", unknown: "?" };

function showHeadline(colour, text, problem) {
  tell($("headline"), text);
  paint($("now"), colour);
  document.title = `${signs[colour]} ${latest?.node ?? "pen"}: ${text}`;
  showAdvice($("advice"), problem);
}

function showNow(n) {
  const [text, said] = doubt ? [doubt] : headline(n);
  showHeadline(doubt ? "unknown" : verdict(n), text, said);
  const r = n.revision;
  tell($("revision"), r ? `Revision ${r.number}, made by ${r.by} ${since(n.time, r.time)} ago${r.command ? ` with ${r.command}` : ""}.` : "");
  list($("problems"), fold($("further"), n.problems.filter((p) => p !== said), 20), (p, i) => i, () => el("li", "", el("b", ""), el("span", ""), el("small", "")), (e, p) => {
    paint(e, p.severe ? "severe" : "");
    tell(e.children[0], [p.node, p.service, ""].filter((part) => part !== undefined).join(": "));
    const named = `node ${p.node} `;
    tell(e.children[1], byName(p.text.startsWith(named) ? p.text.slice(named.length) : p.text));
    showAdvice(e.children[2], p);
  });
}

function showCluster(n) {
  const c = n.cluster;
  $("cluster").hidden = $("holder").hidden = !c;
  if (!c) return;
  const where = c.addresses.join(", ") || "the address";
  let text = c.holder ? `${c.holder} ${c.since ? "has held" : "holds"} ${where}` : "";
  if (c.holder && c.since) text += ` for ${since(n.time, c.since)}`;
  if (text) text += ".";
  const move = c.last_move;
  const cause = move?.cause ? ` (${move.cause})` : "";
  tell($("move"), move ? `Last move ${since(n.time, move.at)} ago, from ${move.from} to ${move.to}: ${move.why || "reason unknown"}${cause}.` : "");
  if (lacksFigures(n)) text += ` ${c.holder} does not report its statistics; those below are from ${n.node}.`;
  tell($("holder"), text);
  tell($("quorum"), `cluster ${c.name}, ${c.members.filter((m) => m.alive).length} of ${c.members.length} alive`);
  list($("members"), c.members, (m) => m.address, (m) => {
    const button = el("button", "act", "Move the address here");
    button.type = "button";
    const e = el("li", "", el("b", ""), " ", el("span", "state"), el("small", ""), button);
    e.tabIndex = -1;
    button.onclick = () => act(`Move the address to ${e.member.name}`, [["Move it", { do: "transfer", node: e.member.name }]], e);
    return e;
  }, (e, m) => {
    e.member = m;
    const [name, state, more, button] = e.children;
    paint(e, m.holder ? "holder" : "");
    tell(name, m.name + (m.self ? " (this node)" : ""));
    tell(state, m.holder ? "holds the address" : m.state);
    paint(state, "state " + (!m.alive ? "bad" : m.holder || m.eligible === "yes" || m.witness || c.addresses.length === 0 ? "good" : "warn"));
    tell(more, [m.address, m.version, m.eligible === "yes" || m.witness || !m.alive || c.addresses.length === 0 ? "" : m.eligible.replace(/^no: /, "not eligible: ")].filter(Boolean).join(" · "));
    button.setAttribute("aria-label", `Move the address here, to ${m.name}`);
    button.hidden = m.holder || Boolean(m.transfer_refusal);
  });
}

// One row for each service.

// showLabels shows up to most labels, each a text and a colour, and a button for the rest. If they do not
// all fit, the worst come first.
function showLabels(parent, labels, most) {
  if (labels.length > most) {
    const rank = ([, colour]) => ["warn", "bad"].indexOf(colour);
    labels.sort((a, b) => rank(b) - rank(a));
  }
  if (!parent.firstChild) parent.append(el("span", ""), el("button", "fold"));
  parent.classList.toggle("none", labels.length === 0);
  list(parent.firstChild, fold(parent.lastChild, labels, most), (_, i) => i, () => el("span", ""), (e, [text, colour]) => {
    tell(e, text);
    paint(e, "state " + colour);
  });
}

function newRow(s) {
  const link = el("a", "", serviceName(s));
  link.href = "#service-" + s.name;
  return el("tr", "", el("td", "who", link, el("small", "")), el("td", "how", el("span", "")), el("td", "labels"), el("td", "number open"), el("td", "number more"), el("td", "number errors"));
}

function showRow(row, s) {
  const [who, how, servers, connections, requests, errors] = row.children;
  paint(row, serviceText(s) === "served" ? "sound" : "");
  tellAddress(who.children[1], listener(s));
  tell(how.children[0], serviceText(s));
  paint(how.children[0], "state " + serviceColour(s));
  const targets = targetsOf(s).map((t) => [`→ ${t.name}${t.level === "critical" ? ": not served" : ""}`, serviceColour(t)]);
  showLabels(servers, [...s.servers.map(serverLabel), ...targets], 8);
  const http = requestsOf(s);
  tell(connections, count(s.connections));
  tell(requests, rate(http?.per_second ?? null));
  tell(errors, errorShare(http));
  markErrors(errors, s.maintenance ? null : http);
}

function serverLabel(v) {
  const { state, replica, unchecked } = v.condition;
  const flaw = state === "up" && (v.cause ? "wrong protocol" : v.requests?.error_share > 0.5 ? "errors" : v.slow ? "slow" : unchecked && "unchecked");
  const note = flaw || v.presumed_role || (replica ? "replica" : state !== "up" ? state : v.backup ? "backup" : hasNoCheck(v) && "no check");
  return [(v.name || v.address) + (note ? ": " + note : ""), flaw ? "warn" : serverColour(v)];
}

// Services, and their servers.

function certificateLabel(c, now) {
  if (c.state === "missing") return [`${c.name}: missing`, c.fallback ? "warn" : "bad"];
  if (c.state === "expired") return [`${c.name}: expired ${since(now, c.expires)} ago`, "bad"];
  return [`${c.name}: expires in ${since(c.expires, now)}`, c.failures ? "warn" : "good"];
}

function targetLabel(condition, service, status) {
  const target = serviceNamed(service);
  const isGuarded = target?.protected_paths || target?.checks_clients;
  const note = status ? ` (status ${status}${isGuarded ? " if admitted" : ""})` : "";
  return [`${condition} → ${service}${note}`, target && target.level !== "ok" ? colours[target.level] : ""];
}

function routeLabel(s, pattern) {
  const to = s.routes?.[pattern];
  if (to === undefined) return [`${pattern} → status ${s.route_statuses[pattern]}`, ""];
  if (s.passthrough?.includes(pattern)) return [`${pattern} → ${to} (passthrough)`, ""];
  return targetLabel(pattern, to, s.route_statuses?.[pattern]);
}

const certificateWords = { require: "need a certificate", request: "are asked for a certificate" };

function clientLabels(s) {
  const words = [s.checks_clients && "limited by an access list", certificateWords[s.client_certificate]];
  return words.filter(Boolean).map((text) => [text, ""]);
}

// checkLabels returns the one check that all servers of a service have, if the holder reports it.
function checkLabels(s) {
  const [v] = s.servers;
  return v?.check ? [[v.check + onPort(sharesCheckPort(s) && v.check_port), ""]] : [];
}

const accessWords = { closed: "closed", listed_clients: "listed clients only", sign_in: "needs a sign-in", key: "needs a key" };
const conditionWords = (condition) => (condition ? ` ${condition.replace(/^(if|unless) client$/, "$1 the client is listed").replace(/^if header (.*)/, "depending on the header $1")}` : "");

function pathLabel({ path, access, condition, has_exceptions }) {
  const exceptions = has_exceptions ? ", with exceptions" : "";
  return [`${path === "/" ? "all paths" : path}: ${accessWords[access] ?? access}${conditionWords(condition)}${exceptions}`, ""];
}

function showSetup(e, s, n) {
  const groups = [
    ["Health check", checkLabels(s)],
    ["Certificates", [s.certificates ?? [], s.file_certificate ?? []].flat().map((c) => certificateLabel(c, n.time))],
    ["Clients", clientLabels(s)],
    ["Redirect", s.redirects_to_https ? [["to HTTPS", ""]] : []],
    ["Routes", Object.keys({ ...s.routes, ...s.route_statuses }).sort().map((pattern) => routeLabel(s, pattern))],
    ["Diverted", (s.diverts ?? []).map((d) => targetLabel(d.condition, d.service, d.status))],
    ["Paths", (s.protected_paths ?? []).map(pathLabel)],
  ].filter(([, labels]) => labels.length);
  list(e, groups, ([title]) => title, ([title]) => el("div", "", el("dt", "", title), el("dd", "labels")), (d, [, labels]) => showLabels(d.children[1], labels, 20));
}

const columns = [
  ["Server", "who"], ["State", "how"], ["Connections", "number open"], ["Response time", "number time"], ["Errors in 1 min", "number errors"], ["New per second", "number more rate"],
  ["Traffic", "number more wide"], ["Failed connects in 10 min", "number more failed"], ["", "chart"], ["", "act"],
];

function newService() {
  const head = el("tr", "");
  for (const [title, name] of columns) head.append(el("th", name, title));
  return el("article", "",
    el("header", "", el("h2", ""), el("span", "state"), el("small", "")),
    el("dl", "figures"),
    el("table", "", el("thead", "", head), el("tbody", "")),
    el("dl", "setup"),
    el("div", "charts", figure("New connections; refused in red"), figure("Requests; errors in red"), figure("Mean response time of the slowest server")));
}

function showService(e, s, n) {
  const [header, numbers, table, setup, charts] = e.children;
  const [name, state, where] = header.children;
  e.id = "service-" + s.name;
  tell(name, serviceName(s));
  tell(state, serviceText(s));
  paint(state, "state " + serviceColour(s));
  tell(where, listener(s));

  const whole = seriesOf(s.name, -1);
  const figures = [
    ["connections", `${count(s.connections)} of ${count(s.connections_max)}`],
    ["new per second", rate(growth(e, "accepted", s.accepted, n) ?? newest(whole.connects))],
    ["traffic", bytesPerSecond(newest(whole.bytes))],
    ["known clients", count(s.clients)],
  ];
  const ofTargets = targetsOf(s).filter((t) => !t.serverless).map((t) => newest(seriesOf(t.name, -1).bytes));
  if (ofTargets.length) figures.splice(s.serverless ? 2 : 3, s.serverless ? 1 : 0, ["traffic of its targets", bytesPerSecond(ofTargets.reduce((sum, n) => sum + n))]);
  const http = requestsOf(s);
  if (http) {
    figures.unshift(["requests per second", rate(http.per_second)], ["errors in 1 min", errorShare(http), s.maintenance ? null : http], ["response time", responseTime(http)]);
    if (http.client_error_share) figures.splice(2, 0, ["4xx in 1 min", percent(http.client_error_share)]);
  }
  e.classList.toggle("http", Boolean(http));
  if (s.survival) {
    const lost = Object.entries(s.survival.unprotected).map(([why, n]) => `${count(n)} ${why.replaceAll("_", " ")}`);
    figures.push(["would survive a failure", count(s.survival.protected)], ["would not survive", lost.join(", ") || "0"]);
  }
  if (s.waiting) figures.push(["waiting to be accepted", count(s.waiting)]);
  if (s.queue) figures.push(["queued", `${count(s.queued)} of ${count(s.queue)}`]);
  const refused = Object.entries(s.refused).map(([why, times]) => `${why.replaceAll("_", " ")}: ${count(times)}`);
  if (refused.length) figures.push(["refused in the last 10 min", count(total(whole.failures))], ["refused since the start", refused.join(", ")]);
  list(numbers, figures, (f) => f[0], () => el("div", "", el("dt", ""), el("dd", "")), (d, [title, value, requests]) => {
    tell(d.children[0], title);
    tell(d.children[1], value);
    markErrors(d.children[1], requests);
  });
  showSetup(setup, s, n);

  const ofServers = s.servers.map((v) => seriesOf(s.name, v.number));
  const [connects, requests, times] = charts.children, time = http ? "response_ms" : "first_byte_ms";
  const slowest = whole.connects.map((_, i) => ofServers.reduce((most, h) => (h[time][i] == null ? most : Math.max(most, h[time][i])), null));
  showFigure(connects, whole.connects, whole.failures, (v) => `${count(v)}/s`);
  showFigure(requests, whole.requests, whole.errors, (v) => `${count(v)}/s`);
  showFigure(times, slowest, [], duration);
  for (const marks of charts.querySelectorAll(".moves")) showMoves(marks, n);
  requests.hidden = !http;
  charts.hidden = ![whole.connects, whole.requests, whole.failures, whole.bytes].some((samples) => samples.some(Boolean));

  const top = scaleOf(...ofServers.map((h) => (http ? h.requests : h.connects))); // one scale, so that servers can be compared
  times.hidden = table.hidden = s.servers.length === 0;
  tell(table.querySelector("th.rate"), http ? "Requests per second" : "New per second");
  tell(table.querySelector("th.chart"), `${http ? "Requests" : "New connections"}, 10 min, 0 to ${count(top)}/s`);
  list(table.tBodies[0], s.servers, (v) => v.number, newServer, (row, v) => showServer(row, v, s, n, top));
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
  button.onclick = () => changeServer(row.service, row.server, button);
  row.querySelector(".who").append(el("b", ""), el("i", ""), el("small", ""));
  row.querySelector(".how").append(el("span", "state"), el("small", ""));
  row.querySelector(".chart").append(chart());
  row.querySelector(".act").append(button);
  return row;
}

function showServer(row, v, s, n, top) {
  row.service = s.name;
  row.server = v;
  const [who, how, connections, time, errors, fresh, traffic, failures, picture] = row.children;
  const h = seriesOf(s.name, v.number);
  const colour = serverColour(v);
  paint(row, colour === "good" || colour === "unchecked" ? "sound" : "");
  const name = String(v.name || v.address || v.number);
  tellAddress(who.children[0], name);
  row.querySelector("button").setAttribute("aria-label", `Change server ${name} of ${s.name}`);
  tell(who.children[1], [v.backup && " backup", v.weight && ` weight ${v.weight}`, v.priority && ` prio ${v.priority}`].filter(Boolean).join(","));
  tellAddress(who.children[2], v.name ? v.address : `server ${v.number}`);
  tell(how.children[0], serverText(v));
  paint(how.children[0], "state " + colour);
  tell(how.children[1], checkNote(v, s));
  tell(connections, v.connections_max ? `${count(v.connections)} of ${count(v.connections_max)}` : count(v.connections));
  tell(time, s.requests ? responseTime(v.requests) : duration(v.first_byte_us / 1000 || v.first_byte_ms || null));
  time.classList.toggle("slow", Boolean(v.slow));
  tell(errors, errorShare(v.requests));
  markErrors(errors, v.requests);
  if (s.requests) tell(fresh, rate(v.requests?.per_second ?? null));
  else tell(fresh, rate(growth(row, "connects", v.connects, n) ?? newest(h.connects)));
  tell(traffic, bytesPerSecond(newest(h.bytes)));
  tell(failures, h === noSeries ? "–" : count(total(h.failures)));
  const [what, samples, marks] = s.requests ? ["requests", h.requests, h.errors.map((n, i) => n + h.failures[i])] : ["new connections", h.connects, h.failures];
  draw(picture.children[0], samples, marks, top, `${what} in the last 10 minutes: at most ${rate(Math.max(0, ...samples))} per second`);
}

let latest = null; // facts
let version = null; // of the program that has sent this page
let doubt = "Connecting"; // why the facts may be out of date; empty: they are current

function render() {
  document.body.classList.toggle("old", Boolean(doubt));
  if (latest) show(latest);
  else showHeadline("unknown", doubt);
}

function show(n) {
  document.body.classList.toggle("unsure", lacksFigures(n));
  version ??= n.version;
  tell($("node"), n.node);
  showNow(n);
  showCluster(n);
  const services = [...n.services].sort((a, b) => a.serverless - b.serverless);
  $("overview").hidden = services.length === 0;
  list($("rows"), services, (s) => s.name, newRow, showRow);
  list($("services"), services, (s) => s.name, newService, (e, s) => showService(e, s, n));
  let about = `pen ${n.version} on ${n.node}, up for ${since(n.time, n.started)}`;
  if (n.figures_of !== n.node) about += `; service statistics are from ${n.figures_of}`;
  if (n.version !== version) about += `; this page was loaded from pen ${version}, so please reload it`;
  if (past.omitted) about += `; ${count(past.omitted)} servers have no history`;
  tell($("about"), about + ".");
}

function showHistory(h) {
  for (const s of h.series) {
    for (const name of Object.keys(noSeries)) s[name] = Array(h.length - s[name].length).fill(null).concat(s[name]);
  }
  past = { step: h.step_seconds, omitted: h.omitted, series: new Map(h.series.map((s) => [`${s.service}/${s.server}`, s])) };
  render();
}

function showEvents({ events, silent }) {
  moves = events.filter((e) => e.kind === "move");
  $("happened").hidden = events.length === 0;
  const missing = silent.length ? `; incomplete, since ${silent.join(", ")} did not respond` : "";
  tell($("scope"), `in ${zoneOf(latest.time)}${missing}`);
  list($("events"), events.reverse(), (e, i) => i, () => el("li", "", el("time", ""), el("i", ""), el("span", "")), (li, e) => {
    const day = e.time.slice(0, 10), clock = e.time.slice(11, 19);
    const date = new Date(day).toLocaleDateString("en-GB", { day: "numeric", month: "short", timeZone: "UTC" });
    tell(li.children[0], latest.time.startsWith(day) ? clock : `${date} ${clock.slice(0, 5)}`);
    tell(li.children[1], e.kind);
    tell(li.children[2], byName(e.text));
  });
}

// What is new comes by itself while somebody looks. A page in the background asks for nothing. Whenever the facts
// may be out of date, the headline and the title say that the state is unknown, and nothing is green.

const patience = 7; // seconds by which an update may be late

let stream = null;
let heard = Date.now(); // when the latest facts came
let deadline = 0; // for the next ones

function expectUpdate(seconds) {
  deadline = Date.now() + 1000 * (seconds + patience);
}

function distrust(why) {
  doubt = why;
  render();
  showLink();
}

function showLink() {
  tell($("link"), !doubt ? "live" : latest ? `no update for ${span((Date.now() - heard) / 1000)}: data is stale` : "connecting");
  paint($("link"), doubt && latest ? "lost" : "");
  $("unlock").hidden = !locked;
}

let locked = false; // the node shows nothing without a token

// lose reports a stream that has failed. A stream does not say why, so a plain request finds out whether the node
// now wants a token. It omits credentials, or the browser would open its dialog at every attempt.
async function lose() {
  const explain = () => distrust(locked ? "Unknown: this page now needs a token" : "Unknown: this node sends no updates");
  explain();
  const reply = await fetch("/icon.svg", { credentials: "omit", cache: "no-store", signal: AbortSignal.timeout(1000 * patience) }).catch(() => null);
  if (!doubt || document.hidden) return; // the stream is back, or no longer wanted
  locked = reply?.status === 401 || reply?.status === 403;
  explain();
}

// The browser asks for the token when it loads the page.
$("unlock").onclick = () => location.reload();

function receive(n) {
  if (n.time === latest?.time) return; // a new stream begins with the node's last update, however old
  const first = !latest;
  latest = n;
  heard = Date.now();
  expectUpdate(1);
  doubt = "";
  locked = false;
  render();
  showLink();
  if (first) $(location.hash.slice(1))?.scrollIntoView(); // the element did not exist when the page was loaded
}

// listen opens a new stream. The old one may have died without the browser's notice.
function listen() {
  stream?.close();
  stream = null;
  if (document.hidden) {
    distrust("Not updated in the background");
    return;
  }
  expectUpdate(1);
  stream = new EventSource("/live");
  stream.onmessage = (m) => receive(JSON.parse(m.data));
  stream.onerror = lose;
  stream.addEventListener("pause", (m) => expectUpdate(+m.data));
  stream.addEventListener("history", (m) => showHistory(JSON.parse(m.data)));
  stream.addEventListener("events", (m) => showEvents(JSON.parse(m.data)));
}

setInterval(() => {
  if (document.hidden) return;
  showLink();
  if (Date.now() < deadline) return;
  lose();
  listen();
}, 1000);

document.addEventListener("visibilitychange", () => {
  distrust("Connecting");
  listen();
});

// ask returns the node's reply with its status. If there is none, the status is 0. A failure has an error.
async function ask(path, options) {
  let reply;
  try {
    reply = await fetch("/api/v1/" + path, { ...options, signal: AbortSignal.timeout(40000) }); // the node gives up sooner
  } catch {
    return { status: 0, error: "The node does not respond." };
  }
  const said = await reply.json().catch(() => ({ error: `The reply, with status ${reply.status}, cannot be read.` }));
  return { ...said, status: reply.status };
}

// A client.

$("client").onsubmit = async (event) => {
  event.preventDefault();
  const answer = $("answer"), address = $("address").value.trim();
  // The browser would take "", "." and ".." for parts of the path.
  const said = /^\.*$/.test(address) ? { error: "Enter the IP address of a client." } : await ask("client/" + encodeURIComponent(address));
  if (said.error) answer.replaceChildren(el("p", "wrong", said.error));
  else answer.replaceChildren(...clientBlocks(said), el("small", "", said.note || ""));
};

// clientBlocks returns a block for each service. If some have met the client, the others are folded away.
function clientBlocks({ client, services }) {
  const block = (s) => el("div", "", el("h3", "", `${client} in service ${s.service}`), el("ul", "", ...s.text.map((line) => el("li", "", byName(line, s.service)))));
  const met = services.filter((s) => s.met), others = services.filter((s) => !s.met);
  if (met.length === 0 || others.length === 0) return services.map(block);
  const summary = el("summary", "", others.length === 1 ? "1 service has not met it" : `${others.length} services have not met it`);
  return [...met.map(block), el("details", "", summary, ...others.map(block))];
}

// Actions. The token is in this variable and nowhere else.

let token = "";

// post sends a request with a token, and signs out if the node no longer accepts the one in use.
async function post(path, what, secret = token) {
  const bytes = String.fromCharCode(...new TextEncoder().encode(secret)); // a header takes no other characters
  const headers = { Authorization: "Bearer " + bytes, "Content-Type": "application/json" };
  const said = await ask(path, { method: "POST", headers, body: JSON.stringify(what) });
  if ((said.status === 401 || said.status === 403) && secret === token) signOut();
  return said;
}

function signOut() {
  token = "";
  tell($("sign"), "Sign in with a token");
  document.body.classList.remove("acting");
}

setInterval(() => token && !doubt && post("token", {}), 10000); // it may have been revoked

$("sign").onclick = () => {
  if (token) {
    signOut();
    return;
  }
  $("secret").value = "";
  // A token that has been sent can be read on the way, whatever the node answers.
  tell($("token").querySelector(".wrong"), isSecureContext ? "" : "This connection is not encrypted, so the token could be intercepted. Open this page over HTTPS (web_certificate), or through ssh -L.");
  $("secret").disabled = $("token").querySelector(".main").disabled = !isSecureContext;
  $("token").showModal();
};

$("token").querySelector("form").onsubmit = async (event) => {
  event.preventDefault();
  const secret = $("secret").value.trim();
  const who = await post("token", {}, secret);
  if (!$("token").open) return; // cancelled meanwhile
  if (who.error) {
    tell($("token").querySelector(".wrong"), who.error);
    return;
  }
  token = secret;
  $("secret").value = "";
  document.body.classList.add("acting");
  $("sign").replaceChildren(el("span", "", who.name), ": sign out");
  $("token").close();
};

for (const box of document.querySelectorAll("dialog")) box.querySelector(".cancel").onclick = () => box.close();

function changeServer(service, server, button) {
  const to = (what) => ({ service, server: server.number, ...what });
  const choices = [
    ["No new clients; known ones stay (drain)", to({ do: "drain" })],
    ["No new clients; known ones move to other servers (leave)", to({ do: "leave" })],
    ["Maintenance, without health checks (maint)", to({ do: "maint" })],
    ["Out for an hour (blacklist)", to({ do: "out", seconds: 3600 })],
  ];
  if (server.condition.state !== "up") choices.unshift(["Back in service (ready)", to({ do: "ready" })]);
  act(`${service}: server ${server.name || server.address}`, choices, button);
}

let turn = 0; // counts the dialogs and the choices in them, so that a late reply is recognized
let applying = false;

// An action that has been sent cannot be cancelled, so its dialog stays until the reply comes.
function setApplying(on) {
  const box = $("action");
  applying = on;
  for (const e of box.querySelectorAll("input, .cancel")) e.disabled = on;
  tell(box.querySelector(".main"), on ? "Applying …" : "Apply");
}

$("action").oncancel = (event) => applying && event.preventDefault();
$("action").onclose = () => applying && $("action").showModal(); // a browser obeys a second Escape in any case

// act lets somebody choose, tells what that will do, and does it. Then the focus goes to home.
function act(title, choices, home) {
  const box = $("action"), form = box.querySelector("form");
  const sentence = box.querySelector(".sentence"), wrong = box.querySelector(".wrong"), go = box.querySelector(".main");
  let chosen = null;
  const reset = (error) => {
    go.disabled = true;
    tell(sentence, "");
    tell(wrong, error);
    return ++turn;
  };
  const choose = async (what, error = "") => {
    const mine = reset(error);
    const said = await post("preview", what);
    if (turn !== mine) return;
    chosen = { ...what, basis: said.basis };
    tell(sentence, byName(said.text || ""));
    tell(wrong, error || said.error || "");
    go.disabled = Boolean(said.error);
  };
  reset("");
  tell(box.querySelector("h2"), title);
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
    setApplying(true);
    const said = await post("act", chosen);
    setApplying(false);
    if (!said.error) {
      box.close();
      home.focus();
      return;
    }
    box.querySelector(".cancel").focus();
    if (said.status === 409) choose(chosen, said.error); // refused: show what it would do now
    else tell(wrong, said.status ? said.error : said.error + " The action may or may not have been carried out.");
  };
  box.showModal();
}

render();
listen();
