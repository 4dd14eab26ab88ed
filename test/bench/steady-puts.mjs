// Sends puts at a fixed rate through node:http2. At 2,000/s, the client library would use half a CPU core and delay the
// latency probes in the same process.
import { connect } from 'node:http2';
import { sleep } from '../support/wait.mjs';

const tickMs = 5;
/** The limit on puts in flight. A member that is too slow therefore gets a lower rate, which the result shows. */
const waitingMax = 200;
const headers = {
  ':method': 'POST',
  ':path': '/etcdserverpb.KV/Put',
  'content-type': 'application/grpc',
  te: 'trailers',
};

/** Encodes a protobuf bytes field of up to 16 KiB. */
function field(tag, text) {
  const { length } = text;
  return Buffer.concat([
    Buffer.from(length < 128 ? [tag, length] : [tag, (length & 127) | 128, length >> 7]),
    Buffer.from(text, 'latin1'),
  ]);
}

/** Sends puts at a fixed rate, calling `key` for each key name. Returns the number of acknowledged puts. */
export async function steadyPuts(url, { perSecond, seconds, key, value }) {
  const session = connect(url);
  const valueField = field(0x12, value);
  let [sent, ended, done] = [0, 0, 0];
  const put = () => {
    const message = Buffer.concat([Buffer.alloc(5), field(0x0a, key()), valueField]);
    message.writeUInt32BE(message.length - 5, 1);
    const stream = session.request(headers);
    stream.on('trailers', (trailers) => (done += Number(trailers['grpc-status'] === '0')));
    stream.on('close', () => ended++);
    stream.resume().end(message);
  };
  const begun = performance.now();
  for (let ms = 0; ms < seconds * 1000; ms = performance.now() - begun) {
    for (; sent < (ms * perSecond) / 1000 && sent - ended < waitingMax; sent++) put();
    await sleep(tickMs);
  }
  await new Promise((resolve) => session.close(resolve));
  return done;
}
