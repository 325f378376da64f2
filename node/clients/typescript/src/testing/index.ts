// Events and a node for the tests of an application.

export { makeEvent, type MakeEventOptions } from "./event.js";
export { startNode, type TestNode } from "./node.js";
