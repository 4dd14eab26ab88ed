// Tests that `cluster rescue` recovers a cluster without quorum from the whole of its newest log, and changes nothing
// else.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  compareByNewestLog,
  countDivergentEntries,
  type SurvivingMember,
} from '../../../src/server/offline/survivor.ts';
import { rpc } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { freePorts, MemberProcess, launcher, program, referenceProgram, run } from '../../support/member.ts';
import { unreachableEndpoint } from '../../support/unreachable-endpoint.ts';
import { exitsWith, parseFailure, jsonErrors, mentioning } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);

/** Hashes the names and contents of all files in a directory. */
function digest(dir: string): string {
  const hash = createHash('sha256');
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true }).sort((a, b) =>
    a.name < b.name ? -1 : 1,
  ))
    if (entry.isFile()) hash.update(entry.name).update(readFileSync(join(entry.parentPath, entry.name)));
  return hash.digest('hex');
}

const rescue = (...words: readonly string[]) => run(launcher, [program, 'cluster', 'rescue', ...words]);

describe.each(kinds)('`cluster rescue` on a cluster of %s', { timeout: 180_000 }, (kind) => {
  it('refuses while a member runs, then recovers every entry of the newest log', async () => {
    const c = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    try {
      const leader = await c.leader();
      const [one, two] = c.members.filter((m) => m !== leader);
      if (one === undefined || two === undefined) throw new Error('three members');
      await c.client(leader).put('acknowledged', 'yes');
      await one.stop();
      const served = await rescue(one.options.dataDir, '--yes', jsonErrors);
      expect([served.code, served.stdout]).toEqual([1, '']);
      expect(parseFailure(served)).toMatchObject({
        reason: 'clusterHasLeader',
        message: expect.stringMatching(/m\d at http/),
      });

      // With no follower left, this put reaches the leader's WAL but is never committed.
      await two.stop('SIGKILL');
      await expect(c.client(leader).put('on its way', 'yes', { timeoutMs: 3000 })).rejects.toThrow();
      const running = await rescue(one.options.dataDir, two.options.dataDir, '--yes', jsonErrors);
      expect(parseFailure(running)).toMatchObject({
        reason: expect.toBeOneOf(['clusterHasLeader', 'memberStillRunning']),
        message: mentioning(`${leader.options.name} at http`),
      });
      await leader.stop('SIGKILL');

      const dirs = c.members.map((m) => m.options.dataDir);
      const before = dirs.map(digest);
      const look = await rescue(...dirs, '--dry-run');
      expect(look).toMatchObject({ code: 0, stderr: '' });
      expect(look.stdout).toMatch(
        new RegExp(`  ${leader.options.name}: log up to index \\d+ of term \\d+, the newest`),
      );
      expect(look.stdout).toContain('m0, m1, m2 are a majority');
      expect(look.stdout).toMatch(/including the tail \(\d+ entr(y|ies)\) that was not yet known to be committed/);
      expect(parseFailure(await rescue(...dirs, jsonErrors))).toEqual(exitsWith(1, 'confirmationRequired', '--yes'));
      expect(dirs.map(digest)).toEqual(before);

      expect(await rescue(...dirs, '--yes')).toMatchObject({ code: 0, stderr: '' });
      const own = c.members.indexOf(leader);
      expect(dirs.map(digest).filter((d, i) => d === before[i])).toHaveLength(2);
      expect(digest(`${leader.options.dataDir}.before-rescue`)).toBe(before[own]);
      await leader.start();
      expect((await c.client(leader).members()).map((m) => m.name)).toEqual([leader.options.name]);
      expect(await c.client(leader).getText('acknowledged')).toBe('yes');
      expect(await c.client(leader).getText('on its way')).toBe('yes');
      await leader.stop();
      await leader.start();
      await c.client(leader).put('after', 'yes');
    } finally {
      await c.remove();
    }
  });
});

describe('`cluster rescue` while the other members still serve', { timeout: 120_000 }, () => {
  it('refuses even if they require a login or advertise unreachable client URLs', async () => {
    for (const args of [[], ['--advertise-client-urls', `http://${unreachableEndpoint}`]]) {
      const c = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'], args });
      try {
        const client = c.client(c.member(0));
        if (args.length === 0) {
          await client.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
          await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
          await client.call(rpc.Auth.authEnable, {});
        }
        const { dataDir } = c.member(2).options;
        await c.member(2).stop();
        const before = digest(dataDir);
        const { code, stdout } = await rescue(dataDir, '--yes');
        expect([code, stdout.includes('is ready'), digest(dataDir)]).toEqual([1, false, before]);
      } finally {
        await c.remove();
      }
    }
  });
});

it.each(kinds)(
  '`cluster rescue` refuses when a running cluster of %s moved while the member was down',
  { timeout: 120_000 },
  async (kind) => {
    const c = await ProcessCluster.start({ kinds: [kind, kind, kind] });
    const moved: MemberProcess[] = [];
    try {
      const away = c.member(2);
      await away.stop();
      const staying = [c.member(0), c.member(1)];
      const ports = await freePorts(4);
      for (const [i, m] of staying.entries())
        await c
          .client(m)
          .call(rpc.Cluster.memberUpdate, { ID: await c.id(m), peerURLs: [`http://127.0.0.1:${ports[2 * i]}`] });
      for (const [i, m] of staying.entries()) {
        await m.stop();
        const [peerPort = 0, clientPort = 0] = ports.slice(2 * i);
        moved.push(new MemberProcess({ ...m.options, peerPort, advertisedPeerPort: peerPort, clientPort }));
      }
      for (const m of moved) m.spawn();
      for (const m of moved) await m.ready();
      const before = digest(away.options.dataDir);
      const { code, stderr } = await rescue(away.options.dataDir, '--yes');
      expect([code, digest(away.options.dataDir)]).toEqual([1, before]);
      expect(stderr).toContain(`another member: the peer URL http://127.0.0.1:${away.options.peerPort} still`);
    } finally {
      for (const m of moved) await m.stop('SIGKILL');
      await c.remove();
    }
  },
);

describe('`cluster rescue` log selection', () => {
  const log = (...terms: readonly number[]): SurvivingMember => ({
    ...{
      dataDir: '',
      memberId: 1n,
      clusterId: 1n,
      members: [],
      removed: new Set(),
      rescuedFrom: undefined,
      lost: undefined,
      commit: 0,
    },
    lastTerm: terms.at(-1) ?? 0,
    lastIndex: terms.length,
    termAt: (index) => terms[index - 1],
  });
  it('ranks logs by last term, then by length, and counts divergent entries', () => {
    const [old, short, long] = [log(1, 1, 2, 2, 2, 2), log(1, 1, 3), log(1, 1, 3, 3)];
    expect([old, short, long].sort(compareByNewestLog)).toEqual([long, short, old]);
    expect(countDivergentEntries(long, old)).toBe(4);
    expect(countDivergentEntries(long, short)).toBe(0);
    expect(countDivergentEntries(long, long)).toBe(0);
  });
});
