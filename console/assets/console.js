// Pages work without JavaScript where they can. This script shows local times, refreshes visible pages, completes
// filters, imports history files and calls the codec server.
"use strict";

const localTimes = (root) => {
  const form = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
  for (const time of root.querySelectorAll("time[data-local]")) {
    const at = new Date(time.dateTime);
    if (!isNaN(at)) time.textContent = form.format(at);
  }
};

// Polls for a fresh copy of the page and replaces the elements marked `data-live`. The interval grows while nothing
// changes. Polling stops while the page is hidden.
const keepUpToDate = () => {
  const SOON = 1500, LATE = 15000;
  const state = document.getElementById("state");
  const known = new Map();
  let wait = SOON, timer;

  const isInUse = (part) => {
    const chosen = getSelection();
    return part.contains(document.activeElement) && document.activeElement.matches("input, select, textarea")
      || chosen && !chosen.isCollapsed && part.contains(chosen.anchorNode);
  };

  const replace = (part, fresh) => {
    const open = [...part.querySelectorAll("details[open][id]")].map((it) => it.id);
    const focused = part.contains(document.activeElement) ? document.activeElement : null;
    const [link, box] = [focused?.getAttribute("href"), focused?.closest("details[id]")?.id];
    const scrolled = part.querySelector(".spans")?.scrollTop ?? 0;
    part.replaceChildren(...fresh.childNodes);
    for (const id of open) document.getElementById(id)?.setAttribute("open", "");
    if (link) [...part.querySelectorAll("a")].find((it) => it.getAttribute("href") === link)?.focus();
    else if (box) document.getElementById(box)?.querySelector("summary")?.focus();
    const spans = part.querySelector(".spans");
    if (spans) spans.scrollTop = scrolled;
    localTimes(part);
  };

  const look = async () => {
    try {
      const answer = await fetch(location.href, { headers: { "perdure-update": "1" } });
      const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
      let changed = false;
      for (const part of document.querySelectorAll("main [data-live]")) {
        const other = answer.ok && fresh.getElementById(part.id);
        if (!other || isInUse(part)) continue;
        const text = other.innerHTML;
        if (known.get(part.id) !== text) {
          changed = true;
          known.set(part.id, text);
          replace(part, other);
        }
      }
      wait = changed ? SOON : Math.min(wait * 1.5, LATE);
      state.textContent = answer.ok ? "" : "Not up to date: the server returned an error.";
      // A page that is no longer live does not change again.
      if (answer.ok && !fresh.body.hasAttribute("data-live")) return;
    } catch {
      wait = Math.min(wait * 1.5, LATE);
      state.textContent = "Not up to date: the server is not responding.";
    }
    begin();
  };
  const begin = () => {
    clearTimeout(timer);
    if (!document.hidden) timer = setTimeout(look, wait);
  };
  document.addEventListener("visibilitychange", () => { wait = SOON; begin(); });
  begin();
};

// Suggests attributes at the start of a condition, then operators, then known values.
const complete = (input) => {
  const attributes = JSON.parse(input.dataset.complete);
  const OPERATORS = {
    Keyword: ["=", "!=", "STARTS_WITH", "IN (", "IS NULL"], KeywordList: ["=", "IN (", "IS NULL"], Text: ["="],
    Bool: ["=", "IS NULL"], other: ["=", "!=", ">", ">=", "<", "<=", "BETWEEN", "IS NULL"],
  };
  const list = document.createElement("ul");
  list.className = "offers";
  list.id = "offers";
  list.setAttribute("role", "listbox");
  list.hidden = true;
  input.after(list);
  input.setAttribute("role", "combobox");
  input.setAttribute("aria-controls", "offers");
  input.setAttribute("aria-autocomplete", "list");
  let offers = [], chosen = -1;

  // Returns the partial word at the cursor and the candidates for it.
  const at = () => {
    const before = input.value.slice(0, input.selectionStart);
    const words = before.match(/"[^"]*"?|'[^']*'?|[^\s"'(),]+|[(),]/g) ?? [];
    const typed = /[\s(),]$/.test(before) || before === "" ? "" : words.pop() ?? "";
    const last = words.at(-1) ?? "", name = words.at(-2) ?? "";
    if (attributes[last]) return [typed, (OPERATORS[attributes[last].type] ?? OPERATORS.other).map((it) => [it, ""])];
    const named = words.findLast((word) => attributes[word]);
    const takesValue = /^(=|!=|>=?|<=?|STARTS_WITH|BETWEEN)$/i.test(last) || last === "(" && /^in$/i.test(name) || last === ",";
    if (takesValue && named) return [typed, attributes[named].values.map((it) => [JSON.stringify(it), ""])];
    if (words.length === 0 || /^(and|or|not|\()$/i.test(last)) {
      return [typed, Object.entries(attributes).map(([it, { type }]) => [it, type])];
    }
    return [typed, ["AND", "OR"].map((it) => [it, ""])];
  };
  const show = () => {
    const [typed, all] = at();
    const bare = typed.replace(/^["']/, "").toLowerCase();
    offers = all.filter(([it]) => it.replace(/^"/, "").toLowerCase().startsWith(bare) && it !== typed).slice(0, 30);
    chosen = -1;
    list.hidden = offers.length === 0;
    input.setAttribute("aria-expanded", String(!list.hidden));
    list.replaceChildren(...offers.map(([text, about], index) => {
      const row = document.createElement("li");
      row.id = `offer-${index}`;
      row.setAttribute("role", "option");
      const kind = document.createElement("span");
      kind.className = "quiet";
      kind.textContent = about;
      row.append(text, kind);
      row.addEventListener("mousedown", (event) => { event.preventDefault(); take(index); });
      return row;
    }));
  };
  const hide = () => { list.hidden = true; input.setAttribute("aria-expanded", "false"); };
  const take = (index) => {
    const [typed] = at(), [text] = offers[index], end = input.selectionStart;
    input.setRangeText(text + " ", end - typed.length, end, "end");
    show();
  };
  const choose = (step) => {
    chosen = (chosen + step + offers.length) % offers.length;
    [...list.children].forEach((row, index) => row.setAttribute("aria-selected", String(index === chosen)));
    list.children[chosen].scrollIntoView({ block: "nearest" });
    input.setAttribute("aria-activedescendant", `offer-${chosen}`);
  };
  input.addEventListener("input", show);
  input.addEventListener("click", show);
  input.addEventListener("blur", hide);
  input.addEventListener("keydown", (event) => {
    if (list.hidden) {
      if (event.key === "ArrowDown") { show(); event.preventDefault(); }
      return;
    }
    if (event.key === "ArrowDown" || event.key === "ArrowUp") choose(event.key === "ArrowDown" ? 1 : -1);
    else if (event.key === "Escape") hide();
    else if (event.key === "Tab" && chosen < 0 && offers.length === 1) take(0);
    else if ((event.key === "Enter" || event.key === "Tab") && chosen >= 0) take(chosen);
    else return;
    event.preventDefault();
  });
};

// A timeline bar links to its event: expand that event.
const openTarget = () => {
  const target = location.hash.startsWith("#e") && document.getElementById(location.hash.slice(1));
  if (target) target.open = true;
};

// Close open menus on Escape or on a click outside them.
const closeMenus = (event) => {
  for (const menu of document.querySelectorAll(".chooser[open]")) {
    if (event.key === "Escape" || event.type === "click" && !menu.contains(event.target)) menu.open = false;
  }
};

// Links declare their keyboard shortcuts in `aria-keyshortcuts`.
const followKeys = (event) => {
  if (event.target.closest?.("input, select, textarea") || event.ctrlKey || event.altKey || event.metaKey) return;
  document.querySelector(`a[aria-keyshortcuts="${CSS.escape(event.key)}"]`)?.click();
};

// An imported history stays in the browser. Each navigation uploads the file and shows the response, so its links work
// like those of any other history.
const openFiles = (input) => {
  const place = document.getElementById("file");
  let file;
  const say = (text) => {
    const mistake = document.createElement("p");
    mistake.className = "mistake";
    mistake.textContent = text;
    place.replaceChildren(mistake);
  };
  let shown;
  const here = () => location.pathname + location.search;
  const show = async () => {
    if (!file) return;
    shown = here();
    if (file.size > input.dataset.max) {
      return say(`This file is ${Math.ceil(file.size / 2 ** 20)} MB; the limit is ${input.dataset.max / 2 ** 20} MB.`);
    }
    place.setAttribute("aria-busy", "true");
    try {
      const answer = await fetch(location.href, { method: "POST", body: file, headers: { "perdure-form": input.dataset.token } });
      const fresh = new DOMParser().parseFromString(await answer.text(), "text/html");
      place.replaceChildren(...(fresh.getElementById("file") ?? fresh.getElementById("main")).childNodes);
      localTimes(place);
      openTarget();
    } catch {
      say("The file is no longer readable, or the server is not responding. Choose it again.");
    }
    place.removeAttribute("aria-busy");
  };
  input.addEventListener("change", () => { file = input.files[0]; show(); });
  place.addEventListener("click", (event) => {
    const link = event.target.closest("a");
    if (!link || link.pathname !== location.pathname || link.getAttribute("href").startsWith("#")) return;
    event.preventDefault();
    history.pushState(null, "", link.href);
    show();
  });
  addEventListener("popstate", () => { if (here() !== shown) show(); });
};

// Uses the configured codec server: decodes opaque payloads once they are visible, and encodes inputs before they are
// submitted.
const codec = () => {
  const { codec: endpoint, codecToken, codecCredentials, namespace } = document.body.dataset;
  const DECODED_MAX = 500;
  const decoded = new Map();
  const toText = (base64) => new TextDecoder().decode(Uint8Array.from(atob(base64 ?? ""), (byte) => byte.charCodeAt(0)));
  const toBase64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

  const ask = async (what, payloads) => {
    const headers = { "Content-Type": "application/json", "X-Namespace": namespace };
    if (codecToken) headers.Authorization = `Bearer ${codecToken}`;
    const credentials = codecCredentials === undefined ? "same-origin" : "include";
    const body = JSON.stringify({ payloads });
    const answer = await fetch(`${endpoint}/${what}`, { method: "POST", headers, credentials, body });
    if (!answer.ok) throw new Error(`HTTP ${answer.status}`);
    return (await answer.json()).payloads;
  };

  const readable = ({ metadata, data }) => {
    const encoding = toText(metadata?.encoding);
    if (encoding === "binary/null") return "null";
    if (!/^(json\/|text\/|$)/.test(encoding)) return null;
    const text = toText(data);
    try {
      // Indent only if parsing was lossless, which it is not for large numbers.
      const value = JSON.parse(text);
      if (text.length > 100 && JSON.stringify(value) === text) return JSON.stringify(value, null, 2);
    } catch { /* Not JSON: show it as text. */ }
    return text;
  };

  const decode = (root) => {
    for (const shown of root.querySelectorAll("[data-payload]")) {
      if (shown.closest("details:not([open])")) continue;
      const coded = shown.dataset.payload;
      delete shown.dataset.payload;
      if (decoded.size > DECODED_MAX) decoded.clear();
      if (!decoded.has(coded)) decoded.set(coded, ask("decode", [JSON.parse(coded)]));
      decoded.get(coded).then((payloads) => {
        const texts = payloads.map(readable);
        if (texts.includes(null)) return;
        shown.textContent = texts.join("\n");
        shown.classList.remove("opaque");
      }).catch((error) => {
        decoded.delete(coded);
        shown.append(` (the codec server could not decode it: ${error.message})`);
      });
    }
  };

  const encode = async (event) => {
    const [form, input] = [event.target, event.target.querySelector("textarea[name=input]")];
    if (!input?.value.trim()) return;
    try { JSON.parse(input.value); } catch { return; /* The server reports the syntax error. */ }
    event.preventDefault();
    try {
      const payload = { metadata: { encoding: toBase64("json/plain") }, data: toBase64(input.value.trim()) };
      const encoded = document.createElement("input");
      [encoded.type, encoded.name, encoded.value] = ["hidden", "encoded", JSON.stringify({ payloads: await ask("encode", [payload]) })];
      form.append(encoded);
      form.submit();
    } catch (error) {
      const mistake = document.createElement("p");
      mistake.className = "mistake";
      mistake.setAttribute("role", "alert");
      mistake.textContent = `Nothing was sent: the codec server could not encode the input (${error.message}).`;
      form.querySelector(".mistake")?.remove();
      form.prepend(mistake);
    }
  };

  new MutationObserver(() => decode(document)).observe(document.getElementById("main"), { childList: true, subtree: true });
  document.addEventListener("toggle", (event) => decode(event.target), true);
  document.addEventListener("submit", encode);
  decode(document);
};

localTimes(document);
openTarget();
addEventListener("hashchange", openTarget);
addEventListener("click", closeMenus);
addEventListener("keydown", closeMenus);
addEventListener("keydown", followKeys);
document.querySelectorAll("input[data-complete]").forEach(complete);
document.querySelectorAll("#history").forEach(openFiles);
if (document.body.dataset.codec) codec();
if (document.body.hasAttribute("data-live")) keepUpToDate();
