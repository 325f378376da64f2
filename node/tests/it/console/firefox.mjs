// Checks what depends on the browser, the layout and the script, in Firefox: `node firefox.mjs URL`. Playwright, which
// `browser.mjs` uses, needs its own build of Firefox.
/* global document */
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { argv } from "node:process";
import { after, afterEach, test } from "node:test";

import { launch } from "puppeteer-core";

import { MARKUP, addOrders, id, reckon } from "./shop.mjs";

const executablePath = execSync("command -v firefox-esr", { encoding: "utf8" }).trim();
const extraPrefsFirefox = { "network.dns.disabled": true };
const browser = await launch({ browser: "firefox", executablePath, extraPrefsFirefox, timeout: 120_000 });
const page = await browser.newPage();
page.setDefaultTimeout(60_000);
const problems = [];
page.on("pageerror", (error) => problems.push(error.message));
after(() => browser.close());
afterEach(() => assert.deepEqual(problems.splice(0), []));
addOrders();

const open = (path) => page.goto(argv[2] + path);
const shows = (text) => page.waitForFunction((it) => document.body.textContent.includes(it), {}, text);
const submit = (name) => Promise.all([page.waitForNavigation(), page.locator(`button::-p-text(${name})`).click()]);

test("pages fit a phone and a laptop", async () => {
  const lists = ["streams", "subscriptions", "schemas", "links", "members", "search", "tail"];
  for (const path of ["", ...lists, "stream?name=orders-1042&unfold=on", `event?id=${id(10421)}`]) {
    assert.equal((await open(`/${path}`)).status(), 200, path);
    for (const width of [390, 1280]) {
      await page.setViewport({ width, height: 720 });
      assert((await page.evaluate(() => document.documentElement.scrollWidth)) <= width, `/${path} at ${width}`);
    }
  }
});

test("a form replays a parked event", async () => {
  await open("/subscription?name=billing");
  await page.click("td input[type=checkbox]");
  await submit("Replay selected");
  await submit("Replay 1 event");
  await shows("1 event replayed");
});

test("the tail shows a new event as text", async () => {
  await open("/tail?tag=live");
  reckon("append live --tag live --data 9007199254740993 --type", MARKUP);
  await shows(MARKUP);
  await shows("9007199254740993");
});
