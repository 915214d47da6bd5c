const assert = require("node:assert/strict");
const { api, runTable } = require("./page_actions.cjs");
const retained = async () => (await api("retained")).map(({ topic }) => topic);
runTable([
  {
    name: "clear one retained message",
    prepare: () => api("publish?topic=lamp/a&retain=true", "POST", "on"),
    at: "view=retained", button: "Clear lamp/a", confirm: "Clear", request: "DELETE retained",
    state: retained,
    said: (before, after) => (assert.deepEqual([before, after], [["lamp/a"], []]), "Cleared 1 retained message."),
  },
]);
