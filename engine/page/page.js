
const pollInterval = 2000; // The times are in milliseconds.
const requestTimeout = 60000; // The page may be viewed over the slow link itself.

// These sections serve both views. s is the gateway's status.

// costsOf formats one field of a bill's costs. A sum of bills has a cost for each currency.
const costsOf = (bill, key) => (bill.costs ?? [bill]).map(c => amount(c[key] ?? 0, c.currency)).filter(Boolean).join(" + ");

// linkBill returns the month of the whole link, in the form of a peer's bill. It is the sum of the
// peers' bills and the rest. only is the bill of the gateway's only peer, if it has just one.
// If peers have their own prices, the costs are those of their bills, and the gateway's price does not apply.
function linkBill({ saved: { month: total }, month, bills: { current: peers } }, only) {
  const { currency, price_per_gb = 0 } = (peers.own_prices ? only : month?.tariff) ?? {};
  const budget = month?.tariff.budget_bytes ?? only?.budget_bytes, forecast = total.bytes_link + peers.forecast_bytes - peers.bytes_link;
  return {
    currency, price_per_gb, budget_bytes: budget, month: total.name, since: total.since, bytes_link: total.bytes_link, bytes_plain: total.bytes_plain,
    bytes_saved: peers.bytes_saved_total ?? 0, forecast_bytes: forecast, forecast_early: peers.forecast_early,
    cost: price_per_gb * total.bytes_link / 1e9, forecast_cost: price_per_gb * forecast / 1e9, costs: peers.own_prices ? peers.costs : undefined,
    over_budget: forecast > budget, forecast_pending: peers.forecast_pending,
  };
}

const sizeAndCost = bill => [size(bill.bytes_link), costsOf(bill, "cost")].filter(Boolean).join(", ");

// restOf names the parts of the link's month that no row of the peer list has.
function restOf({ removed, bytes_unidentified: unidentified, bytes_carried_over: carried }) {
  const parts = [
    removed && `${number(removed.peers)} removed ${removed.peers === 1 ? "peer" : "peers"} (${sizeAndCost(removed)})`,
    unidentified && `joins and other connection attempts (${size(unidentified)})`,
    carried && `traffic from before the bills began (${size(carried)})`,
  ].filter(Boolean);
  return parts.length ? `The month includes ${new Intl.ListFormat("en").format(parts)}.` : "";
}

// savings formats the bytes that were saved. An early loss gets no figure if it may only be the tunnel's set-up.
// It does not count as "nothing", because a total can be a loss while one of its sites has already saved bytes.
function savings(bytes, bill, cost = money(bytes, bill)) {
  const mayBeSetup = bill.forecast_pending || bill.forecast_early && bytes >= -maxSetupLoss;
  if (bytes > 0 || !mayBeSetup) return [size(bytes), cost];
  return ["-", bytes < 0 ? "less than set-up has cost" : "nothing yet"];
}

// showMonth shows the billing month: that of one site of a fleet, or else that of the whole link.
function showMonth(s, p, ofSite) {
  const bill = ofSite ? p.bill : linkBill(s, p?.bill), { current, fault } = s.bills, { today } = s.saved;
  $("billing").hidden = !bill?.month || ofSite && isUnknownHere(bill);
  $("today-row").hidden = !bill?.month || ofSite;
  if (!bill?.month) return;
  const budget = bill.budget_bytes, day = time => new Date(time).toISOString().slice(0, 10);
  const countedSince = (since, start) => Date.parse(since) - Date.parse(start) > 60e3 && "counted since " + date(since);
  put({
    "bill-month": current.start ? `${day(current.start)} to ${day(Date.parse(current.end) - 1)}` : bill.month,
    "bill-link": [size(bill.bytes_link), costsOf(bill, "cost")],
    "bill-link-note": lines(budget && `${share(bill.bytes_link, budget)} of the budget of ${size(budget)}`, countedSince(bill.since ?? current.since, current.start)),
    "bill-forecast": bill.forecast_pending ? ["-", "not known yet"] : [size(bill.forecast_bytes), costsOf(bill, "forecast_cost")],
    "bill-forecast-note": bill.forecast_pending ? !fault && "it needs ten minutes of traffic" :
      lines(budget && `${share(bill.forecast_bytes, budget)} of the budget`, bill.forecast_early && "an early estimate, from less than a day of traffic"),
    "bill-saved": savings(bill.bytes_saved, bill, bill.costs && costsOf(bill, "saved_cost")),
    "bill-saved-note": `of ${size(bill.bytes_plain)} without sheaf`,
    today: savings(today.bytes_plain - today.bytes_link, bill),
    "today-note": lines(`of ${size(today.bytes_plain)} without sheaf`, countedSince(today.since, today.name)),
    "bill-scope": lines(!ofSite && restOf(current), otherReplicas > 0 && "The traffic of the hub's other replicas is not included."),
    "bill-peers": !ofSite && sizeAndCost(current) !== sizeAndCost(bill) && `This month, on the peers' bills: ${sizeAndCost(current)}.`,
    "bill-warning": lines(budgetWarning(bill), !ofSite && p?.bill?.budget_bytes !== budget && budgetWarning(p?.bill)),
    "bill-fault": lines(...new Set([fault, s.month?.fault])),
  });
  $("bill-saved").classList.toggle("gain", bill.bytes_saved > 0);
  Object.assign($("bill-budget"), { hidden: !budget, value: budget ? bill.bytes_link / budget : 0 });
  $("bill-budget").classList.toggle("high", $("bill-budget").value >= 0.8);
}

// isUsedUp reports whether a budget has been exceeded. A bill's over_budget says only that its forecast exceeds it.
const isUsedUp = bill => bill.bytes_link > bill.budget_bytes;

function budgetWarning(bill = {}) {
  const { over_budget: over, budget_bytes: budget, bytes_link: used, forecast_bytes: forecast, forecast_pending: pending } = bill;
  if (!over) return "";
  if (isUsedUp(bill)) return `Over budget: ${size(used)} of ${size(budget)} have been used.`;
  return `The forecast of ${pending ? "at least " : ""}${size(forecast)} exceeds the budget of ${size(budget)}. So far, ${size(used)} have been used.`;
}

function showTotals({ plain = 0, link = 0, setup = 0 }, estimated, whose, s) {
  put({
    ratio: Math.max(plain, link) < minRatioBytes ? ["-", "too little traffic so far"] : ratio(plain, link),
    "total-plain": [size(plain), estimated && "estimated"],
    "total-note": `${whose}, in the ${lasting(s.uptime_ns / 1e6)} since start-up`,
    "total-link": size(link),
    setup: `plus ${size(setup)} for tunnel set-up`,
  });
}

function totalsOf({ sent, received }) {
  const setup = sent.link.handshakes + received.link.handshakes;
  return { plain: sent.bytes + received.bytes, link: sent.bytes_wire + received.bytes_wire - setup, setup };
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
  const latest = series => series.length ? size(series.at(-1)) + "/s" : "";
  showTotals(points.at(-1) ?? {}, s.estimated, "all peers", s);
  put({
    "plain-rate": "without sheaf " + latest(rates[1]),
    "link-rate": "with sheaf " + latest(rates[2]),
    "chart-zone": "times in " + zone(timeOf(s)),
  });
}

// show chooses the view: "fleet", one "site" of a fleet, the "only" peer, or "empty" without peers.
function show(s, asked) {
  const [p] = s.peers, words = s.words ?? {}, now = timeOf(s), several = s.fleet?.peers > 1;
  const view = several ? p ? "site" : "fleet" : p ? "only" : "empty", before = $("all").dataset.view;
  otherReplicas = s.other_replicas ?? 0;
  $("all").hidden = false;
  $("all").dataset.view = view;
  $("back").href = fleetURL(query);
  put({
    empty: words.no_peers,
    missing: asked && asked !== p?.name && `This gateway has no peer named "${asked}".`,
    faults: words.faults?.join("\n"),
    verdicts: words.warnings?.join("\n"),
    footer: (s.addresses ? `This gateway has the tunnel address ${s.addresses.join(", ")}. ` : "") +
      `Days and months are in UTC. Other figures count from the gateway's start, ${lasting(s.uptime_ns / 1e6)} ago.`,
  });
  showMonth(s, p, view === "site");
  if (view === "site") {
    showTotals(totalsOf(p), p.split?.opened > 0, "this peer", s);
  } else {
    showHistory(s);
  }
  if (view === "fleet") showFleet(s, words, now);
  if (p) showPeer(s, p, words, now);
  if (view === "empty") document.title = "sheaf: no peers";
  if (before && before !== view && several) placeReader(view, last.peers[0]);
}

// openedFrom is the list in which the reader has last opened a site.
let openedFrom = $("peers");
for (const id of ["down-list", "over-list", "peers"]) $(id).onclick = () => openedFrom = $(id);

// placeReader moves the focus and the window after a change of view, which has hidden the link that led there.
// The fleet's view continues at the site that the reader has left, if that is listed.
function placeReader(view, left) {
  const rows = [...openedFrom.children, ...$("peers").children];
  const row = view === "fleet" && left && rows.find(row => row.dataset.key === left.name);
  if (row) {
    row.querySelector("a").focus({ preventScroll: true });
    row.scrollIntoView({ block: "center" });
    return;
  }
  $(view === "site" ? "back" : "summary").focus({ preventScroll: true });
  scrollTo(0, 0);
}

// Asking. An answer counts only if no later question was asked.

const notResponding = "The gateway is not responding.";
const tokenKey = "token " + location.pathname; // A proxy can serve several gateways from one origin.

let last, timer, questions = 0, paused = false;
// overdue is the timer that marks the data as old. It runs from the first question that has no answer yet, for two
// rounds of polling. A round includes the time that the last answer took, so that a slow link is not taken for a fault.
let overdue, answerTime = 0;
const timeOf = s => Date.parse(s.since) + s.uptime_ns / 1e6;

// notice says why the numbers are not of now; "" if they are.
function notice(why) {
  put({ notice: why && last ? `${why} Showing data from ${date(timeOf(last))}.` : why });
  $("all").classList.toggle("stale", why !== "");
  if (why) document.title = "sheaf: " + why;
}

// askForToken shows the gateway's reason for a refusal, which says where the token is.
function askForToken(hasTried, reason) {
  notice(lines(hasTried && "The token is incorrect.", reason.trim() || "Enter the token."));
  document.title = "sheaf: log in";
  $("token").focus();
}

async function ask() {
  clearTimeout(timer);
  if (last) overdue ??= setTimeout(notice, 2 * (pollInterval + answerTime), notResponding);
  const question = ++questions, askedAt = performance.now(), token = sessionStorage[tokenKey], peer = readURL();
  const answer = await fetch(`status?${new URLSearchParams({ ...query, limit: listRows, fleet: true, peer })}`, {
    headers: token ? { Authorization: "Bearer " + token } : {}, signal: AbortSignal.timeout(requestTimeout),
  }).catch(() => null);
  const isRefused = answer?.status === 401;
  const refusal = isRefused && await answer.text().catch(() => "");
  const s = !isRefused && await answer?.json().catch(() => null);
  if (question !== questions) return;
  clearTimeout(overdue);
  overdue = undefined;
  $("login").hidden = !isRefused;
  if (isRefused) return askForToken(!!token, refusal);
  if (answer?.status === 400 && location.hash.startsWith("#?")) return location.replace("#"); // The URL has an invalid query.
  if (!paused && !document.hidden) timer = setTimeout(ask, pollInterval);
  if (!s?.peers) return notice(notResponding);
  answerTime = performance.now() - askedAt;
  show(s, peer);
  if (!last) performance.mark("shown");
  last = s;
  notice(paused ? "Paused." : "");
}

$("login").onsubmit = event => {
  event.preventDefault();
  sessionStorage[tokenKey] = $("token").value.trim();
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
