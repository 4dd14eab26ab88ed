// Tests that files created by root in a data directory stay accessible to the user that runs the member.
import { chownSync, linkSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { FileOwner } from '../../../../src/host/disk/file-owner.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';

const user = 65534;
let top: string;
beforeEach(() => {
  top = mkdtempSync(join(tmpdir(), 'file-owner-'));
  mkdirSync(join(top, 'data'));
});
afterEach(() => rmSync(top, { recursive: true }));
const at = (name: string): string => join(top, name);
const ownerOf = (name: string): number => statSync(at(name)).uid;

describe.runIf(process.getuid?.() === 0)('FileOwner when running as root', () => {
  beforeEach(() => chownSync(at('data'), user, user));

  it("gives new files to the data directory's owner, even outside that directory", () => {
    const disk = new RealDisk({ owner: new FileOwner(at('data')) });
    disk.mkdir(at('copy/member/wal'), 0o700);
    disk.open(at('copy/member/wal/0.wal'), { write: true, create: true }).close();
    disk.lock(at('data/lock'))?.release();
    for (const name of ['copy', 'copy/member', 'copy/member/wal', 'copy/member/wal/0.wal', 'data/lock'])
      expect(ownerOf(name)).toBe(user);
    expect(ownerOf('.')).toBe(0);
  });

  it("gives new files to the parent directory's owner if no data directory exists", () => {
    const disk = new RealDisk({ owner: new FileOwner(at('none')) });
    disk.mkdir(at('data/a/b'), 0o700);
    disk.open(at('data/a/b/f'), { write: true, create: true, exclusive: true }).close();
    disk.mkdir(at('mine'), 0o700);
    expect(['data/a', 'data/a/b', 'data/a/b/f', 'mine'].map(ownerOf)).toEqual([user, user, user, 0]);
  });

  it('never changes the owner of an existing file reached through a link', () => {
    writeFileSync(at('secret'), '');
    linkSync(at('secret'), at('data/hard'));
    symlinkSync(at('secret'), at('data/soft'));
    const disk = new RealDisk({ owner: new FileOwner(at('data')) });
    for (const name of ['data/hard', 'data/soft']) disk.open(at(name), { write: true, create: true }).close();
    expect(ownerOf('secret')).toBe(0);
  });
});

it("RealDisk without a FileOwner creates files owned by the process's user", () => {
  new RealDisk().open(at('data/f'), { write: true, create: true }).close();
  expect(ownerOf('data/f')).toBe(process.getuid?.());
});
