// Uses the console of an empty store in Chromium: `node browser.mjs URL`. The tests build on each other.
// With SCREENSHOTS=FOLDER, it also saves a picture of each page in light and dark.
/* global document, window */
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { argv, env } from "node:process";
import { after, afterEach, test } from "node:test";

import axe from "axe-core";
import { chromium } from "playwright-core";

import { LARGE, LONG, MARKUP, TICKS, addExtremes, addOrders, append, id, range, reckon } from "./shop.mjs";

const WINDOW = { width: 1280, height: 720 };
const long = encodeURIComponent(LONG);
const executablePath = execSync("command -v chromium", { encoding: "utf8" }).trim();
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
const problems = [];
const page = await openTab(true);
// All but the tail must work in this tab.
const plain = await openTab(false);
after(() => browser.close());
afterEach(() => assert.deepEqual(problems.splice(0), []));

async function openTab(javaScriptEnabled) {
  const tab = await browser.newPage({ baseURL: argv[2], viewport: WINDOW, javaScriptEnabled });
  tab.setDefaultTimeout(60_000);
  tab.on("pageerror", (error) => problems.push(error.message));
  tab.on("console", (line) => /Content.Security.Policy/.test(line.text()) && problems.push(line.text()));
  return tab;
}

const column = (number, tab = plain) => tab.locator(`td:nth-child(${number})`).allTextContents();
const link = (name) => plain.getByRole("link", { name, exact: true });
const button = (name, tab = plain) => tab.getByRole("button", { name, exact: true });
const enter = (control) => Promise.all([control.page().waitForEvent("load"), control.press("Enter")]);

async function shows(text, tab = plain) {
  const shown = await tab.locator("main").textContent();
  assert(shown.includes(text), `${tab.url()} lacks ${text}: ${shown.slice(0, 1000)}`);
}

/** Checks the text, the escaping, the width and the accessibility of a page. */
async function audit(name, path, text, status = 200) {
  const answer = await page.goto(path);
  await page.locator("#count").waitFor({ state: "detached" });
  await shows(text, page);
  assert.equal(answer.status(), status, path);
  assert.equal(await page.locator("script").count(), 1, path);
  await page.evaluate(axe.source);
  for (const [colorScheme, rules] of [["light", {}], ["dark", { runOnly: ["color-contrast", "link-in-text-block"] }]]) {
    await page.emulateMedia({ colorScheme });
    if (env.SCREENSHOTS) await page.screenshot({ path: `${env.SCREENSHOTS}/${name}-${colorScheme}.png` });
    const options = { resultTypes: ["violations"], ...rules };
    const violations = await page.evaluate(async (it) => (await window.axe.run(it)).violations, options);
    problems.push(...violations.map((it) => `${name}, ${colorScheme}: ${it.id}: ${it.nodes[0].html}`));
  }
  for (const width of [390, WINDOW.width]) {
    await page.setViewportSize({ ...WINDOW, width });
    const needed = await page.evaluate(() => document.documentElement.scrollWidth);
    if (needed > width) problems.push(`${name} is wider than ${width} pixels`);
  }
}

/** One column of all pages of a list. */
async function readPages(path, number) {
  await plain.goto(path);
  const cells = await column(number);
  const next = link(/^(Older|Next page|Search further)$/);
  while (await next.count()) {
    await enter(next);
    cells.push(...(await column(number)));
  }
  return cells.map((cell) => cell.trim());
}

/** Runs in the page. Returns for each text the width of its box, and the offset of each character from the left edge. */
function locateCharacters(elements) {
  return elements.map((element) => {
    const { left, width } = element.closest("a, b").getBoundingClientRect();
    const offsets = [...element.textContent].map((_, index) => {
      const character = document.createRange();
      character.setStart(element.firstChild, index);
      character.setEnd(element.firstChild, index + 1);
      const [box] = character.getClientRects();
      return box.left + box.width / 2 - left;
    });
    return { title: element.closest("a").title, width, offsets };
  });
}

test("pages of an empty store say so", async () => {
  await audit("empty-overview", "/", "No events yet");
  await audit("empty-search", "/search?where=true", "No event matches");
  await audit("empty-tail", "/tail", "Waiting for events");
  for (const list of ["streams", "subscriptions", "schemas", "links"]) await audit(`empty-${list}`, `/${list}`, `No ${list}`);
});

test("each page shows the shop", async () => {
  addOrders();
  await audit("overview", "/", "OrderShipped");
  await shows("It has 3 parked events", page);
  await audit("types", "/types", "OrderPlaced3");
  await audit("streams", "/streams", "orders-1042");
  await audit("stream", "/stream?name=orders-1042&unfold=on", '"total": 129.5');
  await shows("Rule fororders-*Maximum events1,000", page);
  assert.equal(await page.getByRole("region", { name: "Snapshots" }).locator("td").first().textContent(), "1");
  await audit("event", `/event?id=${id(10421)}`, "checkout-1042");
  await audit("related", "/related?correlation=checkout-1042", "ReceiptSent");
  await audit("search", "/search?where=event.data.total>100.0", "counts as false for 9 events");
  await audit("tail", "/tail?tag=order:1042", "parcels-1042");
  await audit("subscriptions", "/subscriptions", "shipping");
  assert.deepEqual([await column(3, page), await column(6, page)], [["0", "6"], ["3", "0"]]);
  await audit("subscription", "/subscription?name=billing", "ended with exit code 1");
  await audit("parked", "/parked?name=billing&action=discard&position=0", "Discard 1 event?");
  await audit("schemas", "/schemas", "reject");
  await audit("schema", "/schema?type=OrderPlaced", "Upcast from version 1");
  await audit("links", "/links", "payments-*");
  await audit("link", "/link?name=large", "$link:large");
  await audit("members", "/members", "Quorum");
});

test("a lag that is counted late is added to its page", async () => {
  const path = "/subscription?name=shipping&wait_ms=0";
  await plain.goto(path);
  await enter(link("Wait for it"));
  await shows("Lag in events6");
  await page.goto(path);
  await page.getByText("Lag in events6").waitFor();
});

test("the keyboard leads from a search through the graph", async () => {
  await plain.goto("/search");
  for (const key of ["Tab", "Enter", "Tab", "Tab", "Tab"]) await plain.keyboard.press(key);
  await plain.keyboard.insertText("PaymentCaptured");
  await plain.getByLabel("Tag").fill("order:1042");
  await plain.getByLabel("Since").fill("-1d");
  await enter(plain.locator(":focus"));
  assert.deepEqual(await column(3), ["payments-1042"]);
  await enter(link("PaymentCaptured"));
  const effects = plain.locator(".graph [aria-current] + ul > li > a > b");
  assert.deepEqual(await effects.allTextContents(), ["InvoiceIssued", "ParcelPacked"]);
  await enter(link(/^OrderPlaced/));
  assert.deepEqual(await effects.allTextContents(), ["PaymentCaptured"]);
});

test("parked events change only after a confirmation", async () => {
  await page.goto("/subscription?name=billing");
  await page.getByRole("button", { name: "Replay selected", disabled: true }).waitFor();
  await page.getByRole("checkbox").last().check();
  assert.ok(await button("Replay selected", page).isEnabled());
  await plain.goto("/parked?name=billing&action=replay-all");
  await shows("Replay 3 events?");
  await enter(link("Cancel"));
  for (const verb of ["Discard", "Replay"]) {
    const before = await column(1);
    await plain.getByRole("checkbox").last().press("Space");
    await enter(button(`${verb} selected`));
    await enter(button(`${verb} 1 event`));
    await shows(`1 event ${verb.toLowerCase()}ed`);
    assert.deepEqual(await column(1), before.slice(0, -1));
  }
  await enter(button("Replay all 1"));
  await enter(button("Replay 1 event"));
  await shows("No parked events");
  assert.equal(String(reckon("consume billing --until-caught-up")).match(/OrderPlaced/g).length, 2);
});

test("markup stays text, and numbers stay exact", async () => {
  addExtremes();
  await audit("long-overview", "/", LONG);
  await audit("long-stream", `/stream?name=${long}&unfold=on`, "hex ff 00 01 02");
  await enter(page.getByRole("link", { name: LONG, exact: true }));
  await audit("long-event", page.url(), '"exact": 9007199254740993');
  const paths = ["streams?prefix", "search?tag", "related?cause", "subscription?name", "schema?type", "link?name"];
  for (const path of paths) await audit(`long-${path.split("?")[0]}`, `/${path}=${long}`, LONG);
  for (const list of ["subscriptions", "schemas", "links"]) await audit(`long-${list}`, `/${list}`, LONG);
});

test("a long type keeps its end and its order", async () => {
  const latin = `(${"shop.domain.".repeat(8)}orders:Order.ItemAdded)!`;
  const hebrew = `(${"חנות.הזמנות.".repeat(12)}נוספה)!`;
  for (const [type, stream, step] of [[latin, "latin", 1], [hebrew, "hebrew", -1]]) {
    append([{ stream, type, data: {}, causation_id: id(10411) }]);
    reckon("schema register --version 1", type);
    for (const path of [`/stream?name=${stream}`, `/event?stream=${stream}&version=0`, "/types", "/schemas"]) {
      await page.goto(path);
      const places = await page.locator("main :is(a, b)").getByText(type, { exact: true }).evaluateAll(locateCharacters);
      assert.equal(places.length, path.startsWith("/event") ? 2 : 1, path);
      for (const { title, width, offsets } of places) {
        assert(title.startsWith(type), path);
        assert(offsets.slice(-6).every((it) => it > 0 && it < width), `${path} hides the end of ${type}`);
        assert.deepEqual(offsets, offsets.toSorted((a, b) => step * (a - b)), `${path} reorders ${type}`);
      }
    }
  }
});

test("pages say what they lack", async () => {
  await audit("long-graph", `/event?id=${id(1)}`, "only the nearest 60 events");
  for (const [path, text] of [
    [`/event?id=${id(2)}`, "again: a cycle"],
    ["/event?stream=user-1&version=0", "The data was erased"],
    ["/event?stream=truncated&version=0", "was removed"],
    ["/stream?name=truncated", "below version 1 were deleted, removed or archived"],
    ["/stream?name=deleted", "no readable event"],
    ["/search?type=Noted", "Old events were removed"],
    ["/search?prefix=truncated", "Old events were removed"],
    ["/stream?name=large", "Older"],
    ["/event?stream=large&version=0", "the first 65,536 bytes"],
  ]) {
    await plain.goto(path);
    await shows(text);
  }
  const [download] = await Promise.all([plain.waitForEvent("download"), link("Download data").press("Enter")]);
  assert(readFileSync(await download.path(), "utf8") === `"${LARGE}"`);
});

test("lists continue without gap or repeat", async () => {
  const jobs = range(105).map((n) => `jobs-${100 + n}`);
  assert.deepEqual(await readPages("/streams?prefix=jobs-", 1), jobs);
  assert.deepEqual(await readPages("/streams?pattern=*s-20?", 1), jobs.slice(100));
  assert.deepEqual(await readPages("/streams?pattern=jobs-*&recent=on", 1), jobs.toReversed());
  const recent = await readPages("/streams?recent=on", 1);
  assert.deepEqual(recent.slice(recent.indexOf("ticks")).slice(0, 3), ["ticks", "orders-1043", "mails-1043"]);
  assert.equal(new Set(recent).size, recent.length);
  assert.deepEqual(await readPages("/related?correlation=jobs", 3), jobs);
  assert.deepEqual(await readPages("/search?type=Queued", 3), jobs.toReversed());
  assert.deepEqual((await readPages("/subscription?name=jobs", 3)).sort(), jobs);
  assert.deepEqual(await readPages("/stream?name=ticks&version=100", 1), range(101).reverse().map(String));
  for (const path of ["/stream?name=ticks&time=-1d", "/search?until=-1d", "/search?until=-1d&where=true"]) {
    await plain.goto(path);
    await shows("No events");
  }
  const found = await readPages(`/search?since=-1d&where=${encodeURIComponent("int(event.data.n) % 100 == 0")}`, 5);
  assert.deepEqual(found.map((data) => data.match(/\d+/)[0] / 100), range(TICKS / 100).reverse());
});

test("bad input is named", async () => {
  await audit("error", "/search?since=soon", "since is `soon`", 400);
  await audit("missing", "/stream?name=nothing", "`nothing` does not exist", 404);
  for (const [path, text] of [
    ["/search?where=event.dta", "dta"],
    ["/search?tpye=A", "`tpye` is unknown"],
    ["/stream?name=ticks&version=-1", "version is `-1`"],
    ["/parked?name=jobs&action=replay", "Select at least one"],
  ]) {
    assert.equal((await plain.goto(path)).status(), 400, path);
    await shows(text);
  }
});

test("the tail continues after an outage and marks a gap", async () => {
  const state = (text) => page.getByRole("status").getByText(text).waitFor();
  const row = (name) => page.getByRole("link", { name, exact: true }).waitFor();
  await page.goto("/tail?tag=live");
  reckon("append live --tag live --data 9007199254740993 --type", MARKUP);
  await row(MARKUP);
  await shows("9007199254740993", page);
  await page.context().setOffline(true);
  await state("retrying");
  reckon("append live --data 1 --type Unselected");
  reckon("append live --tag live --data 1 --type Missed");
  await page.context().setOffline(false);
  await row("Missed");
  await button("Pause", page).press("Enter");
  await state("paused");
  append(range(101).map((n) => ({ stream: "live", type: `Burst${n}`, tags: ["live"], data: n })));
  assert.deepEqual(await column(2, page), ["Missed", MARKUP]);
  await button("Resume", page).press("Enter");
  await row("Burst100");
  await shows("faster than the tail shows", page);
  await enter(page.getByRole("link", { name: "Search up to" }));
  assert.deepEqual(await column(2, page), ["Burst0", "Missed", MARKUP]);
});
