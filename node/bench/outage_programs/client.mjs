// `client.mjs URL follow|consume`: prints the data of each received event.

import { argv, stdout } from "node:process";
import { connect } from "@reckon/client";

const [url, job] = argv.slice(2);
const store = connect(url);
const show = ({ data }) => void stdout.write(`${JSON.stringify({ data })}\n`);

if (job === "follow") for await (const event of store.follow({ stream: "ticks" })) show(event);
else await store.consume("typescript", show);
