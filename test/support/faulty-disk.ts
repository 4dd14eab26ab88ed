/** An in-memory disk with injectable errors. A failed operation changes nothing. */
import { DiskError, type DiskFile, type DiskStat, type FileOpenOptions } from '../../src/base/disk.ts';
import { MemoryDisk } from '../../src/base/memory-disk.ts';

export type FaultyOp =
  | 'open'
  | 'list'
  | 'stat'
  | 'read'
  | 'write'
  | 'truncate'
  | 'sync'
  | 'rename'
  | 'unlink'
  | 'syncDir';

export class FaultyDisk extends MemoryDisk {
  /**
   * Returns the errno code with which an operation fails, such as `ENOSPC`, or undefined to let it
   * succeed. Reads and writes affect the bytes [from, to).
   */
  fault: (op: FaultyOp, path: string, from: number, to: number) => string | undefined = () => undefined;

  override open(path: string, options: FileOpenOptions): DiskFile {
    this.#check('open', path);
    const file = super.open(path, options);
    const check = (op: FaultyOp, from = 0, bytes = 0): void => this.#check(op, path, from, from + bytes);
    return {
      path,
      size: () => file.size(),
      read(into, position) {
        check('read', position, into.length);
        return file.read(into, position);
      },
      write(bytes, position) {
        check('write', position, bytes.length);
        file.write(bytes, position);
      },
      truncate(bytes) {
        check('truncate');
        file.truncate(bytes);
      },
      allocate(bytes) {
        check('write');
        file.allocate(bytes);
      },
      sync() {
        check('sync');
        file.sync();
      },
      lock: () => file.lock(),
      close: () => file.close(),
    };
  }

  override list(path: string): string[] {
    this.#check('list', path);
    return super.list(path);
  }
  override stat(path: string): DiskStat | undefined {
    this.#check('stat', path);
    return super.stat(path);
  }
  override rename(from: string, to: string): void {
    this.#check('rename', from);
    super.rename(from, to);
  }
  override unlink(path: string): void {
    this.#check('unlink', path);
    super.unlink(path);
  }
  override syncDir(path: string): void {
    this.#check('syncDir', path);
    super.syncDir(path);
  }

  #check(op: FaultyOp, path: string, from = 0, to = 0): void {
    const code = this.fault(op, path, from, to);
    if (code !== undefined) throw new DiskError({ code, op, path });
  }
}
