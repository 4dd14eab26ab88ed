/** Emulates `docker run` for the images that `scripts/test/containers.mjs` has built. */
import { execFileSync } from 'node:child_process';
import { chownSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { scratch } from '../../support/scratch.ts';
import { buildahFlags, containersCache } from './buildah.mjs';
import { eventually, type Host, type Process } from './network.ts';

/**
 * `scripts/test/containers.mjs` sets this variable after building the images. Without it, container tests are skipped.
 */
export const hasImages = process.env['TSETCD_CONTAINERS'] !== undefined;
export const isLongForm = process.env['TSETCD_CONTAINERS'] === 'long';

export const toolPath = (name: string, environment = 'kubernetes'): string =>
  join(containersCache, environment, 'bin', name);

export type Image = 'etcd' | 'tsetcd';

export interface ImageConfig {
  readonly User: string;
  readonly WorkingDir: string;
  readonly Env: readonly string[];
  readonly Entrypoint: readonly string[] | null;
  readonly Cmd: readonly string[];
  readonly Volumes: Record<string, unknown> | null;
  readonly ExposedPorts: Record<string, unknown>;
  readonly Healthcheck?: { readonly Test: readonly string[] };
}

export const buildah = (...args: string[]): string =>
  execFileSync('buildah', [...buildahFlags, ...args], { encoding: 'utf8', stdio: 'pipe' }).trim();

const configs = new Map<Image, ImageConfig>();

export function inspectImage(image: Image): ImageConfig {
  if (!configs.has(image))
    configs.set(
      image,
      (JSON.parse(buildah('inspect', '--type=image', `localhost/${image}`)) as { Docker: { config: ImageConfig } })
        .Docker.config,
    );
  return configs.get(image)!;
}

export interface ContainerOptions {
  readonly image: Image;
  /** Replaces the image's entry point, and discards its command. */
  readonly entrypoint?: readonly string[] | undefined;
  readonly command?: readonly string[] | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /** Maps each path in the container to the host path that is mounted there. */
  readonly mounts?: Readonly<Record<string, string>>;
  readonly user?: string | undefined;
}

export function startContainer(host: Host, options: ContainerOptions): Process {
  const { image, entrypoint, command, env = {}, mounts = {}, user } = options;
  const config = inspectImage(image);
  const words = [
    ...(entrypoint ?? config.Entrypoint ?? []),
    ...(command ?? (entrypoint === undefined ? config.Cmd : [])),
  ];
  const names = { '/etc/hosts': host.network.hostsFile, '/etc/resolv.conf': host.network.resolverFile };
  return host.start([
    ...['buildah', ...buildahFlags, 'run', '--isolation=chroot', '--no-hosts'],
    ...(user === undefined ? [] : [`--user=${user}`]),
    ...Object.entries(env).map(([name, value]) => `--env=${name}=${value}`),
    ...Object.entries({ ...names, ...mounts }).map(([path, source]) => `--volume=${source}:${path}`),
    ...[image, '--', ...words],
  ]);
}

/**
 * Runs a command with a container's environment and mounts, like `docker exec`. Returns its output, or throws if it
 * fails.
 */
export async function execIn(host: Host, options: ContainerOptions, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await startContainer(host, { ...options, entrypoint: words, command: [] }).exited;
  if (code !== 0) throw new Error(`${words.join(' ')} exited with ${code}:\n${stdout}${stderr}`);
  return stdout;
}

/** Runs the image's health check. @throws if it fails */
export function checkHealth(host: Host, options: ContainerOptions): Promise<string> {
  const [form, ...words] = inspectImage(options.image).Healthcheck?.Test ?? [];
  if (form !== 'CMD') throw new Error(`the image ${options.image} has no health check`);
  return execIn(host, options, ...words);
}

export async function startHealthy(host: Host, options: ContainerOptions): Promise<Process> {
  const container = startContainer(host, options);
  await eventually('the container to be healthy', async () => !container.isRunning || checkHealth(host, options));
  if (!container.isRunning) throw new Error(`the container has exited:\n${container.output}`);
  return container;
}

/** Creates an empty directory that only the user ID `owner` can access. */
export function createVolume(owner = 1000): string {
  const dir = join(scratch().dir, 'volume');
  mkdirSync(dir, { mode: 0o700 });
  chownSync(dir, owner, owner);
  return dir;
}
