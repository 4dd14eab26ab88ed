// Tests replacing a member with `cluster replace` and the commands that it prints, and the cases that it refuses.
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { freePorts, launcher, program, referenceProgram, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);
const temp = scratch();
const env = { HOME: temp.dir, XDG_CONFIG_HOME: join(temp.dir, 'config') };

describe.concurrent.each(kinds)('`cluster replace` on a cluster of %s', { timeout: 180_000 }, (kind) => {
  it('replaces the leader with a new member started by the printed command', async () => {
    const c = await ProcessCluster.start({ kinds: [kind, kind, kind] satisfies ServerKind[] });
    let server: ChildProcess | undefined;
    try {
      const old = await c.leader();
      const name = old.options.name ?? '';
      const endpoints = `--endpoints=${c.members.map((m) => m.endpoint).join(',')}`;
      const [peer, client] = await freePorts(2);
      const url = `http://127.0.0.1:${peer}`;
      const words = [program, 'cluster', 'replace', name, '--name=it is new', `--peer-urls=${url}`, endpoints];

      const plan = await run(launcher, [...words, '--dry-run'], { env });
      expect(plan).toMatchObject({ code: 0, stderr: '' });
      expect(plan.stdout).toMatch(
        new RegExp(
          `^would change a cluster of 3, in this order\n  add it is new at ${url} .*\n  remove ${name}\n  1 of 3 voters may fail now, 1 of 3 afterwards\n$`,
        ),
      );
      expect(await c.client(c.members.find((m) => m !== old) ?? old).members()).toHaveLength(3);

      const done = await run(launcher, words, {
        env,
        onLine(line, child) {
          if (!line.startsWith(kind === 'tsetcd' ? '  tsetcd server ' : '  etcd ')) return;
          child.stdin?.end();
          const own = line.trim().replace(/(-client-urls) http:\S+/g, `$1 http://127.0.0.1:${client}`);
          const typed = `exec ${own.replace(/^tsetcd /, '"$0" "$1" ').replace(/^etcd /, '"$2" ')} --data-dir "$3"`;
          const files = [launcher, program, referenceProgram('etcd') ?? '', join(temp.dir, `${kind}-new`)];
          server = spawn('bash', ['-c', typed, ...files], { stdio: 'ignore' });
        },
      });
      expect(done.code, done.stderr).toBe(0);
      expect(done.stdout).toMatch(new RegExp(`it is new has replaced ${name}\n$`));
      const there = await c.client(c.members.find((m) => m !== old) ?? old).members();
      expect(there.filter((m) => !m.isLearner).map((m) => m.name)).toHaveLength(3);
      expect(there.map((m) => m.name)).toContain('it is new');
      expect(there.map((m) => m.name)).not.toContain(name);

      // Repeating a finished replacement succeeds, but naming a member that never existed is an error.
      const again = await run(launcher, words, { env });
      expect(again).toMatchObject({ code: 0, stdout: `it is new has replaced ${name}\n` });
      const typo = await run(
        launcher,
        [...words.slice(0, 3), 'm7', '--name=x', `--peer-urls=${url.slice(0, -1)}`, endpoints, jsonErrors],
        {
          env,
        },
      );
      expect(parseFailure(typo)).toEqual(exitsWith(1, 'memberToReplaceUnknown', 'm7', 'it is new'));
    } finally {
      server?.kill('SIGKILL');
      await c.remove();
    }
  });

  it('keeps the old member while the new one has no connection with the others', async () => {
    const c = await ProcessCluster.start({ kinds: [kind, kind, kind], network: true });
    let server: ChildProcess | undefined;
    try {
      const old = await c.leader();
      const others = c.members.filter((m) => m !== old);
      const asked = c.client(others[0] ?? old);
      const [client, own = 0] = await freePorts(2);
      const url = `http://127.0.0.1:${await c.net?.add('new', own)}`;
      const endpoints = `--endpoints=${c.members.map((m) => m.endpoint).join(',')}`;
      const words = [
        program,
        'cluster',
        'replace',
        old.options.name ?? '',
        '--name=new',
        `--peer-urls=${url}`,
        '--for=60s',
        endpoints,
      ];
      const replacing = run(launcher, [...words, jsonErrors], { env });
      const added = await until('the new member to be added', async () =>
        (await asked.members()).find((m) => m.peerURLs[0] === url),
      );
      c.net?.registerId('new', added.ID);
      for (const m of others) c.net?.sever(m.options.name ?? '', 'new');
      const initial = (await asked.members()).map((m) => `${m.name || 'new'}=${m.peerURLs[0]}`).join(',');
      const clients = `http://127.0.0.1:${client}`;
      const flags = `--name=new --data-dir=${join(temp.dir, `${kind}-apart`)} --initial-cluster=${initial} --initial-cluster-state=existing
        --listen-client-urls=${clients} --advertise-client-urls=${clients} --listen-peer-urls=http://127.0.0.1:${own} --initial-advertise-peer-urls=${url}`;
      const files = kind === 'tsetcd' ? [launcher, program, 'server'] : [referenceProgram('etcd') ?? ''];
      server = spawn(files[0] ?? '', [...files.slice(1), ...flags.split(/\s+/)], { stdio: 'ignore' });

      const refused = parseFailure(await replacing);
      expect(refused).toEqual(exitsWith(1, 'replacementTimedOut'));
      // The error names the new member, and the two members that have no connection to it.
      expect(refused.message).toMatch(/\bnew\b.*\bm\d and m\d\b/);
      expect((await asked.members()).map((m) => m.name)).toContain(old.options.name);
      c.net?.heal();
      expect(await run(launcher, words, { env })).toMatchObject({ code: 0 });
      expect((await asked.members()).map((m) => m.name)).not.toContain(old.options.name);
    } finally {
      server?.kill('SIGKILL');
      await c.remove();
    }
  });
});

it("`cluster replace` suggests the dead member's client URL, even when run again", async () => {
  const c = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  try {
    const [asked, , gone] = [c.member(0), c.member(1), c.member(2)];
    await gone.stop('SIGKILL');
    const [peerPort] = await freePorts(1);
    const words = [
      'cluster',
      'replace',
      'm2',
      '--name=new',
      `--peer-urls=http://127.0.0.1:${peerPort}`,
      '--for=0s',
      `--endpoints=${asked.endpoint}`,
    ];
    for (let i = 0; i < 2; i++) {
      const { stdout } = await run(launcher, [program, ...words], { env });
      for (const server of ['tsetcd server', 'etcd'])
        expect(stdout).toMatch(new RegExp(`^  ${server} .*--listen-client-urls http://${gone.endpoint}( |$)`, 'm'));
    }
  } finally {
    await c.remove();
  }
}, 120_000);
