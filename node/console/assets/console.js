// The live tail, late lags, and buttons that need a selection. The tail polls: a browser has only six connections to a host.
/* global document, fetch, setTimeout, DOMParser */

const POLL_MS = 500;
const [tail, pause, state, lacks] = ["tail", "pause", "state", "lacks"].map((id) => document.getElementById(id));
let paused = false;

function report(text, tone) {
  // Screen readers announce each assignment.
  if (state.textContent !== text) state.textContent = text;
  state.className = `badge ${tone}`;
}

async function load(address) {
  const answer = await fetch(address);
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  if (!answer.ok) throw new Error(page.querySelector("[role=alert]")?.textContent ?? answer.statusText);
  return page;
}

async function addNewRows() {
  const page = await load(tail.dataset.next);
  if (paused) return;
  tail.dataset.next = page.getElementById("tail").dataset.next;
  const notices = page.querySelectorAll("#lacks > *");
  if (notices.length > 0) lacks.replaceChildren(...notices);
  const body = tail.querySelector("tbody");
  body.prepend(...page.querySelectorAll("tbody tr"));
  while (body.rows.length > Number(tail.dataset.rows)) body.deleteRow(-1);
  report("live", "good");
}

async function poll() {
  if (!paused && !document.hidden) await addNewRows().catch((error) => report(`retrying: ${error.message}`, "bad"));
  setTimeout(poll, POLL_MS);
}

if (tail) {
  pause.hidden = false;
  pause.addEventListener("click", () => {
    paused = !paused;
    pause.textContent = paused ? "Resume" : "Pause";
    report(paused ? "paused" : "resuming", "");
  });
  poll();
}

const count = document.getElementById("count");
if (count) {
  load(count.href)
    .then((page) => document.getElementById("lag").replaceWith(page.getElementById("lag")))
    .catch((error) => count.after(` (${error.message})`));
}

const selection = document.getElementById("selection");
if (selection) {
  const enableButtons = () => {
    for (const button of selection.querySelectorAll(".selected")) button.disabled = !selection.querySelector(":checked");
  };
  selection.addEventListener("change", enableButtons);
  // The browser restores the selection when the user returns to the page.
  document.defaultView.addEventListener("pageshow", enableButtons);
}

// A long chain of causes would hide the event itself.
const graph = document.querySelector(".graph");
const current = graph?.querySelector("[aria-current]")?.getBoundingClientRect();
if (current) graph.scrollLeft = current.right + current.width - graph.getBoundingClientRect().right;
