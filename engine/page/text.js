
// These are the thresholds of "sheaf status" and "sheaf peer list".
const minRatioBytes = 10000, minFactor = 1.05, maxSetupLoss = 100000;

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
  const factor = Math.max(plain / link, link / plain);
  if (factor < minFactor) return "the same";
  return `${factor < 9.95 ? fixed(factor, 1) : Math.round(factor)}x ${plain > link ? "less" : "more"}`;
}

function amount(n, currency) {
  if (!currency) return "";
  if (n < 0) return "-" + amount(-n, currency);
  let decimals = 2;
  while (decimals < 6 && n > 0 && n < 10 ** (1 - decimals)) decimals++;
  return `${fixed(n, decimals)} ${currency}`;
}

const money = (bytes, tariff) => amount((tariff.price_per_gb ?? 0) * bytes / 1e9, tariff.currency);

function lasting(ms) {
  const whole = seconds => Math.floor(Math.max(ms, 0) / 1000 / seconds);
  if (!whole(60)) return `${whole(1)} s`;
  if (!whole(3600)) return `${whole(60)} min ${whole(1) % 60} s`;
  if (!whole(86400)) return `${whole(3600)} h ${whole(60) % 60} min`;
  return `${whole(86400)} d ${whole(3600) % 24} h`;
}

const lines = (...all) => all.filter(Boolean).join("\n");
const number = n => String(n).replace(/\B(?=(\d{3})+$)/g, ",");
const share = (bytes, budget) => number(Math.floor(100 * bytes / budget)) + "%";
const ago = (time, now) => time ? lasting(now - Date.parse(time)) + " ago" : "never";
const milliseconds = ns => fixed(ns / 1e6, 1) + " ms";

// Times are in the browser's zone, which may not be the gateway's.
const zone = time => new Intl.DateTimeFormat("en", { timeZoneName: "short" }).formatToParts(new Date(time))
  .find(part => part.type === "timeZoneName").value;
const date = time => `${uPlot.fmtDate("{YYYY}-{MM}-{DD} {HH}:{mm}:{ss}")(new Date(time))} ${zone(time)}`;

// printable shows what would be invisible, or turn the text around.
const printable = text => text.replace(/[^\P{C}\n]/gu, c => `\\u{${c.codePointAt(0).toString(16)}}`);

// Only what has changed is touched, so that focus, selection and a screen reader's place stay.

const $ = id => document.getElementById(id);

// unbreakable matches an IPv4 or IPv6 address with its port or prefix length, a date, or a number with its unit.
// Each form has a maximum length, so that no text from a peer can widen the page.
const unbreakable = new RegExp(`(${[
  /\d{1,3}(?:\.\d{1,3}){3}(?:[:/]\d{1,5})?/,
  /\[?\b(?:[\da-f]{0,4}:){2,7}[\da-f]{0,4}\]?(?:[:/]\d{1,5})?/,
  /\d{4}-\d\d-\d\d/,
  /-?\d(?:[,.]?\d){0,11}(?: (?:[kMGT]?B(?:\/s)?|ms|s|min|h|d|[A-Z]{3})\b)?/,
].map(form => form.source).join("|")})`);
const maxUnbroken = 24; // This many characters fit a phone's line.

const create = (tag, className, ...children) => {
  const element = Object.assign(document.createElement(tag), { className });
  element.append(...children);
  return element;
};

// keepWhole returns an element that no line break divides. A long IPv6 address that is wider than a whole line
// breaks between its groups.
function keepWhole(text) {
  if (text.length <= maxUnbroken) return create("span", "whole", text);
  return create("span", "groups", ...text.split(/(?<=[\da-f]:)(?=[\da-f])/).flatMap(group => [group, create("wbr", "")]));
}

const nodesOf = text => text.split(unbreakable).map((part, i) => i % 2 ? keepWhole(part) : part).filter(Boolean);

// write gives an element a text, or [a text, a note beside it].
function write(element, value) {
  const [text, note] = [value].flat().map(part => printable(part || ""));
  if (element.textContent === (note ? `${text} ${note}` : text)) return;
  element.replaceChildren(...nodesOf(text));
  if (note) element.append(" ", create("small", "", ...nodesOf(note)));
}

function put(values) {
  for (const id in values) write($(id), values[id]);
}

// fill gives an element a child for each item; tag names it by its index. It suits items whose order is fixed.
function fill(parent, tag, items, each = write) {
  while (parent.children.length > items.length) parent.lastElementChild.remove();
  items.forEach((item, i) => each(parent.children[i] ?? parent.appendChild(document.createElement(tag(i))), item));
}

// fillRows is like fill for items that come, go and change places. Each row stays with the item of its key, so that a
// focused link never leads somewhere else.
function fillRows(parent, tag, items, keyOf, each = write) {
  const focused = document.activeElement, unused = Map.groupBy(parent.children, row => row.dataset.key);
  const rows = items.map(item => unused.get(keyOf(item))?.shift() ?? document.createElement(tag));
  for (const row of [...unused.values()].flat()) row.remove();
  rows.forEach((row, i) => {
    row.dataset.key = keyOf(items[i]);
    if (parent.children[i] !== row) parent.insertBefore(row, parent.children[i] ?? null);
    each(row, items[i]);
  });
  if (document.activeElement !== focused) focused.focus({ preventScroll: true }); // A row that moves loses the focus.
}

const firstOf = cells => String(cells[0]);
const list = (id, items) => fillRows($(id), "li", items.length ? items : ["None"], String);
const table = (id, rows) => fillRows($(id), "tr", rows.length ? rows : [["None yet"]], firstOf, (tr, cells) => fill(tr, i => i ? "td" : "th", cells));
