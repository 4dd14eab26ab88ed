/** The jobs of the bcrypt worker. A password stays in memory only during its job. */
import { compareSync, encodeBase64, hashSync, truncates } from 'bcryptjs';
import { randomBytes } from 'node:crypto';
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

/** Creates a salt in the format of Go's library: `$2a$`. */
function generateSalt(cost: number): string {
  return `$2a$${String(cost).padStart(2, '0')}$${encodeBase64(randomBytes(saltBytes), saltBytes)}`;
}
