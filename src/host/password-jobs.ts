/** The jobs of the bcrypt worker. A password stays in memory only during its job. */
import { compareSync, encodeBase64, hashSync, truncates } from 'bcryptjs';
import { bcryptVerify } from 'hash-wasm';
import { randomBytes } from 'node:crypto';
import { webAssemblyIfEnabled } from '../base/wasm/web-assembly.ts';
import type { PasswordJobResult, PasswordJob } from './password-worker.ts';

const saltBytes = 16;

export function runPasswordJob(job: PasswordJob): PasswordJobResult {
  const { id } = job;
  try {
    if (job.kind === 'compare')
      return { id, matches: compareSync(job.password, job.hash), hash: '', failure: undefined };
    if (truncates(job.password)) return { id, matches: false, hash: '', failure: 'too-long' };
    return { id, matches: false, hash: hashSync(job.password, generateSalt(job.cost)), failure: undefined };
  } catch {
    // The stored hash is malformed or the password is not text: report no match, without an error.
    return { id, matches: false, hash: '', failure: job.kind === 'hash' ? 'stopped' : undefined };
  }
}

/** A hash of version 2a, 2b or 2y. The unused bits at the end of its salt are zero. */
const standardHash = /^\$2[aby]\$\d\d\$.{21}[.Oeu]/;

/**
 * Checks a password in about 60 % of the time of `runPasswordJob`.
 * @returns undefined if the job is left to `runPasswordJob`
 */
export async function compareWithWebAssembly(job: PasswordJob): Promise<PasswordJobResult | undefined> {
  if (job.kind !== 'compare' || webAssemblyIfEnabled() === undefined) return undefined;
  const { id, password, hash } = job;
  try {
    // hash-wasm would ignore everything after a NUL, and encodes an unpaired surrogate differently.
    if (password.includes('\0') || /\p{Surrogate}/u.test(password) || !standardHash.test(hash)) return undefined;
    // Given a string, hash-wasm would leave a copy in the pool of small buffers.
    const bytes = new TextEncoder().encode(password);
    const matches = await bcryptVerify({ password: bytes, hash }).finally(() => bytes.fill(0));
    return { id, matches, hash: '', failure: undefined };
  } catch {
    // The password is empty or longer than 72 bytes, the hash is malformed, or WebAssembly has no memory.
    return undefined;
  }
}

/** Creates a salt in the format of Go's library: `$2a$`. */
function generateSalt(cost: number): string {
  return `$2a$${String(cost).padStart(2, '0')}$${encodeBase64(randomBytes(saltBytes), saltBytes)}`;
}
