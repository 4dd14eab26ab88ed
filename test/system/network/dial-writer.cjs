// `node --expose-gc dial-writer.cjs LIBRARY CLIENTS` does what test/reference/writer does, with the library. CLIENTS is
// JSON: the options of `connect` by key. Each client also follows the key `probe`, and copies it to `KEY/seen`.
// A line of input prints how many closed sockets are still in memory. The end of the input closes the clients.
const { subscribe } = require('node:diagnostics_channel');
const { setTimeout: sleep } = require('node:timers/promises');

const { connect } = require(process.argv[2]);
const sockets = [];
subscribe('net.client.socket', ({ socket }) => sockets.push(new WeakRef(socket)));

async function repeat(step) {
  while (!process.stdin.readableEnded) await step().then(pause, pause);
}
const pause = () => sleep(200);

for (const [key, options] of Object.entries(JSON.parse(process.argv[3]))) {
  const client = connect(options);
  process.stdin.on('end', () => client.close());
  void repeat(() => client.put(key, '', { timeoutMs: 10_000 }));
  // A restore ends a watch with an error, after which a program starts again.
  void repeat(async () => {
    for await (const _ of client.watch('probe')) await client.put(`${key}/seen`, '');
  });
}
process.stdin.on('data', () => {
  globalThis.gc();
  console.log(sockets.filter((socket) => socket.deref()?.destroyed).length);
});
