// Tests how a new member derives peer URLs and names from SRV records, and its errors when no record is usable.
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { discoverCluster } from '../../../../src/ops/join/discovery.ts';
import { DnsServer } from '../../../support/net/dns.ts';
import { processClock } from '../../../../src/host/process-clock.ts';

let dns: DnsServer;
const former = process.env.TSETCD_DNS_SERVERS;
beforeAll(async () => {
  dns = await DnsServer.start();
  process.env.TSETCD_DNS_SERVERS = dns.address;
});
afterAll(() => {
  if (former === undefined) delete process.env.TSETCD_DNS_SERVERS;
  else process.env.TSETCD_DNS_SERVERS = former;
  dns.close();
});
beforeEach(() => dns.records.clear());

const secure = '_etcd-server-ssl._tcp.cluster.test';
const plain = '_etcd-server._tcp.cluster.test';
const at = (port: number) => ({ target: '127.0.0.1', port });

/** Runs discovery for a member with the peer URL `own`. Returns the discovered cluster and the logged errors. */
async function found(own: string): Promise<{ cluster: Record<string, readonly string[]>; errors: unknown[] }> {
  const errors: unknown[] = [];
  const tell = (_message: string, fields?: Record<string, unknown>): void => {
    if (fields?.['error'] !== undefined) errors.push(fields['error']);
  };
  const log = { ...silentLog, info: tell, warn: tell } as Log;
  const config = {
    name: 'me',
    initialAdvertisePeerUrls: [own],
    discovery: { kind: 'srv', domain: 'cluster.test', serviceName: '' },
  } as unknown as ServerConfig;
  const { initialCluster } = await discoverCluster(
    config,
    log,
    () => Promise.reject(new Error('there is no registry')),
    processClock,
  );
  return { cluster: Object.fromEntries(initialCluster), errors };
}

it('discoverCluster takes the scheme from the SRV service and numbers members across both', async () => {
  dns.records.set(secure, [at(1), at(2)]);
  dns.records.set(plain, [at(3), at(4)]);
  expect(await found('http://127.0.0.1:3')).toEqual({
    cluster: {
      0: ['https://127.0.0.1:1'],
      1: ['https://127.0.0.1:2'],
      me: ['http://127.0.0.1:3'],
      2: ['http://127.0.0.1:4'],
    },
    errors: [],
  });
});

it('discoverCluster skips its own record under the wrong scheme and reports the mismatch', async () => {
  dns.records.set(secure, [at(3)]);
  dns.records.set(plain, [at(3), at(4)]);
  const { cluster, errors } = await found('http://127.0.0.1:3');
  expect(cluster).toEqual({ me: ['http://127.0.0.1:3'], 0: ['http://127.0.0.1:4'] });
  const mismatch =
    'error querying DNS SRV records for _etcd-server-ssl bootstrap at https://127.0.0.1:3 from DNS for etcd-server-ssl has scheme mismatch with expected peer http://127.0.0.1:3';
  expect(errors).toEqual([mismatch, mismatch]);
  dns.records.set(secure, [at(3), at(5)]);
  expect((await found('http://127.0.0.1:3')).errors).toEqual([]);
});

it('discoverCluster fails without SRV records, or without one for this member', async () => {
  await expect(found('http://127.0.0.1:3')).rejects.toThrow(
    /^error setting up initial cluster: error querying .*_etcd-server-ssl .*\n.*_etcd-server /,
  );
  dns.records.set(plain, [at(4)]);
  await expect(found('http://127.0.0.1:3')).rejects.toThrow('cannot find local etcd member "me" in SRV records');
});
