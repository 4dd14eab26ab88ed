// Tests the order in which checkCluster probes members when some do not respond.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import { checkCluster } from '../../../../src/client/health/cluster-check.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';

async function mute(sockets: Socket[]): Promise<{ readonly server: Server; readonly url: string }> {
  const server = createServer((socket) => void sockets.push(socket.on('error', () => undefined))).listen(
    0,
    '127.0.0.1',
  );
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

it("checkCluster probes a member's peer URL while its client URL is still unresponsive", async () => {
  const sockets: Socket[] = [];
  const [client, peer] = [await mute(sockets), await mute([])];
  const members = [{ ID: 1n, name: 'm1', peerURLs: [peer.url], clientURLs: [client.url], isLearner: false }];
  const tried = once(peer.server, 'connection');
  // The client URL would time out only after a minute, so the peer URL must be probed concurrently.
  const found = checkCluster({ connect: connectHttp2, endpoints: [client.url] }, { members, timeoutMs: 60_000 });
  await tried;
  client.server.close();
  for (const socket of sockets) socket.destroy();
  expect((await found).members).toMatchObject([{ name: 'm1', mayLive: true }]);
  peer.server.close();
});
