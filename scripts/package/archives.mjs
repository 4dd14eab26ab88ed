// Writes reproducible tar and ar archives: their bytes depend only on their content and a given timestamp.
import { gzipSync } from 'node:zlib';

/**
 * @typedef {{ path: string, content?: Buffer | string, mode?: number, link?: string }} Entry
 *   a file, a link (`link`), or a directory (neither content nor link)
 */

const blockBytes = 512;

function header({ path, content, mode, link }, seconds) {
  const folder = content === undefined && link === undefined;
  const name = folder ? `${path}/` : path;
  // A path that exceeds the 100-byte name field is split, and its start goes into the prefix field.
  const cut = Buffer.byteLength(name) <= 100 ? -1 : name.indexOf('/', name.length - 101);
  const block = Buffer.alloc(blockBytes);
  const octal = (value, at, digits) => block.write(`${value.toString(8).padStart(digits, '0')}\0`, at, 'latin1');
  block.write(name.slice(cut + 1), 0, 100);
  octal(mode ?? (folder ? 0o755 : link === undefined ? 0o644 : 0o777), 100, 7);
  octal(0, 108, 7);
  octal(0, 116, 7);
  octal(Buffer.byteLength(content ?? ''), 124, 11);
  octal(seconds, 136, 11);
  block.fill(' ', 148, 156);
  block.write(folder ? '5' : link === undefined ? '0' : '2', 156);
  block.write(link ?? '', 157, 100);
  block.write('ustar\0' + '00', 257, 'latin1');
  block.write('root', 265);
  block.write('root', 297);
  if (cut >= 0) block.write(name.slice(0, cut), 345, 155);
  octal(
    block.reduce((sum, byte) => sum + byte, 0),
    148,
    6,
  );
  return block;
}

const padded = (bytes, size) => Buffer.concat([bytes, Buffer.alloc(-bytes.length & (size - 1))]);

/** @param {readonly Entry[]} entries their parent directories are added automatically */
export function tarGz(entries, seconds) {
  const folders = new Set();
  const parts = [];
  const add = (entry) => parts.push(header(entry, seconds), padded(Buffer.from(entry.content ?? ''), blockBytes));
  for (const entry of [...entries].sort((a, b) => (a.path < b.path ? -1 : 1))) {
    for (let at = entry.path.indexOf('/'); at >= 0; at = entry.path.indexOf('/', at + 1)) {
      const path = entry.path.slice(0, at);
      if (path !== '.' && !folders.has(path)) add({ path });
      folders.add(path);
    }
    if (entry.content === undefined && entry.link === undefined) folders.add(entry.path);
    add(entry);
  }
  return gzipSync(Buffer.concat([...parts, Buffer.alloc(2 * blockBytes)]));
}

/** @param {readonly { name: string, content: Buffer }[]} members */
export function ar(members, seconds) {
  const parts = members.flatMap(({ name, content }) => [
    Buffer.from(
      `${name.padEnd(16)}${String(seconds).padEnd(12)}0     0     100644  ${String(content.length).padEnd(10)}\`\n`,
    ),
    padded(content, 2),
  ]);
  return Buffer.concat([Buffer.from('!<arch>\n'), ...parts]);
}
