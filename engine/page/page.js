
const pollInterval = 2000; // Both times are in milliseconds.
const requestTimeout = 60000; // The page may be viewed over the slow link itself.
const minRatioBytes = 10000; // This is the threshold of "sheaf status".

// Numbers are written as "sheaf status" writes them. Go rounds an exact half to even.

function fixed(x, decimals) {
  const half = x * 2 ** (decimals + 1) % 2 === 1, scale = 10 ** decimals;
  return (half ? 2 * Math.round(x * scale / 2) / scale : x).toFixed(decimals);
}

function size(n) {
  if (n < 0) return "-" + size(-n);
  if (n < 999.5) return fixed(n, 0) + " B";
  for (const unit of ["kB", "MB", "GB", "TB"]) {
    if ((n /= 1000) < 999.95 || unit === "TB") return `${fixed(n, 1)} ${unit}`;
  }
}

function ratio(plain, link) {
  if (!(plain > 0 && link > 0)) return "-";
  if (Math.abs(plain / link - 1) < 0.005) return "the same";
  const factor = Math.max(plain / link, link / plain);
  return `${factor < 9.95 ? fixed(factor, 1) : Math.round(factor)}x ${plain > link ? "less" : "more"}`;
}

function money(bytes, tariff) {
  if (!tariff.currency) return "";
  if (bytes < 0) return "-" + money(-bytes, tariff);
  const amount = (tariff.price_per_gb ?? 0) * bytes / 1e9;
  let decimals = 2;
  while (decimals < 6 && amount > 0 && amount < 10 ** (1 - decimals)) decimals++;
  return `${fixed(amount, decimals)} ${tariff.currency}`;
}

function lasting(ms) {
  const whole = seconds => Math.floor(Math.max(ms, 0) / 1000 / seconds);
  if (!whole(60)) return `${whole(1)} s`;
  if (!whole(3600)) return `${whole(60)} min ${whole(1) % 60} s`;
  if (!whole(86400)) return `${whole(3600)} h ${whole(60) % 60} min`;
  return `${whole(86400)} d ${whole(3600) % 24} h`;
}

const number = n => String(n).replace(/\B(?=(\d{3})+$)/g, ",");
const milliseconds = ns => fixed(ns / 1e6, 1) + " ms";
const date = time => uPlot.fmtDate("{YYYY}-{MM}-{DD} {HH}:{mm}:{ss}")(new Date(time));

// printable shows what would be invisible, or turn the text around.
const printable = text => text.replace(/[^\P{C}\n]/gu, c => `\\u{${c.codePointAt(0).toString(16)}}`);

// Only what has changed is touched, so that focus, selection and a screen reader's place stay.

const $ = id => document.getElementById(id);

// write gives an element a text, or [a text, a note beside it].
function write(element, value) {
  const [text, note] = [value].flat().map(part => printable(part || ""));
  if (element.textContent === (note ? `${text} ${note}` : text)) return;
  element.textContent = text;
  if (note) element.append(" ", Object.assign(document.createElement("small"), { textContent: note }));
}

function put(values) {
  for (const id in values) write($(id), values[id]);
}

// fill gives an element a child for each item; tag names it by its index.
function fill(parent, tag, items, each = write) {
  while (parent.children.length > items.length) parent.lastElementChild.remove();
  items.forEach((item, i) => each(parent.children[i] ?? parent.appendChild(document.createElement(tag(i))), item));
}

const list = (id, items) => fill($(id), () => "li", items.length ? items : ["None"]);
const table = (id, rows) => fill($(id), () => "tr", rows.length ? rows : [["None yet"]], (tr, cells) => fill(tr, i => i ? "td" : "th", cells));

// The sections; s is the gateway's status, p the peer's, now the gateway's time.

function showLink(p, now) {
  const state = `${p.name} ${p.up ? "is up" : p.connected ? "has a fault" : "is down"}`;
  $("link").classList.toggle("up", p.up);
  document.title = "sheaf: " + state;
  showSplit(p.split);
  put({
    state,
    carrier: [p.carrier ?? "none", p.remote ?? p.endpoint],
    since: p.since ? [lasting(now - Date.parse(p.since)), date(p.since)] : "start-up",
    heard: p.heard ? lasting(now - Date.parse(p.heard)) + " ago" : "never",
    rtt: p.rtt_ns ? milliseconds(p.rtt_ns) : "unknown",
    loss: p.rtt_ns ? fixed(100 * (p.loss ?? 0), 1) + "%" : "unknown",
    fallback: p.not_preferred && "Not using the preferred transport: " + p.not_preferred,
    error: !p.up && (p.error ?? (p.endpoint ? "Connecting." : "Waiting for the peer to connect.")) +
      (p.next_attempt ? `\nNext attempt in ${lasting(Date.parse(p.next_attempt) - now)}.` : ""),
  });
}

function showSplit(split) {
  $("split-row").hidden = !split;
  if (!split) return;
  put({
    split: split.active ? [number(split.connections), split.connections === 1 ? "connection" : "connections"] : "not in use",
    "split-note": split.why ?? (split.pings_sent > split.pings_answered ?
      `pings sent in the clients' place: ${number(split.pings_sent)}` : `pings answered locally: ${number(split.pings_answered)}`),
  });
}

function showSaved({ saved, month }) {
  const tariff = month?.tariff ?? {}, budget = tariff.budget_bytes;
  for (const [id, { name, since, bytes_plain: plain, bytes_link: link }] of Object.entries(saved)) {
    const partly = Date.parse(since) - Date.parse(name) > 60e3 ? "\ncounted since " + date(since) : "";
    put({ [id]: [size(plain - link), money(plain - link, tariff)], [id + "-note"]: `${size(link)} including set-up, instead of ${size(plain)}${partly}` });
    $(id).classList.toggle("gain", plain > link);
  }
  $("bill").hidden = !month;
  $("budget").hidden = !budget;
  put({ "month-fault": month?.fault });
  if (!month) return;
  const share = bytes => Math.floor(100 * bytes / budget) + "%";
  put({
    spent: [size(month.bytes), money(month.bytes, tariff)],
    "spent-note": budget && `${share(month.bytes)} of the budget of ${[size(budget), money(budget, tariff)].filter(Boolean).join(", ")}` +
      `\nwithout sheaf it would be ${share(month.bytes + saved.month.bytes_plain - saved.month.bytes_link)}`,
  });
  $("budget").value = budget ? month.bytes / budget : 0;
  $("budget").classList.toggle("high", $("budget").value >= 0.8);
}

function showTraffic(s, p) {
  for (const [why, n] of Object.entries(p.unsaved)) {
    put({ [why]: [size(n), n && `${fixed(100 * n / p.sent.bytes, 1)}% of all sent`] });
  }
  // Each topic bears its share of framing and transport overhead, as in "sheaf status" and "sheaf replay".
  const content = p.lanes.reduce((n, l) => n - (l.where?.frames?.bytes_out ?? 0), p.sent.bytes_frames);
  const overhead = content > 0 ? (p.sent.bytes_wire - p.sent.link.handshakes) / content : 1;
  table("events", (s.events ?? []).map(e => [[e.event, `${e.protocol} ${e.message}`], number(e.messages),
    size(e.bytes_in), size(e.bytes_out * overhead), ratio(e.bytes_in, e.bytes_out * overhead)]));
  table("devices", (p.devices ?? []).map(d => [d.address ?? "all others", number(d.packets), size(d.bytes)]));
  table("lanes", p.lanes.map(l => [[l.class, !l.up && "down"], milliseconds(l.wait_p50_ns), milliseconds(l.wait_p99_ns), number(l.dropped), number(l.epochs)]));
  list("ends", p.lanes.flatMap(l => (l.ends ?? []).map(e => ({ ...e, lane: l.class })))
    .sort((a, b) => Date.parse(b.at) - Date.parse(a.at))
    .map(e => [e.why, `${e.lane} lane, ${date(e.at)}, after ${lasting(e.lasted_ns / 1e6)}`]));
  const { source, reach, rate } = p.refusals;
  put({ refused: p.refused && `Packets refused: ${number(source)} from outside the peer's subnets, ${number(reach)} outside its reach list, ${number(rate)} over its rate limit.` });
}

function showPeer(s, { allowed, about }) {
  const offset = (about?.clock_offset_ns ?? 0) / 1e6, apart = Math.abs(offset);
  list("routes", allowed ?? []);
  put({
    faults: s.faults?.join("\n"),
    version: about?.program || "unknown",
    clock: !about ? "unknown" : apart < 1000 ? ["agrees", "within a second"] : `${lasting(apart)} ${offset > 0 ? "ahead" : "behind"}`,
    mtu: String(about?.mtu || "unknown"),
    footer: `Bandwidth and savings cover all peers; days and months are in UTC. The other sections cover this peer since the gateway started ${lasting(s.uptime_ns / 1e6)} ago.`,
  });
}

// The gateway searches, sorts and pages the peer list, so a response stays small for any fleet.

const query = { search: "", state: "", sort: "state", reverse: false, offset: 0, limit: 10 };
const descending = ["bytes", "savings"]; // These keys list the largest value first.

function showList({ states, matched, offset, peers }, selected, now) {
  const total = Object.values(states).reduce((a, b) => a + b, 0);
  $("fleet").hidden = total < 2;
  // The chosen state stays in the menu when its last peer leaves it.
  fill($("filter"), () => "option", [...new Set(["", ...Object.keys(states), query.state])].sort(), (option, state) => {
    option.value = state;
    write(option, state ? `${state} (${number(states[state] ?? 0)})` : "any");
  });
  $("filter").value = query.state;
  for (const button of $("order").querySelectorAll("button")) {
    button.parentElement.ariaSort = button.value !== query.sort ? null : descending.includes(query.sort) !== query.reverse ? "descending" : "ascending";
  }
  fill($("peers"), () => "tr", peers, (tr, p) => {
    const cells = [p.name, p.state, p.heard ? lasting(now - Date.parse(p.heard)) + " ago" : "never", p.version ?? "-",
      size(p.bytes_link), Math.max(p.bytes_plain, p.bytes_link) < minRatioBytes ? "-" : ratio(p.bytes_plain, p.bytes_link)];
    fill(tr, i => i ? "td" : "th", cells, (cell, text) => cell.tagName === "TD" ? write(cell, text) : fill(cell, () => "a", [text]));
    Object.assign(tr.querySelector("a"), { href: "#" + encodeURIComponent(p.name), ariaCurrent: p.name === selected ? "true" : null });
  });
  query.offset = offset;
  $("previous").disabled = offset === 0;
  $("next").disabled = offset + peers.length >= matched;
  $("previous").hidden = $("next").hidden = matched <= query.limit;
  put({
    others: `${number(states.up ?? 0)} of ${number(total)} peers up`,
    range: matched ? `${number(offset + 1)} to ${number(offset + peers.length)} of ${number(matched)}` : "No peer matches.",
  });
}

// refine changes the query and returns to the first page, unless the change names another.
function refine(change) {
  Object.assign(query, { offset: 0 }, change);
  ask();
}

$("query").onsubmit = event => event.preventDefault();
$("search").oninput = () => refine({ search: $("search").value });
$("filter").onchange = () => refine({ state: $("filter").value });
$("previous").onclick = () => refine({ offset: Math.max(query.offset - query.limit, 0) });
$("next").onclick = () => refine({ offset: query.offset + query.limit });
for (const button of $("order").querySelectorAll("button")) {
  button.onclick = () => refine({ sort: button.value, reverse: button.value === query.sort && !query.reverse });
}

// The chart shows byte rates from the history that the gateway keeps.

const colour = (name, alpha = "") => () => getComputedStyle(document.body).getPropertyValue(name) + alpha;
const axis = { stroke: colour("--soft"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false } };
const line = name => ({ stroke: colour(name), fill: colour(name, "22"), width: 2, points: { show: false } });
const chart = new uPlot({
  width: 300, height: 160, legend: { show: false }, cursor: { show: false },
  scales: { x: { range: (_, from, to) => [from, Math.max(to, from + 30)] }, y: { range: (_, __, top) => [0, Math.max(1.1 * top, 100)] } },
  axes: [
    { ...axis, grid: { show: false }, size: 26, space: 90, values: "{HH}:{mm}:{ss}" },
    { ...axis, size: 80, values: (_, ticks) => ticks.map(n => size(n) + "/s") },
  ],
  series: [{}, { ...line("--gold"), dash: [6, 4] }, line("--good")],
}, [[], [], []], $("chart"));
new ResizeObserver(() => chart.setSize({ width: $("chart").clientWidth || 300, height: 160 })).observe($("chart"));
matchMedia("(prefers-color-scheme: dark)").onchange = () => chart.redraw();

// showHistory shows the totals and the chart. Each point holds cumulative byte counts.
function showHistory(s) {
  const points = (s.history ?? []).map(p => ({ ...p, link: Math.max(p.link - p.setup, 0) }));
  const rates = [[], [], []];
  let from = points[0];
  for (const to of points) {
    const seconds = to.at - from.at;
    if (seconds < 2) continue; // Timestamps are whole seconds, so a shorter step is too imprecise.
    const [plain, link] = ["plain", "link"].map(key => Math.max(to[key] - from[key], 0) / seconds);
    for (const at of rates[0].length ? [to.at] : [from.at, to.at]) {
      [at, plain, link].forEach((value, i) => rates[i].push(value));
    }
    from = to;
  }
  chart.setData(rates);
  const { plain = 0, link = 0, setup = 0 } = points.at(-1) ?? {};
  const latest = series => series.length ? size(series.at(-1)) + "/s" : "";
  $("ratio").classList.toggle("gain", plain > link);
  put({
    ratio: Math.max(plain, link) < minRatioBytes ? ["-", "too little traffic so far"] : ratio(plain, link),
    "total-plain": [size(plain), s.estimated && "estimated"],
    "total-note": `all peers, in the ${lasting(s.uptime_ns / 1e6)} since start-up`,
    "total-link": size(link),
    setup: `plus ${size(setup)} for tunnel set-up`,
    "plain-rate": "without sheaf " + latest(rates[1]),
    "link-rate": "with sheaf " + latest(rates[2]),
  });
}

// Asking. An answer counts only if no later question was asked.

let last, timer, questions = 0, paused = false;
const timeOf = s => Date.parse(s.since) + s.uptime_ns / 1e6;

// notice says why the numbers are not of now; "" if they are.
function notice(why) {
  put({ notice: why && last ? `${why} Showing data from ${date(timeOf(last))}.` : why });
  $("all").classList.toggle("stale", why !== "");
  if (why) document.title = "sheaf: " + why;
}

async function ask() {
  clearTimeout(timer);
  const question = ++questions, token = sessionStorage.token;
  const answer = await fetch(`status?${new URLSearchParams(query)}&peer=${location.hash.slice(1)}`, {
    headers: token ? { Authorization: "Bearer " + token } : {}, signal: AbortSignal.timeout(requestTimeout),
  }).catch(() => null);
  const s = await answer?.json().catch(() => null);
  if (question !== questions) return;
  $("login").hidden = answer?.status !== 401;
  if (!$("login").hidden) {
    notice(token ? "The token is incorrect." : "Enter the token from the gateway's http_token_file.");
    $("token").focus();
    return;
  }
  if (!paused && !document.hidden) timer = setTimeout(ask, pollInterval);
  if (!s?.peers) return notice("The gateway is not responding.");
  const [p] = s.peers;
  $("all").hidden = false;
  $("all").classList.toggle("empty", !p);
  put({
    empty: !p && 'This gateway has no peers yet. Add one with "sheaf invite" or "sheaf peer add".',
    "peer-faults": s.peer_faults && `Not applied: ${s.peer_faults[0]}${s.peer_faults[1] ? '\n"sheaf status" lists more.' : ""}`,
  });
  showSaved(s);
  showHistory(s);
  if (s.list) showList(s.list, p?.name, timeOf(s));
  if (p) {
    showLink(p, timeOf(s));
    showTraffic(s, p);
    showPeer(s, p);
  } else {
    document.title = "sheaf: no peers";
  }
  if (!last) performance.mark("shown");
  last = s;
  notice(paused ? "Paused." : "");
}

$("login").onsubmit = event => {
  event.preventDefault();
  sessionStorage.token = $("token").value.trim();
  $("login").reset();
  ask();
};
$("pause").onclick = () => {
  paused = !paused;
  put({ pause: paused ? "Resume" : "Pause" });
  ask();
};
window.onhashchange = ask;
document.onvisibilitychange = () => paused || ask();
ask();
