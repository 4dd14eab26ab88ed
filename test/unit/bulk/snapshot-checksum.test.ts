import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { SnapshotVerifier } from '../../../src/bulk/snapshot-checksum.ts';

const data = Buffer.alloc(1024, 'snapshot');
const snapshot = Buffer.concat([data, createHash('sha256').update(data).digest()]);

describe.each([1, 31, 32, 1024, 1040, 4096])('in chunks of %i bytes', (chunkBytes) => {
  function verify(bytes: Buffer): number {
    const verifier = new SnapshotVerifier();
    for (let at = 0; at < bytes.length; at += chunkBytes) verifier.add(bytes.subarray(at, at + chunkBytes));
    verifier.verify();
    return verifier.bytes;
  }

  it('accepts a whole snapshot, and counts its bytes', () => {
    expect(verify(snapshot)).toBe(1056);
  });

  it('rejects a snapshot that ends before its checksum', () => {
    expect(() => verify(data)).toThrow('sha256 checksum not found [bytes: 1024]');
  });

  it.each([0, 1023, 1055])('rejects a snapshot whose byte %i has changed', (at) => {
    expect(() => verify(Buffer.from(snapshot.with(at, snapshot[at] ^ 1)))).toThrow('expected sha256');
  });
});
