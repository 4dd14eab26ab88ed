/**
 * A disk in memory, for a member that is embedded in a test. Every operation succeeds, and nothing
 * survives the process. Jobs of a thread finish in a later turn, as with a real disk.
 */
import type { Clock } from './clock.ts';
import {
  DiskError,
  type Disk,
  type DiskFile,
  type DiskLock,
  type DiskOp,
  type DiskStat,
  type DiskThread,
  type FileOpenOptions,
} from './disk.ts';
import { invariant } from './invariant.ts';
import { SparseBytes } from './sparse-bytes.ts';

/** The reported free space. */
const reportedFreeBytes = 2 ** 40;

export class MemoryFileNode {
  readonly content: SparseBytes;
  readonly mode: number;
  /** The holder of the lock: an open file or a `DiskLock`. */
  lockedBy: object | undefined;

  constructor(mode: number, content = new SparseBytes()) {
    this.mode = mode;
    this.content = content;
  }
}

class DirNode {
  readonly entries = new Map<string, MemoryFileNode | DirNode>();
  readonly mode: number;

  constructor(mode: number) {
    this.mode = mode;
  }
}

export class MemoryDisk implements Disk {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #root = new DirNode(0o755);

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  mkdir(path: string, mode: number): void {
    let dir = this.#root;
    for (const name of splitPath(path)) {
      let next = dir.entries.get(name);
      if (next === undefined) {
        next = new DirNode(mode);
        dir.entries.set(name, next);
      }
      if (!(next instanceof DirNode)) throw new DiskError({ code: 'ENOTDIR', op: 'mkdir', path });
      dir = next;
    }
  }

  open(path: string, options: FileOpenOptions): DiskFile {
    const { dir, name } = this.#parent(path, 'open');
    const node = dir.entries.get(name);
    if (node instanceof DirNode) throw new DiskError({ code: 'EISDIR', op: 'open', path });
    return openMemoryFile(path, node, options, (created) => dir.entries.set(name, created));
  }

  list(path: string): string[] {
    const node = this.#find(path);
    if (node === undefined) throw new DiskError({ code: 'ENOENT', op: 'list', path });
    if (!(node instanceof DirNode)) throw new DiskError({ code: 'ENOTDIR', op: 'list', path });
    return [...node.entries.keys()].sort();
  }

  stat(path: string): DiskStat | undefined {
    const node = this.#find(path);
    if (node === undefined) return undefined;
    const isDirectory = node instanceof DirNode;
    return { bytes: isDirectory ? 0 : node.content.length, isDirectory, mode: node.mode };
  }

  rename(from: string, to: string): void {
    const source = this.#parent(from, 'rename');
    const node = source.dir.entries.get(source.name);
    if (node === undefined) throw new DiskError({ code: 'ENOENT', op: 'rename', path: from });
    const target = this.#parent(to, 'rename');
    const replaced = target.dir.entries.get(target.name);
    if (replaced === node) return;
    if (replaced instanceof DirNode && !(node instanceof DirNode))
      throw new DiskError({ code: 'EISDIR', op: 'rename', path: to });
    if (replaced instanceof DirNode && replaced.entries.size !== 0)
      throw new DiskError({ code: 'ENOTEMPTY', op: 'rename', path: to });
    if (replaced instanceof MemoryFileNode && node instanceof DirNode)
      throw new DiskError({ code: 'ENOTDIR', op: 'rename', path: to });
    source.dir.entries.delete(source.name);
    target.dir.entries.set(target.name, node);
  }

  unlink(path: string): void {
    const { dir, name } = this.#parent(path, 'unlink');
    const node = dir.entries.get(name);
    if (node === undefined) throw new DiskError({ code: 'ENOENT', op: 'unlink', path });
    if (node instanceof DirNode) throw new DiskError({ code: 'EISDIR', op: 'unlink', path });
    dir.entries.delete(name);
  }

  removeTree(path: string): void {
    if (this.#find(path) === undefined) return;
    const { dir, name } = this.#parent(path, 'remove');
    dir.entries.delete(name);
  }

  syncDir(path: string): void {
    this.list(path);
  }

  lock(path: string): DiskLock | undefined {
    const file = this.open(path, { write: true, create: true });
    if (!file.lock()) return undefined;
    return { release: () => file.close() };
  }

  freeBytes(): number {
    return reportedFreeBytes;
  }

  thread(): DiskThread {
    return new MemoryDiskThread(this, this.#clock);
  }

  #find(path: string): MemoryFileNode | DirNode | undefined {
    let node: MemoryFileNode | DirNode | undefined = this.#root;
    for (const name of splitPath(path)) {
      if (!(node instanceof DirNode)) return undefined;
      node = node.entries.get(name);
    }
    return node;
  }

  #parent(path: string, op: string): { dir: DirNode; name: string } {
    const parts = splitPath(path);
    const name = parts.pop();
    const dir = this.#find(parts.join('/'));
    if (name === undefined || !(dir instanceof DirNode)) throw new DiskError({ code: 'ENOENT', op, path });
    return { dir, name };
  }
}

/** Opens a file in memory. If the file is created, `add` is called with its node. */
export function openMemoryFile(
  path: string,
  known: MemoryFileNode | undefined,
  options: FileOpenOptions,
  add: (created: MemoryFileNode) => void,
): DiskFile {
  if (known !== undefined && options.create === true && options.exclusive === true)
    throw new DiskError({ code: 'EEXIST', op: 'open', path });
  if (known === undefined && options.create !== true) throw new DiskError({ code: 'ENOENT', op: 'open', path });
  const node = known ?? new MemoryFileNode(options.mode ?? 0o600);
  if (known === undefined) add(node);
  if (options.truncate === true) node.content.truncate(0);
  return new MemoryFile(path, node, options.write);
}

class MemoryFile implements RetainableFile {
  readonly path: string;
  readonly #node: MemoryFileNode;
  readonly #writable: boolean;
  #closed = false;

  constructor(path: string, node: MemoryFileNode, writable: boolean) {
    this.path = path;
    this.#node = node;
    this.#writable = writable;
  }

  size(): number {
    return this.#use(false).length;
  }

  read(into: Uint8Array, position: number): number {
    return this.#use(false).read(into, position);
  }

  write(bytes: Uint8Array, position: number): void {
    this.#use(true).write(bytes, position);
  }

  truncate(bytes: number): void {
    this.#use(true).truncate(bytes);
  }

  allocate(bytes: number): void {
    const content = this.#use(true);
    if (bytes > content.length) content.truncate(bytes);
  }

  sync(): void {
    this.#use(false);
  }

  lock(): boolean {
    this.#use(false);
    if (this.#node.lockedBy !== undefined && this.#node.lockedBy !== this) return false;
    this.#node.lockedBy = this;
    return true;
  }

  close(): void {
    this.#closed = true;
    if (this.#node.lockedBy === this) this.#node.lockedBy = undefined;
  }

  held(): DiskFile {
    this.#use(false);
    return new MemoryFile(this.path, this.#node, this.#writable);
  }

  #use(write: boolean): SparseBytes {
    if (this.#closed || (write && !this.#writable))
      throw new DiskError({ code: 'EBADF', op: write ? 'write' : 'use', path: this.path });
    return this.#node.content;
  }
}

/** Runs jobs immediately, but reports their completion in a later turn, like a real disk thread. */
export class MemoryDiskThread implements DiskThread {
  readonly #disk: Disk;
  readonly #clock: Pick<Clock, 'defer'>;
  #closed = false;
  #results: {
    readonly error: DiskError | undefined;
    readonly done: (error: DiskError | undefined, syncMs: number) => void;
  }[] = [];

  constructor(disk: Disk, clock: Pick<Clock, 'defer'>) {
    this.#disk = disk;
    this.#clock = clock;
  }

  get pending(): number {
    return this.#results.length;
  }

  submit(ops: readonly DiskOp[], done: (error: DiskError | undefined, syncMs: number) => void): void {
    invariant(!this.#closed, 'a job goes to an open thread');
    const held = retainOpFiles(ops);
    let error: DiskError | undefined;
    try {
      for (const op of held) runDiskOp(this.#disk, op);
    } catch (caught) {
      if (!(caught instanceof DiskError)) throw caught;
      error = caught;
    }
    this.#results.push({ error, done });
    if (this.#results.length === 1) this.#clock.defer(() => this.#report());
  }

  close(): void {
    this.#closed = true;
  }

  #report(): void {
    const results = this.#results;
    this.#results = [];
    for (const { error, done } of results) done(error, 0);
  }
}

/** A file on a simulated disk, which has no file descriptors. */
export interface RetainableFile extends DiskFile {
  /**
   * Returns an extra reference to the file, which keeps it open until a disk thread's job is done.
   * @throws DiskError if the file is closed
   */
  held(): DiskFile;
}

/**
 * Returns a job's operations with file references that keep the files open until the job is done. Files of other types,
 * such as a test's mocks, are passed through unchanged.
 */
export function retainOpFiles(ops: readonly DiskOp[]): readonly DiskOp[] {
  return ops.map((op) =>
    'file' in op ? { ...op, file: (op.file as Partial<RetainableFile>).held?.() ?? op.file } : op,
  );
}

/** Runs one operation of a job with the disk's synchronous functions. */
export function runDiskOp(disk: Disk, op: DiskOp): void {
  switch (op.kind) {
    case 'write':
      op.file.write(op.bytes, op.position);
      return;
    case 'read':
      if (op.file.read(op.into, op.position) < op.into.length)
        throw new DiskError({ code: 'EIO', op: 'read', path: op.file.path });
      return;
    case 'sync':
      op.file.sync();
      return;
    case 'truncate':
      op.file.truncate(op.bytes);
      return;
    case 'allocate':
      op.file.allocate(op.bytes);
      return;
    case 'rename':
      disk.rename(op.from, op.to);
      return;
    case 'unlink':
      disk.unlink(op.path);
      return;
    case 'syncDir':
      disk.syncDir(op.path);
      return;
    case 'list':
      return op.onResult(disk.list(op.path));
    case 'freeBytes':
      return op.onResult(disk.freeBytes(op.path));
  }
}

function splitPath(path: string): string[] {
  return path.split('/').filter((p) => p !== '' && p !== '.');
}
