/** Bun's BoringSSL has fewer cipher suites than Node's OpenSSL, and silently skips the ones that it lacks. */
import { DEFAULT_CIPHERS, getCiphers } from 'node:tls';
import { isCompiled } from '../platform/runtime.ts';
import { TlsFilesError } from './tls-files-error.ts';

/**
 * @param ciphers  OpenSSL's names, separated by colons
 * @throws TlsFilesError if the compiled executable cannot offer one of them
 */
export function checkCipherSuites(ciphers: string): void {
  if (!isCompiled || ciphers === DEFAULT_CIPHERS) return;
  const missing = ciphers.split(':').find((name) => !getCiphers().includes(name.toLowerCase()));
  if (missing !== undefined)
    throw new TlsFilesError(
      `tls: the compiled executable lacks the cipher suite ${missing} (by OpenSSL's name): remove it, or use a Node build`,
    );
}
