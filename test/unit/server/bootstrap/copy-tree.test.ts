import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { copyFileDurably, copyTreeDurably } from '../../../../src/server/bootstrap/copy-tree.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';

const megabyte = 1024 * 1024;

/** Creates a disk that records writes, syncs and open files. */
function watched(): { disk: FaultyDisk; writes: string[]; open: Set<object>; synced: string[] } {
  const disk = new FaultyDisk({ defer: (fn) => fn() });
  const [writes, synced, open] = [[] as string[], [] as string[], new Set<object>()];
  disk.fault = (op, path) => {
    if (op === 'write') writes.push(path);
    if (op === 'sync' || op === 'syncDir') synced.push(path);
    return undefined;
  };
  const openFile = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = openFile(path, options);
    const mine = { ...file, close: () => (open.delete(mine), file.close()) };
    open.add(mine);
    return mine;
  };
  return { disk, writes, open, synced };
}

function put(disk: FaultyDisk, path: string, content: Uint8Array, mode = 0o600): void {
  const file = disk.open(path, { write: true, create: true, mode });
  file.write(content, 0);
  file.close();
}
function contentOf(disk: FaultyDisk, path: string): Buffer {
  const file = disk.open(path, { write: false });
  const content = Buffer.alloc(file.size());
  file.read(content, 0);
  file.close();
  return content;
}

it.each([0, 1, megabyte - 1, megabyte, megabyte + 1, 2 * megabyte + 9])(
  'copyFileDurably copies and syncs a file of %d bytes',
  (bytes) => {
    const { disk, synced, open } = watched();
    const content = Buffer.from(new SeededRandom(7).bytes(bytes));
    put(disk, '/a', content);
    put(disk, '/b', Buffer.alloc(3 * megabyte, 1));
    copyFileDurably(disk, '/a', '/b');
    expect(synced).toEqual(['/b']);
    expect(contentOf(disk, '/b').equals(content)).toBe(true);
    expect(open.size).toBe(0);
  },
);

it('copyFileDurably skips all-zero blocks, so that the copy is sparse', () => {
  const { disk, writes } = watched();
  const content = Buffer.alloc(5 * megabyte);
  content[2 * megabyte + 5] = 1;
  put(disk, '/a', content);
  writes.length = 0;
  copyFileDurably(disk, '/a', '/b');
  expect(writes).toHaveLength(1);
  expect(contentOf(disk, '/b').equals(content)).toBe(true);
});

it('copyTreeDurably preserves permissions and syncs every file and directory', () => {
  const { disk, synced } = watched();
  disk.mkdir('/from', 0o750);
  disk.mkdir('/from/below', 0o700);
  put(disk, '/from/file', Buffer.from('1'), 0o640);
  put(disk, '/from/below/file', Buffer.from('2'));
  copyTreeDurably(disk, '/from', '/to');
  expect(
    ['', '/below', '/file', '/below/file'].map((p) => ((disk.stat(`/to${p}`)?.mode ?? 0) & 0o777).toString(8)),
  ).toEqual(['750', '700', '640', '600']);
  expect([contentOf(disk, '/to/file').toString(), contentOf(disk, '/to/below/file').toString()]).toEqual(['1', '2']);
  expect(synced).toEqual(['/to/below/file', '/to/below', '/to/file', '/to']);
  copyTreeDurably(disk, '/missing', '/none');
  expect(disk.stat('/none')).toBeUndefined();
});

it('copyFileDurably closes its files when the copy fails', () => {
  const { disk, open } = watched();
  put(disk, '/a', Buffer.from('1'));
  disk.fault = (op, path) => (op === 'sync' && path === '/b' ? 'EIO' : undefined);
  expect(() => copyFileDurably(disk, '/a', '/b')).toThrow('EIO');
  expect(open.size).toBe(0);
});
