// Every runbook's script on real processes: it types the lines of its page, and fails when one of them was left out. `TSETCD_RUNBOOKS=etcd` runs them with a real etcd, etcdctl and etcdutl instead.
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  startSingleMember,
  program,
  referenceProgram,
  referenceBin,
  run,
  scratch,
  repoRoot,
} from '../../support/member.ts';
import { readCodeBlocks } from '../docs/page.ts';

const folder = join(repoRoot, 'docs/runbooks');
const files = readdirSync(folder);
const pages = files.filter((f) => f.endsWith('.md') && f !== 'README.md').map((f) => f.slice(0, -3));
const temp = scratch();

/** A folder in which every name of the program is tsetcd. */
const links = join(temp.dir, 'links');
mkdirSync(links);
for (const name of ['tsetcd', 'etcd', 'etcdctl', 'etcdutl']) symlinkSync(program, join(links, name));

const real = process.env['TSETCD_RUNBOOKS'] === 'etcd';
const path = [...(real ? [referenceBin] : []), links, process.env['PATH']].join(delimiter);

it('every runbook has a script, a page and an index entry', () => {
  expect(files.filter((f) => f.endsWith('.sh') && f !== 'lib.sh').map((f) => f.slice(0, -3))).toEqual(pages);
  const index = readFileSync(join(folder, 'README.md'), 'utf8');
  for (const page of pages) {
    expect(index).toContain(`(${page}.md)`);
    expect(readFileSync(join(folder, `${page}.md`), 'utf8')).toContain(`docs/runbooks/${page}.sh`);
  }
});

it("the index's commands create working links", async () => {
  const script = readCodeBlocks('docs/runbooks/README.md')[0]!
    .lines.join('\n')
    .replace(/docs\S+$/, 'etcdutl version');
  const result = await run('bash', ['-ec', script], {
    cwd: repoRoot,
    env: { PATH: process.env['PATH'], HOME: temp.dir },
  });
  expect(result).toMatchObject({ code: 0, stdout: expect.stringContaining('etcdutl version: ') });
});

describe('runbook', () => {
  // One moves from the one to the other, one uses a flag that a real etcdutl does not have.
  const here = pages.filter((page) =>
    page === 'move-from-etcd' ? referenceProgram('etcd') !== undefined && !real : page !== 'damaged-data' || !real,
  );
  it.each(here)(
    '%s runs successfully against real processes',
    async (page) => {
      const r = await run('bash', [join(folder, `${page}.sh`)], {
        env: { PATH: path, OLD: referenceBin, TMPDIR: temp.dir, ETCDCTL_API: '3' },
        timeoutMs: 280_000,
      });
      expect(r.code, `${r.stdout}\n${r.stderr}`.slice(-8_000)).toBe(0);
    },
    300_000,
  );
});

describe('fifty mixed commands under set -e', () => {
  const kinds = [
    ['tsetcd', join(links, 'etcdctl')],
    ...(referenceProgram('etcd') === undefined ? [] : [['etcd', referenceProgram('etcdctl') ?? ''] as const]),
  ] as const;
  it.each(kinds)(
    "print etcdctl's output against %s",
    async (kind, etcdctl) => {
      const member = await startSingleMember({ kind: kind === 'etcd' ? 'etcd' : 'tsetcd' });
      try {
        const r = await run('bash', [join(repoRoot, 'test/system/cli/mixed.sh'), etcdctl, member.endpoint], {
          timeoutMs: 280_000,
        });
        expect(r.code, `${r.stdout}\n${r.stderr}`).toBe(0);
        expect(r.stdout).toBe('all said what etcdctl says\n');
      } finally {
        await member.remove();
      }
    },
    300_000,
  );
});
