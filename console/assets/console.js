// What the console adds to pages that work without it: local times, copying, a refresh of figures, the live tail,
// suggestions, and keys.

const REFRESH_MS = 5000;
const LIVE_ROWS_MAX = 500;
const SUGGESTIONS_MAX = 50;

/** @type {(selector: string, root?: ParentNode) => HTMLElement | null} */
const one = (selector, root = document) => root.querySelector(selector);

/** @type {(selector: string, root?: ParentNode) => HTMLElement[]} */
const all = (selector, root = document) => Array.from(root.querySelectorAll(selector));

// Times

/** @type {(number: number) => string} */
const twoDigits = (number) => String(number).padStart(2, "0");

/** `2013-01-05T11:58:03` in the visitor's zone. @type {(date: Date) => string} */
const localText = (date) => new Date(date.getTime() - date.getTimezoneOffset() * 60000).toISOString().slice(0, 19);

/** `+01:00`, or nothing for UTC. @type {(date: Date) => string} */
function zoneText(date) {
  const minutes = Math.abs(date.getTimezoneOffset());
  const sign = date.getTimezoneOffset() > 0 ? "-" : "+";
  return minutes ? `${sign}${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}` : "";
}

/** @param {HTMLElement} label */
function localizeInput(label) {
  const [at, zone] = /** @type {HTMLInputElement[]} */ (all("input", label));
  const shown = at.defaultValue ? new Date(`${at.defaultValue}Z`) : null;
  const name = one(".zone", label);
  if (name) name.textContent = "(your time)";
  // The default too, so that the field does not count as typed in.
  if (shown) at.defaultValue = localText(shown);
  at.form?.addEventListener("submit", () => (zone.value = at.value ? zoneText(new Date(at.value)) : ""));
}

/** Adapts what the server has rendered. @param {ParentNode} root */
function enhance(root) {
  for (const time of all("time", root)) {
    const date = new Date(time.getAttribute("datetime") ?? "");
    if (Number.isNaN(date.getTime())) continue;
    time.title = date.toISOString();
    time.textContent = localText(date).replace("T", " ");
  }
  all(".moment", root).forEach(localizeInput);
  for (const button of all("[data-live], [data-keys], [data-back]", root)) button.hidden = false;
  // Browsers have a clipboard only with TLS or on loopback.
  for (const button of all("[data-copy]", root)) button.hidden = !navigator.clipboard;
}

// Copying

/** Copies what the button's address has, or else the text beside it. @param {HTMLElement} button */
async function copy(button) {
  try {
    const answer = button.dataset.copy ? await fetch(button.dataset.copy, { redirect: "error" }) : null;
    if (answer && !answer.ok) throw new Error(answer.statusText);
    await navigator.clipboard.writeText(
      answer ? await answer.text() : (button.previousElementSibling?.textContent ?? ""),
    );
    button.textContent = "Copied";
  } catch {
    button.textContent = "Not copied";
  }
  setTimeout(() => (button.textContent = "Copy"), 1500);
}

// Refresh

/** Whether replacing `region` would take something from the visitor. @type {(region: HTMLElement) => boolean} */
function isInUse(region) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.containsNode(region, true);
  return isSelected || region.contains(document.activeElement) || one("details[open], input:checked", region) !== null;
}

/** @param {string} text */
function showBanner(text) {
  const banner = Object.assign(document.createElement("p"), { className: "banner", textContent: text });
  one("#state")?.replaceChildren(banner);
}

let refreshedAt = new Date();

async function refresh() {
  let page;
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(3 * REFRESH_MS) });
    if (answer.redirected) return showBanner("Your login has ended. Reload the page to log in again.");
    page = new DOMParser().parseFromString(await answer.text(), "text/html");
  } catch {
    const time = localText(refreshedAt).slice(11);
    return showBanner(
      `This node does not answer. The page shows what it had at ${time}. Open the console of another node.`,
    );
  }
  const regions = all("#state, [data-refresh]").map((old) => ({ old, fresh: page.getElementById(old.id) }));
  if (regions.some(({ fresh }) => !fresh)) return showBanner("This page is out of date. Reload it to see why.");
  refreshedAt = new Date();
  for (const { old, fresh } of regions) {
    if (!fresh || isInUse(old)) continue;
    enhance(fresh);
    old.replaceChildren(...Array.from(fresh.childNodes));
  }
  // Forms are not replaced, so that they keep what was typed.
  for (const button of all("[data-writes]")) {
    if (!button.toggleAttribute("disabled", one("#state .banner") !== null)) button.removeAttribute("title");
  }
}

async function keepFresh() {
  if (!document.hidden) await refresh();
  setTimeout(keepFresh, REFRESH_MS);
}

// Live tail

/** @type {{ source: EventSource | null, after: string }} */
const live = { source: null, after: "" };

/** @param {string} text */
function sayLive(text) {
  const status = one("#live");
  if (status) status.textContent = text;
}

/** @param {MessageEvent<string>} message */
function addRow(message) {
  const rows = one("table.events tbody");
  if (!rows) return;
  live.after = message.lastEventId;
  rows.insertAdjacentHTML("afterbegin", message.data);
  rows.children[0].classList.add("new");
  enhance(rows.children[0]);
  one("table.events + .empty")?.remove();
  if (rows.children.length <= LIVE_ROWS_MAX) return;
  rows.lastElementChild?.remove();
  // These links would now skip the rows that were removed.
  for (const links of all(".pager, table.events + .notice")) links.remove();
}

/** Opens or closes the stream, as the button and the visibility of the tab say. */
function updateLive() {
  const button = one("[data-live]");
  live.source?.close();
  live.source = null;
  if (button?.ariaPressed !== "true" || document.hidden) return;
  const address = new URL(button.dataset.live ?? "", location.href);
  if (live.after) address.searchParams.set("after", live.after);
  const source = new EventSource(address);
  live.source = source;
  /** @param {string} why */
  const end = (why) => {
    button.ariaPressed = "false";
    updateLive();
    sayLive(`Live has ended: ${why}.`);
  };
  source.onopen = () => sayLive("Live: new events appear on top.");
  source.onmessage = addRow;
  source.addEventListener("ended", (message) => end(message.data));
  source.onerror = () => {
    if (source.readyState === EventSource.CLOSED) end("reload the page");
    else sayLive("Live is interrupted, and goes on where it was when the node is back.");
  };
}

function toggleLive() {
  const button = one("[data-live]");
  if (!button) return;
  button.ariaPressed = String(button.ariaPressed !== "true");
  sayLive("");
  updateLive();
}

// Suggestions

/** @type {Promise<string[]> | undefined} */
let knownNames;

/** The types and fields on all pages of the tab Types, as a query writes them. */
async function loadNames() {
  /** @type {Set<string>} */
  const names = new Set();
  let link = one(".tabs a[href$='/types']:not(:first-child)");
  while (link) {
    const answer = await fetch(link.getAttribute("href") ?? "", { redirect: "error" });
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    for (const name of all("[data-suggest]", page)) names.add(name.dataset.suggest ?? "");
    // After a failure, or while the node is still counting, the next key asks again.
    if (!one("#types:not([data-refresh])", page)) knownNames = undefined;
    link = one(".pager a[href*='from=']", page);
  }
  return Array.from(names).sort();
}

/** Offers the names that complete the last comparison. @param {HTMLInputElement} input */
async function suggest(input) {
  knownNames ??= loadNames().catch(() => {
    knownNames = undefined;
    return [];
  });
  const names = await knownNames;
  const [, before = "", typed = ""] = /^(.*(?:\b(?:and|or|not)\s+|\(\s*))?(.*)$/is.exec(input.value) ?? [];
  const fitting = names.filter((name) => name !== typed && name.toLowerCase().startsWith(typed.toLowerCase()));
  input.list?.replaceChildren(...fitting.slice(0, SUGGESTIONS_MAX).map((name) => new Option("", before + name)));
}

one("[list=names]")?.addEventListener("input", (event) => suggest(/** @type {HTMLInputElement} */ (event.target)));

// Keys and buttons

/** @param {number} step */
function focusRow(step) {
  const rows = all("[data-row]");
  const current = rows.findIndex((row) => row.closest("tr")?.contains(document.activeElement));
  rows[current < 0 ? 0 : current + step]?.focus();
}

const showKeys = () => /** @type {HTMLDialogElement | null} */ (one("#keys"))?.showModal();

/** @type {Map<string, () => void>} */
const KEYS = new Map([
  ["/", () => one("[data-query]")?.focus()],
  ["j", () => focusRow(1)],
  ["k", () => focusRow(-1)],
  ["l", toggleLive],
  ["?", showKeys],
]);

document.addEventListener("keydown", (event) => {
  const target = /** @type {HTMLElement} */ (event.target);
  const isTyping = target.matches("input:not([type=checkbox]), textarea, select");
  if (isTyping && event.key === "Escape") target.blur();
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  // Enter in a checkbox would send its form.
  const openRow = () => one("a", target.closest("tr") ?? target)?.click();
  const action = event.key === "Enter" && target.matches("input[data-row]") ? openRow : KEYS.get(event.key);
  if (!action) return;
  event.preventDefault();
  action();
});

document.addEventListener("click", (event) => {
  const target = /** @type {HTMLElement} */ (event.target);
  if (target.matches("[data-copy]")) copy(target);
  else if (target.matches("[data-live]")) toggleLive();
  else if (target.matches("[data-keys]")) showKeys();
  else if (target.matches("[data-back]")) history.back();
});

document.addEventListener("visibilitychange", updateLive);

enhance(document);
if (one("[data-refresh], #state .banner")) setTimeout(keepFresh, REFRESH_MS);
