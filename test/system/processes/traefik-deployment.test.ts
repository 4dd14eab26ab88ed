// Deploys and reverts the routes of a real Traefik on three members, under continuous requests.
// @module-tag slow
import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, it } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import { runCli } from '../../support/command-line.ts';
import { freePorts, httpGet } from '../../support/member.ts';
import { canInstallReaders, installReaders } from '../../support/sidecar/readers.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { until } from '../../support/wait.mjs';

const routers = 150;

/** Each release has middlewares of its own, so that half of a change would leave routers without one. */
const describeRelease = (release: string, backend: string): string =>
  JSON.stringify({
    'shop/release': release,
    'traefik/http/services/shop/loadBalancer/servers/0/url': backend,
    ...Object.fromEntries(
      Array.from({ length: routers }, (_, i) => [
        [`traefik/http/routers/r${i}/rule`, `Path(\`/${i}\`)`],
        [`traefik/http/routers/r${i}/service`, 'shop'],
        [`traefik/http/routers/r${i}/middlewares/0`, `${release}${i}`],
        [`traefik/http/middlewares/${release}${i}/addPrefix/prefix`, `/${release}`],
      ]).flat(),
    ),
  });

it.skipIf(!canInstallReaders)(
  `no request fails while ${routers} routers are deployed and reverted`,
  { timeout: 300_000 },
  async () => {
    const { traefik } = await installReaders();
    const cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    const endpoints = cluster.members.map(({ endpoint }) => endpoint).join();
    const backend = createServer((request, response) => response.end(request.url)).listen(0, '127.0.0.1');
    atTestEnd(() => void backend.close());
    await once(backend, 'listening');
    const tsetcd = async (line: string, stdin?: string): Promise<string> => {
      const result = await runCli(line.split(' '), { env: { ETCDCTL_ENDPOINTS: endpoints }, stdin });
      expect(result, result.stderr).toMatchObject({ code: 0, stderr: '' });
      return result.stdout;
    };
    const deploy = (release: string): Promise<string> =>
      tsetcd(
        'apply -f - --format json --prune shop/ --prune traefik/ -w json',
        describeRelease(release, `http://127.0.0.1:${backend.address().port}`),
      );
    await deploy('blue');
    const [port] = await freePorts(1);
    new Workspace(endpoints).start(
      traefik,
      `--providers.etcd.endpoints=${endpoints}`,
      `--entrypoints.web.address=127.0.0.1:${port}`,
      '--providers.providersthrottleduration=100ms',
      '--global.checknewversion=false',
    );
    const request = (router: number): Promise<string> =>
      httpGet(`http://127.0.0.1:${port}/${router}`, 20_000).then(({ status, body }) => `${status} ${body}`, String);
    await until('the first routes', async () => (await request(0)) === '200 /blue/0', 60_000);

    const answers: string[] = [];
    const end = new AbortController();
    atTestEnd(() => end.abort());
    const load = (async () => {
      while (!end.signal.aborted) answers.push(await request(answers.length % routers));
    })();
    const awaitAllRouters = (release: string) =>
      until(
        `all routers to serve ${release}`,
        () => answers.length >= routers && answers.slice(-routers).every((text) => text.startsWith(`200 /${release}/`)),
        60_000,
      );
    for (const release of ['green', 'red']) {
      const { undo } = JSON.parse(await deploy(release));
      await awaitAllRouters(release);
      await tsetcd(undo.replace(/^.*?tsetcd /, ''));
      await awaitAllRouters('blue');
    }
    end.abort();
    await load;
    expect(answers.filter((text) => !text.startsWith('200 '))).toEqual([]);
  },
);
