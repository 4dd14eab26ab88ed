/**
 * A disk that reads real files but keeps all changes in memory. With it, tools can open a store in
 * the normal way, including recovery, without changing the data directory.
 */
import { basename } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import {
  DiskError,
  type Disk,
  type DiskFile,
  type DiskLock,
  type DiskStat,
  type DiskThread,
  type FileOpenOptions,
} from '../../base/disk.ts';
import { MemoryFileNode, MemoryDiskThread, openMemoryFile } from '../../base/memory-disk.ts';
import { SparseBytes } from '../../base/sparse-bytes.ts';
import { parentDirPath } from '../../store/files.ts';

export class OverlayDisk implements Disk {
  readonly #base: Disk;
  readonly #clock: Pick<Clock, 'defer'>;
  /** The files by path; null for a file that was deleted in the overlay. */
  readonly #files = new Map<string, MemoryFileNode | null>();
  readonly #dirs = new Set<string>();

  constructor(base: Disk, clock: Pick<Clock, 'defer'>) {
    this.#base = base;
    this.#clock = clock;
  }

  mkdir(path: string): void {
    this.#dirs.add(path);
  }

  open(path: string, options: FileOpenOptions): DiskFile {
    return openMemoryFile(path, this.#node(path), options, (created) => this.#files.set(path, created));
  }

  list(path: string): string[] {
    const names = new Set(this.#base.stat(path) === undefined && this.#dirs.has(path) ? [] : this.#base.list(path));
    for (const [file, node] of this.#files) {
      if (parentDirPath(file) !== path) continue;
      const name = basename(file);
      if (node === null) names.delete(name);
      else names.add(name);
    }
    return [...names].sort();
  }

  stat(path: string): DiskStat | undefined {
    const node = this.#files.get(path);
    if (node === null) return undefined;
    if (node !== undefined) return { bytes: node.content.length, isDirectory: false, mode: node.mode };
    return this.#base.stat(path) ?? (this.#dirs.has(path) ? { bytes: 0, isDirectory: true, mode: 0o700 } : undefined);
  }

  rename(from: string, to: string): void {
    const node = this.#node(from);
    if (node === undefined) throw new DiskError({ code: 'ENOENT', op: 'rename', path: from });
    this.#files.set(to, node);
    this.#files.set(from, null);
  }

  unlink(path: string): void {
    if (this.stat(path) === undefined) throw new DiskError({ code: 'ENOENT', op: 'unlink', path });
    this.#files.set(path, null);
  }

  removeTree(path: string): void {
    const stat = this.stat(path);
    if (stat === undefined) return;
    if (stat.isDirectory) for (const name of this.list(path)) this.removeTree(`${path}/${name}`);
    else this.#files.set(path, null);
    this.#dirs.delete(path);
  }

  syncDir(): void {}

  /** No lock is needed, since nothing is written. */
  lock(): DiskLock {
    return { release: () => undefined };
  }

  freeBytes(path: string): number {
    return this.#base.freeBytes(path);
  }

  thread(): DiskThread {
    return new MemoryDiskThread(this, this.#clock);
  }

  /** Closes the real files. */
  close(): void {
    for (const node of this.#files.values()) node?.content.below?.close();
    this.#files.clear();
  }

  #node(path: string): MemoryFileNode | undefined {
    const known = this.#files.get(path);
    if (known !== undefined) return known ?? undefined;
    const stat = this.#base.stat(path);
    if (stat === undefined) return undefined;
    if (stat.isDirectory) throw new DiskError({ code: 'EISDIR', op: 'open', path });
    const node = new MemoryFileNode(stat.mode, new SparseBytes(this.#base.open(path, { write: false })));
    this.#files.set(path, node);
    return node;
  }
}
