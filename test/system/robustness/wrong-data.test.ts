// Tests members that start with the wrong data: an empty directory after a power failure, or a copy of another
// member's.
import { cpSync, rmSync } from 'node:fs';
import { expect, it } from 'vitest';
import { ProcessCluster } from '../../support/cluster.ts';
import { freePorts, MemberProcess, program, run } from '../../support/member.ts';
import { sleep } from '../../support/wait.mjs';

it(
  'a member that lost its disk does not help elect a leader that lacks acknowledged writes',
  { timeout: 180_000 },
  async () => {
    const c = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
    try {
      const [complete, behind, emptied] = [c.member(0), c.member(1), c.member(2)];
      await c.converged();
      await behind.stop();
      await c.client(complete).put('written', 'while one was away');
      for (const m of [complete, emptied]) await m.stop('SIGKILL');
      rmSync(emptied.options.dataDir, { recursive: true });

      // Start the emptied member first, when no peer is up to report that it used to have data.
      emptied.spawn();
      await sleep(1500);
      behind.spawn();
      expect(await emptied.exit).toEqual({ code: 20, signal: null });
      expect(emptied.log).toContain('"reason":"servedMemberLostLog"');
      emptied.spawn();
      expect(await emptied.exit).toEqual({ code: 20, signal: null });
      emptied.child = undefined;

      complete.spawn();
      for (const m of [complete, behind]) await m.ready();
      expect((await c.client(behind).get('written')).kvs).toHaveLength(1);
    } finally {
      await c.remove();
    }
  },
);

it(
  'the first member of a grown cluster refuses to serve alone from empty or outdated data',
  { timeout: 180_000 },
  async () => {
    const c = await ProcessCluster.start({ kinds: ['tsetcd'] });
    const founder = c.member(0);
    const { dataDir } = founder.options;
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const args = ['--join', founder.endpoint];
    const late = new MemberProcess({
      name: 'late',
      dataDir: `${dataDir}-late`,
      clientPort,
      peerPort,
      initialCluster: '',
      args,
    });
    try {
      await c.client(founder).put('written', 'while alone');
      await founder.stop();
      cpSync(dataDir, `${dataDir}-old`, { recursive: true });
      await founder.start();
      await late.start();
      await founder.stop('SIGKILL');
      for (const from of [undefined, `${dataDir}-old`]) {
        rmSync(dataDir, { recursive: true });
        if (from !== undefined) cpSync(from, dataDir, { recursive: true });
        for (const _start of ['first', 'second']) {
          founder.spawn();
          expect(await founder.exit).toEqual({ code: 20, signal: null });
        }
      }
      expect(founder.log).toContain('"reason":"servedMemberLostLog"');
      founder.child = undefined;
    } finally {
      await late.stop('SIGKILL');
      await c.remove();
    }
  },
);

it(
  'a restored member rejects a returning member of the old cluster and keeps its data',
  { timeout: 180_000 },
  async () => {
    const c = await ProcessCluster.start({ kinds: ['tsetcd'] });
    const founder = c.member(0);
    const { dataDir, name = 'default', peerPort: founderPort } = founder.options;
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const args = ['--join', founder.endpoint];
    const late = new MemberProcess({
      name: 'late',
      dataDir: `${dataDir}-late`,
      clientPort,
      peerPort,
      initialCluster: '',
      args,
    });
    try {
      await late.start();
      for (const m of [late, founder]) await m.stop('SIGKILL');
      cpSync(dataDir, `${dataDir}-old`, { recursive: true });
      rmSync(dataDir, { recursive: true });
      const url = `http://127.0.0.1:${founderPort}`;
      const flags = [
        '--name',
        name,
        '--data-dir',
        dataDir,
        '--initial-cluster',
        `${name}=${url}`,
        '--initial-advertise-peer-urls',
        url,
      ];
      const restored = await run(program, [
        'util',
        'snapshot',
        'restore',
        `${dataDir}-old/member/snap/db`,
        '--skip-hash-check',
        ...flags,
      ]);
      expect(restored.code).toBe(0);
      await founder.start();
      await c.client(founder).put('written', 'since the restore');

      late.spawn();
      await expect.poll(() => founder.log, { timeout: 60_000 }).toContain('"event":"formerMemberRefused"');
      await founder.stop('SIGKILL');
      await founder.start();
      expect((await c.client(founder).get('written')).kvs).toHaveLength(1);
    } finally {
      await late.stop('SIGKILL');
      await c.remove();
    }
  },
);

it("a member refuses to start on a copy of a running member's data directory", { timeout: 180_000 }, async () => {
  const c = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  try {
    const original = c.member(0);
    const dataDir = `${original.options.dataDir}-copy`;
    cpSync(original.options.dataDir, dataDir, { recursive: true });
    for (const args of [[], [`--join=${c.member(1).endpoint}`]]) {
      const [clientPort = 0, peerPort = 0] = await freePorts(2);
      const copy = new MemberProcess({
        name: 'copy',
        dataDir,
        clientPort,
        peerPort,
        args,
        ...(args.length > 0 ? { initialCluster: '' } : {}),
      });
      copy.spawn();
      expect(await copy.exit).toEqual({ code: 1, signal: null });
      expect(copy.log).toMatch(/member [0-9a-f]+ .*http:.*"reason":"dataDirCopied"/);
    }
  } finally {
    await c.remove();
  }
});
