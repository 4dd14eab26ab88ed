// Runs the Compose files in deploy/compose with the built images.
import { describe, expect, it } from 'vitest';
import { repoRoot } from '../../support/member.ts';
import { composeUp, waitUntilHealthy } from './compose.ts';
import { checkHealth, execIn, hasImages, startContainer } from './container.ts';
import { Network } from './network.ts';

describe.skipIf(!hasImages)('Compose', { timeout: 300_000 }, () => {
  it.each([
    ['one-member.yaml', 'etcd', 1],
    ['three-members.yaml', 'etcd2', 3],
  ])('%s serves other containers, and keeps its data when containers are recreated', async (file, name, count) => {
    const network = new Network();
    const services = await composeUp(network, file);
    expect(services.flatMap(({ spec }) => spec.build?.context ?? [])).toEqual([repoRoot]);
    const ports = services.flatMap(({ spec }) => spec.ports);
    expect(ports).toEqual(Array(count).fill(expect.objectContaining({ host_ip: '127.0.0.1', target: 2379 })));
    expect(new Set(ports.map((port) => port.published)).size).toBe(count);

    const client = await network.addHost();
    const ctl = (...words: string[]) =>
      execIn(client, { image: 'etcd' }, 'etcdctl', `--endpoints=${name}:2379`, ...words);
    await ctl('put', 'greeting', 'hello');
    // `--cluster` connects to the advertised URLs, which checks that they are reachable.
    expect(JSON.parse(await ctl('endpoint', 'status', '--cluster', '-w', 'json'))).toHaveLength(count);

    const [last, ...others] = services;
    await Promise.all(others.map((service) => service.process.stop()));
    if (count > 1) await expect(checkHealth(last!.host, last!.options)).rejects.toThrow('unhealthy');
    await last!.process.stop();
    for (const service of services) service.process = startContainer(service.host, service.options);
    await waitUntilHealthy(services);
    expect(await ctl('get', 'greeting', '--print-value-only')).toBe('hello\n');
  });
});
