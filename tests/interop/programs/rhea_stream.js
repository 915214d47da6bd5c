// rhea's part in test_declared_streams.py: it appends to the stream `log`, then reads it from offset 1 with a filter.
// Arguments: host, port.
const [host, port] = process.argv.slice(2);
const container = require("../../../.node/node_modules/rhea");
const connection = container.connect({ host, port, username: "guest", password: "guest", reconnect: false });
const levels = [9, 1, 7, 2, 8];
const described = (name, value) => container.types.wrap_described(value, name);
let accepted = 0;

connection.open_sender("/queues/log");
container.once("sendable", ({ sender }) => {
  levels.forEach((level) => sender.send({ body: `level ${level}`, application_properties: { level } }));
});
container.on("accepted", () => {
  if (++accepted < levels.length) return;
  const filter = { start: described("rabbitmq:stream-offset-spec", 1), high: described("amqp:sql-filter", "level > 5") };
  connection.open_receiver({ source: { address: "/queues/log", filter } });
});
container.on("message", ({ message }) => {
  console.log(message.message_annotations["x-stream-offset"], message.body);
  if (message.application_properties.level === levels.at(-1)) connection.close();
});
