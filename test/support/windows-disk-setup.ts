// Runs before a test file, and makes all in-memory disks enforce the file system restrictions of Windows.
import { MemoryDisk } from '../../src/base/memory-disk.ts';
import { SimDisk } from '../simulation/sim-disk.ts';
import { applyWindowsRules } from './windows-disk.ts';

const applied = Symbol.for('tsetcd.windows-disk');
if (!(applied in MemoryDisk)) {
  Object.assign(MemoryDisk, { [applied]: true });
  applyWindowsRules(MemoryDisk.prototype);
  applyWindowsRules(SimDisk.prototype);
}
