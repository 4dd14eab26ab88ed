// Measures how fast a real Kubernetes control plane creates and schedules a deployment's pods, on three members with
// TLS. There is no kubelet, so the pods never start.
import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { request as httpsRequest } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { freePorts } from '../support/free-ports.mjs';
import { sleep } from '../support/wait.mjs';
import { top } from './members.mjs';

const programs = join(top, '.cache/containers/kubernetes/bin');
const token = 'benchmark';
const podsPerNode = 100;
const waitMsMax = 600_000;
const pollMs = 250;
/**
 * These flags raise Kubernetes' client rate limit, since its default of 20 to 50 requests per second would be the
 * bottleneck.
 */
const withoutRateLimit = ['--kube-api-qps=5000', '--kube-api-burst=5000'];

class ControlPlane {
  #members;
  #port;
  #children = [];

  constructor(members, port) {
    this.#members = members;
    this.#port = port;
  }

  #path(name) {
    return join(this.#members.dir, name);
  }

  #spawn(name, ...flags) {
    const log = openSync(this.#path(`${name}.log`), 'w');
    const child = spawn(join(programs, name), flags, { stdio: ['ignore', log, log] });
    this.#children.push({ name, child, exited: once(child, 'exit') });
  }

  async request(path, body) {
    const request = httpsRequest(`https://127.0.0.1:${this.#port}${path}`, {
      method: body === undefined ? 'GET' : 'POST',
      ca: readFileSync(this.#path('pki/ca.crt')),
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    }).end(JSON.stringify(body));
    const [response] = await once(request, 'response');
    const answer = await text(response);
    if (response.statusCode >= 300) throw new Error(`${path}: ${answer}`);
    return answer;
  }

  async until(what, holds) {
    for (const endMs = performance.now() + waitMsMax; !(await holds().catch(() => false)); await sleep(pollMs)) {
      const exited = this.#children.find(({ child }) => child.exitCode !== null)?.name;
      if (exited !== undefined)
        throw new Error(`${exited} has exited: ${readFileSync(this.#path(`${exited}.log`), 'utf8').slice(-1000)}`);
      if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
    }
  }

  async start() {
    const [ca, accountKey, tokens, kubeconfig] = ['pki/ca.crt', 'accounts.key', 'tokens.csv', 'kubeconfig'].map(
      (name) => this.#path(name),
    );
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(accountKey, privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(tokens, `${token},admin,admin,system:masters\n`);
    writeFileSync(
      kubeconfig,
      JSON.stringify({
        'current-context': 'bench',
        contexts: [{ name: 'bench', context: { cluster: 'bench', user: 'bench' } }],
        clusters: [
          { name: 'bench', cluster: { server: `https://127.0.0.1:${this.#port}`, 'certificate-authority': ca } },
        ],
        users: [{ name: 'bench', user: { token } }],
      }),
    );
    this.#spawn(
      'kube-apiserver',
      ...['--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', `--secure-port=${this.#port}`],
      ...[`--etcd-servers=${this.#members.endpoints}`, `--etcd-cafile=${ca}`, `--token-auth-file=${tokens}`],
      ...[`--tls-cert-file=${this.#path('pki/server.crt')}`, `--tls-private-key-file=${this.#path('pki/server.key')}`],
      ...[`--service-account-key-file=${accountKey}`, `--service-account-signing-key-file=${accountKey}`],
      ...[
        '--service-account-issuer=bench',
        '--service-cluster-ip-range=10.96.0.0/24',
        '--endpoint-reconciler-type=none',
      ],
      '--disable-admission-plugins=ServiceAccount,TaintNodesByCondition',
    );
    await this.until('the API server', () => this.request('/api/v1/namespaces/default'));
    const common = [`--kubeconfig=${kubeconfig}`, '--secure-port=0', '--leader-elect=false', ...withoutRateLimit];
    const plugins = `--flex-volume-plugin-dir=${this.#path('plugins')}`;
    this.#spawn('kube-controller-manager', ...common, '--controllers=deployment,replicaset', plugins);
    this.#spawn('kube-scheduler', ...common);
  }

  /** Creates a deployment in a new namespace, and waits until all its pods have a node. */
  async deploy(name, replicas) {
    await this.request('/api/v1/namespaces', { metadata: { name } });
    const labels = { app: name };
    const template = { metadata: { labels }, spec: { containers: [{ name, image: 'none' }] } };
    await this.request(`/apis/apps/v1/namespaces/${name}/deployments`, {
      metadata: { name },
      spec: { replicas, selector: { matchLabels: labels }, template },
    });
    const firstPod = async (query) => JSON.parse(await this.request(`/api/v1/namespaces/${name}/pods?limit=1${query}`));
    await this.until('the pods', async () => (await firstPod('')).metadata.remainingItemCount === replicas - 1);
    await this.until('the scheduler', async () => (await firstPod('&fieldSelector=spec.nodeName=')).items.length === 0);
  }

  async stop() {
    for (const { child } of this.#children) child.kill('SIGKILL');
    await Promise.all(this.#children.map(({ exited }) => exited));
  }
}

async function schedulePods(members, pods) {
  if (!existsSync(programs))
    throw new Error('no Kubernetes: run node scripts/test/containers.mjs --no-build --no-tests');
  const [port] = await freePorts(1);
  const plane = new ControlPlane(members, port);
  try {
    await plane.start();
    for (let node = 0; node <= pods / podsPerNode; node++)
      await plane.request('/api/v1/nodes', {
        metadata: { name: `node${node}` },
        status: { allocatable: { cpu: 64, memory: '256Gi', pods: podsPerNode + 10 } },
      });
    // Schedule two pods first, to be sure that the controllers and the scheduler have started.
    await plane.deploy('first', 2);
    const [startMs, cpuBefore] = [performance.now(), members.cpu()];
    await plane.deploy('measured', pods);
    return {
      seconds: (performance.now() - startMs) / 1000,
      serverCpuSeconds: members.cpu() - cpuBefore,
      ...members.memory(),
    };
  } finally {
    await plane.stop();
  }
}

/** @param count  scales an operation count down for quick runs */
export const controlPlane = (count) => ({
  'control-plane': { members: 3, tls: true, run: (members) => schedulePods(members, count(2000)) },
});
