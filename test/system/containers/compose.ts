/**
 * Runs the services of a Compose file in deploy/compose, using the configuration that `docker-compose config` prints.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { repoRoot } from '../../support/member.ts';
import { checkHealth, type ContainerOptions, createVolume, type Image, startContainer, toolPath } from './container.ts';
import { eventually, type Host, type Network, type Process } from './network.ts';

interface ServiceSpec {
  readonly image: Image;
  readonly build?: { readonly context: string };
  readonly command: readonly string[] | null;
  readonly environment: Record<string, string>;
  readonly volumes: readonly { readonly source: string; readonly target: string }[];
  readonly ports: readonly { readonly host_ip: string; readonly target: number; readonly published: string }[];
}

export interface Service {
  readonly spec: ServiceSpec;
  readonly host: Host;
  readonly options: ContainerOptions;
  process: Process;
}

/** Starts the file's services and waits until they are healthy, like `docker compose up --wait`. */
export async function composeUp(network: Network, file: string): Promise<Service[]> {
  const args = ['--file', join(repoRoot, 'deploy/compose', file), 'config', '--format=json'];
  const { services } = JSON.parse(execFileSync(toolPath('docker-compose'), args, { encoding: 'utf8' })) as {
    services: Record<string, ServiceSpec>;
  };
  const placed = await Promise.all(
    Object.entries(services).map(async ([name, spec]) => ({ name, spec, host: await network.addHost() })),
  );
  network.setNames(placed.map(({ name, host }) => [name, host.address]));
  const volumes = new Map(
    placed.flatMap(({ spec }) => spec.volumes.map(({ source }) => [source, createVolume()] as const)),
  );
  const started = placed.map(({ spec, host }) => {
    const mounts = Object.fromEntries(spec.volumes.map(({ source, target }) => [target, volumes.get(source)!]));
    const options = { image: spec.image, command: spec.command ?? undefined, env: spec.environment, mounts };
    return { spec, host, options, process: startContainer(host, options) };
  });
  await waitUntilHealthy(started);
  return started;
}

export async function waitUntilHealthy(services: readonly Service[]): Promise<void> {
  for (const { host, options } of services)
    await eventually(`${host.address} to be healthy`, () => checkHealth(host, options));
}
