
const every = 2000; // milliseconds between two questions
const patience = 8000; // for an answer
const points = 300; // of the chart: ten minutes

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

function showLink(s, p, now) {
  const names = Object.keys(s.up).sort((a, b) => s.up[a] - s.up[b]);
  const state = `${p.name} ${p.up ? "is up" : p.connected ? "has a fault" : "is down"}`;
  fill($("peers"), () => "option", names, (option, name) => {
    option.value = name;
    write(option, s.up[name] ? name : name + " (down)");
  });
  if ($("peers").value !== p.name) $("peers").value = p.name;
  $("choice").hidden = names.length < 2;
  $("link").classList.toggle("up", p.up);
  document.title = "sheaf: " + state;
  put({
    state,
    others: names.length > 1 && `${names.filter(name => s.up[name]).length} of ${names.length} peers up`,
    carrier: [p.carrier ?? "none", p.remote ?? p.endpoint],
    since: p.since ? [lasting(now - Date.parse(p.since)), date(p.since)] : "the start",
    heard: p.heard ? lasting(now - Date.parse(p.heard)) + " ago" : "never",
    rtt: p.rtt_ns ? milliseconds(p.rtt_ns) : "unknown",
    fallback: p.not_preferred && "Not over the preferred carrier: " + p.not_preferred,
    error: !p.up && (p.error ?? (p.endpoint ? "It is being called." : "It has not called yet.")),
  });
}

function showSaved({ saved, month }) {
  const tariff = month?.tariff ?? {}, budget = tariff.budget_bytes;
  for (const [id, { name, since, bytes_plain: plain, bytes_link: link }] of Object.entries(saved)) {
    const partly = Date.parse(since) - Date.parse(name) > 60e3 ? "\ncounted since " + date(since) : "";
    put({ [id]: [size(plain - link), money(plain - link, tariff)], [id + "-note"]: `${size(link)} on the link for ${size(plain)}${partly}` });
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
      `\nplain would be ${share(month.bytes + saved.month.bytes_plain - saved.month.bytes_link)}`,
  });
  $("budget").value = budget ? month.bytes / budget : 0;
  $("budget").classList.toggle("high", $("budget").value >= 0.8);
}

function showTraffic(s, p) {
  for (const [why, n] of Object.entries(p.unsaved)) {
    put({ [why]: [size(n), n && `${fixed(100 * n / p.sent.bytes, 1)}% of all sent`] });
  }
  table("events", (s.events ?? []).map(e => [[e.event, `${e.protocol} ${e.message}`], number(e.messages), size(e.bytes_in), size(e.bytes_out)]));
  table("devices", (p.devices ?? []).map(d => [d.address ?? "all others", number(d.packets), size(d.bytes)]));
  table("lanes", p.lanes.map(l => [[l.class, !l.up && "down"], milliseconds(l.wait_p50_ns), milliseconds(l.wait_p99_ns), number(l.dropped), number(l.epochs)]));
  list("ends", p.lanes.flatMap(l => (l.ends ?? []).map(e => ({ ...e, lane: l.class })))
    .sort((a, b) => Date.parse(b.at) - Date.parse(a.at))
    .map(e => [e.why, `${e.lane} lane, ${date(e.at)}, after ${lasting(e.lasted_ns / 1e6)}`]));
  const { source, reach, rate } = p.refusals;
  put({ refused: p.refused && `Packets refused: ${number(source)} not from behind the peer, ${number(reach)} outside its reach, ${number(rate)} over its rate.` });
}

function showPeer(s, { allowed, about }) {
  const offset = (about?.clock_offset_ns ?? 0) / 1e6, apart = Math.abs(offset);
  list("routes", allowed ?? []);
  put({
    faults: s.faults?.join("\n"),
    version: about?.program || "not told",
    clock: !about ? "not told" : apart < 1000 ? ["agrees", "within a second"] : `${lasting(apart)} ${offset > 0 ? "ahead" : "behind"}`,
    mtu: String(about?.mtu || "not told"),
    footer: `Savings are of all peers, by the calendar in UTC. The rest is of this peer, since the gateway started ${lasting(s.uptime_ns / 1e6)} ago.`,
  });
}

// The chart has what moved between two answers.

const colour = (name, alpha = "") => () => getComputedStyle(document.body).getPropertyValue(name) + alpha;
const axis = { stroke: colour("--soft"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false } };
const line = name => ({ stroke: colour(name), fill: colour(name, "22"), width: 2, points: { show: false } });
const rates = [[], [], []];
const chart = new uPlot({
  width: 300, height: 160, legend: { show: false }, cursor: { show: false },
  scales: { x: { range: (_, from, to) => [from, Math.max(rates[0].at(-1) ?? to, from + 30)] }, y: { range: (_, __, top) => [0, Math.max(1.1 * top, 100)] } },
  axes: [
    { ...axis, grid: { show: false }, size: 26, space: 90, values: "{HH}:{mm}:{ss}" },
    { ...axis, size: 80, values: (_, ticks) => ticks.map(n => size(n) + "/s") },
  ],
  series: [{}, { ...line("--gold"), dash: [6, 4] }, line("--good")],
}, rates, $("chart"));
new ResizeObserver(() => chart.setSize({ width: $("chart").clientWidth || 300, height: 160 })).observe($("chart"));
matchMedia("(prefers-color-scheme: dark)").onchange = () => chart.redraw();

function showRates(s, before, now) {
  const seconds = (s.uptime_ns - before?.uptime_ns) / 1e9;
  if (seconds === 0) return;
  const follows = before?.since === s.since && before.saved.month.name === s.saved.month.name;
  const [plain, link] = ["bytes_plain", "bytes_link"].map(key => follows ? (s.saved.month[key] - before.saved.month[key]) / seconds : null);
  [now / 1000, plain, link].forEach((value, i) => rates[i] = [...rates[i], value].slice(-points));
  chart.setData(rates);
  put({ "plain-rate": "plain " + (follows ? size(plain) + "/s" : ""), "link-rate": "on the link " + (follows ? size(link) + "/s" : "") });
}

// Asking. An answer counts only if no later question was asked.

let last, timer, questions = 0, paused = false;
const timeOf = s => Date.parse(s.since) + s.uptime_ns / 1e6;

// notice says why the numbers are not of now; "" if they are.
function notice(why) {
  put({ notice: why && last ? `${why} These numbers are of ${date(timeOf(last))}.` : why });
  $("all").classList.toggle("stale", why !== "");
  if (why) document.title = "sheaf: " + why;
}

async function ask() {
  clearTimeout(timer);
  const question = ++questions, token = sessionStorage.token;
  const answer = await fetch("status?peer=" + location.hash.slice(1), {
    headers: token ? { Authorization: "Bearer " + token } : {}, signal: AbortSignal.timeout(patience),
  }).catch(() => null);
  const s = await answer?.json().catch(() => null);
  if (question !== questions) return;
  $("login").hidden = answer?.status !== 401;
  if (!$("login").hidden) {
    notice(token ? "That is not the token." : "This gateway asks for the token in its http_token_file.");
    $("token").focus();
    return;
  }
  if (!paused && !document.hidden) timer = setTimeout(ask, every);
  if (!s?.peers) return notice("The gateway does not answer.");
  const [p] = s.peers;
  $("all").hidden = false;
  showLink(s, p, timeOf(s));
  showSaved(s);
  showRates(s, last, timeOf(s));
  showTraffic(s, p);
  showPeer(s, p);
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
$("peers").onchange = () => location.replace("#" + encodeURIComponent($("peers").value));
window.onhashchange = ask;
document.onvisibilitychange = () => paused || ask();
ask();
