// Tests ReservedPort, which binds a port before the server is ready to serve on it.
import { expect, it } from 'vitest';
import { formatListenAddress, ReservedPort } from '../../../../src/server/http/addresses.ts';
import { scratch } from '../../../support/member.ts';
import { dial, flushSockets } from '../../wire/peers.ts';
import { until } from '../../../support/wait.mjs';

it('ReservedPort holds its port and serves early connections once serving starts', async () => {
  const port = await ReservedPort.reserve('http://127.0.0.1:0');
  expect([port.url, port.boundUrl, port.plainToo]).toEqual([
    'http://127.0.0.1:0',
    `http://127.0.0.1:${port.number}`,
    false,
  ]);
  expect(port.number).toBeGreaterThan(0);
  expect(port.address).toBe(formatListenAddress(port.boundUrl));
  await expect(ReservedPort.reserve(port.boundUrl)).rejects.toMatchObject({ code: 'EADDRINUSE' });
  const early = dial(port.number);
  await flushSockets();
  expect(early.ended).toBe(false);
  port.serve((socket) => void socket.end('welcome'));
  const late = dial(port.number);
  await until(() => early.ended && late.ended);
  expect([early.received, late.received]).toEqual(['welcome', 'welcome']);
  port.close();
  expect([port.address, port.number]).toEqual(['', 0]);
  for (const { socket } of [early, late]) socket.destroy();
});

it('ReservedPort disconnects waiting clients when it is closed', async () => {
  const port = await ReservedPort.reserve('http://127.0.0.1:0');
  const client = dial(port.number);
  let connected = false;
  client.socket.once('connect', () => (connected = true));
  await until(() => connected);
  await flushSockets();
  port.close();
  await until(() => client.ended);
  expect(client.received).toBe('');
  client.socket.destroy();
});

it("ReservedPort keeps a Unix socket's URL and replaces an existing socket file", async () => {
  const folder = scratch();
  const url = `unix://${folder.dir}/a.sock`;
  const first = await ReservedPort.reserve(url);
  const second = await ReservedPort.reserve(url);
  expect([second.boundUrl, second.number, second.address]).toEqual([url, 0, `${folder.dir}/a.sock`]);
  for (const port of [first, second]) port.close();
  folder.remove();
});
