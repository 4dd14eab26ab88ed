// Every RPC goes to a real etcd and to tsetcd with each kind of credentials, between random changes of users and roles.
// Longer: TSETCD_FULL=1 TSETCD_SEED=1 npx vitest run test/system/etcd/auth/credentials.test.ts
// @module-tag long
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { methods } from '../../../../src/api/gen/methods.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { TestCA } from '../../../support/certificates.ts';
import { freePorts, referenceProgram, scratch, startSingleMember } from '../../../support/member.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { methodOf, ServerUnderTest, StepGenerator } from './steps.ts';

const rounds = process.env['TSETCD_FULL'] === '1' ? 60 : 8;
const seed = Number(process.env['TSETCD_SEED'] ?? 11);
const kinds = ['simple tokens', 'certificates', 'JWT'] as const;
const users = ['root', 'u1', 'u2', 'u3'];
const password = 'secret-1';
const rpcs = methods
  .filter(({ path }) => /^\/(etcdserverpb|v3lockpb|v3electionpb)\./.test(path))
  .map(({ name }) => name);
const changes = rpcs.filter((name) => /^(User|Role)(?!Get|List)/.test(name));

const { dir } = scratch();
const ca = new TestCA(dir);
const serverPair = ca.issue('server', { san: 'IP:127.0.0.1' });
const userPairs = users.map((user) => ca.issue(user));
writeFileSync(join(dir, 'jwt.key'), 'a secret of some length, shared by members');

const usernameOf = (jwt: string | undefined): string | undefined =>
  jwt && JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString()).username;

/** Starts a member, and returns a connection for each user. */
async function start(program: 'etcd' | 'tsetcd', kind: (typeof kinds)[number]): Promise<ServerUnderTest[]> {
  const [clientPort, tlsPort] = await freePorts(2);
  const args = {
    'simple tokens': ['--auth-token-ttl=3000'],
    JWT: [`--auth-token=jwt,priv-key=${join(dir, 'jwt.key')},sign-method=HS256,ttl=1h`],
    certificates: [
      `--listen-client-urls=http://127.0.0.1:${clientPort},https://127.0.0.1:${tlsPort}`,
      `--cert-file=${serverPair.cert}`,
      `--key-file=${serverPair.key}`,
      `--trusted-ca-file=${ca.ca}`,
      '--client-cert-auth',
    ],
  }[kind];
  const member = await startSingleMember({ kind: program, clientPort, args: ['--bcrypt-cost=4', ...args] });
  onTestFinished(() => member.remove());
  const secure = kind === 'certificates';
  const address = `127.0.0.1:${secure ? tlsPort : clientPort}`;
  return userPairs.map(({ cert, key }) => {
    const tls = secure ? { ca: readFileSync(ca.ca), cert: readFileSync(cert), key: readFileSync(key) } : undefined;
    const channel = connectHttp2(
      { text: address, address, secure, unix: false },
      { tls, connectTimeoutMs: 10_000, keepaliveMs: 0, keepaliveTimeoutMs: 0, sendBytesMax: 1e9, receiveBytesMax: 1e9 },
    );
    onTestFinished(() => channel.close());
    return new ServerUnderTest(program, channel);
  });
}

it.skipIf(referenceProgram('etcd') === undefined).each(kinds)(
  'allows and refuses the same calls as etcd, with %s',
  async (kind) => {
    const servers = await Promise.all([start('etcd', kind), start('tsetcd', kind)]);
    const random = new SeededRandom(seed);
    const pick = (of: readonly string[]): string => of[random.u32() % of.length]!;
    const generator = new StepGenerator(random, Infinity);
    const answers: string[] = [];

    /** Calls both servers with the user's latest token, however old it is. */
    async function compare(user: string, rpc: string, request: object): Promise<void> {
      const [theirs, ours] = await Promise.all(
        servers.map((connections) => {
          const connection = connections[users.indexOf(user)]!;
          const token = kind === 'certificates' || rpc === 'Authenticate' ? undefined : connection.tokens.at(-1);
          return connection.execute({ method: methodOf(rpc), request, token });
        }),
      );
      expect(ours, `seed ${seed}, call ${answers.length}: ${rpc} as ${user}`).toBe(theirs);
      answers.push(theirs!);
      // etcd accepts a JWT for some calls after its password has changed, and tsetcd does not. So drop such tokens.
      if (kind === 'JWT' && (rpc === 'UserChangePassword' || rpc === 'UserDelete'))
        for (const { tokens } of servers.flat())
          if (usernameOf(tokens.at(-1)) === (request as { name: string }).name) tokens.length = 0;
    }
    async function login(name: string): Promise<void> {
      if (kind !== 'certificates') await compare(name, 'Authenticate', { name, password });
    }
    async function administer(rpc: string, request: object): Promise<void> {
      await login('root');
      await compare('root', rpc, request);
    }
    /** Generates a random request for this RPC that does not affect the root user or role. */
    function draw(rpc: string): object {
      for (;;) {
        const { method, request } = generator.next();
        if (method.name === rpc && !Object.values(request).includes('root')) return request;
      }
    }

    for (const { method, request } of generator.opening()) await compare('root', method.name, request);
    for (let round = 0; round < rounds; round++) {
      // Give one user permissions again, since the random changes would otherwise soon leave all users without any.
      const name = pick(users.slice(1));
      await administer('UserAdd', { name, password });
      await administer('UserChangePassword', { name, password });
      await administer('RoleAdd', { name: 'r1' });
      await administer('RoleGrantPermission', {
        name: 'r1',
        perm: { permType: 2, key: Buffer.from('a'), rangeEnd: Buffer.from('d') },
      });
      await administer('UserGrantRole', { user: name, role: 'r1' });
      for (const rpc of rpcs) {
        const [user, change] = [pick(users), pick(changes)];
        if (random.float() < 0.7) await login(user);
        if (random.float() < 0.3) await administer(change, draw(change));
        // Use a new lock or election name, and give Observe a leader, so that no call blocks.
        const queue = `${pick(['a', 'c', 'k'])}${answers.length}`;
        if (rpc === 'Observe') await administer('Put', { key: Buffer.from(`${queue}/1`) });
        const waits = ['Lock', 'Campaign', 'Observe'].includes(rpc);
        await compare(user, rpc, waits ? { ...draw(rpc), name: Buffer.from(queue) } : draw(rpc));
        if (rpc === 'AuthDisable') await administer('AuthEnable', {});
      }
    }
    expect(answers).toContain('7 etcdserver: permission denied');
    if (kind === 'JWT') expect(answers).toContain('2 etcdserver: revision of auth store is old');
  },
  600_000,
);
