// Extra build steps for the Windows executable.
import { writeFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hasWine, runUnderWine, windowsPath, withoutVirtualAlloc2 } from '../lib/wine.mjs';

/**
 * Removes the Authenticode signature of a 64-bit PE file. It would be invalid for the modified file, and an invalid
 * signature is worse than none.
 */
export function withoutSignature(binary) {
  const optionalHeader = binary.readUInt32LE(0x3c) + 24;
  // The fifth data directory: the offset and length of the certificate table, which ends the file.
  const entry = optionalHeader + 112 + 4 * 8;
  const [offset, length] = [binary.readUInt32LE(entry), binary.readUInt32LE(entry + 4)];
  if (length === 0) return binary;
  if (offset + length !== binary.length) throw new Error('the signature of node.exe is not at its end');
  return Buffer.from(binary.subarray(0, offset)).fill(0, entry, entry + 8);
}

/** Starts a member from the executable, if Wine is installed. @throws when that fails */
export function checkUnderWine(file, scratchDir) {
  if (!hasWine()) return console.error('the program for Windows was not run: install wine and wine64 to check it');
  console.error('running the program for Windows under Wine');
  const copy = join(scratchDir, 'tsetcd.exe');
  writeFileSync(copy, withoutVirtualAlloc2(readFileSync(file)));
  const script = join(import.meta.dirname, '../../test/system/platforms/member-life.mjs');
  const steps = ['write, kill, restart', 'a second member is refused', 'back up, restore'];
  const { status, output } = runUnderWine([windowsPath(script), windowsPath(copy), ...steps]);
  if (status !== 0) throw new Error(`${file} fails under Wine:\n${output}`);
}
