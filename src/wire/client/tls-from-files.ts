/** A client's certificates in files that other programs may renew. */
import type { ChannelTls, TlsMaterial } from './channel-options.ts';
import { normalizePem } from '../../base/pem.ts';
import { readRenewableFile } from '../../host/platform/read-renewable.ts';

export interface TlsFileNames {
  readonly caFile?: string | undefined;
  /** Certificate and key; give both or neither. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

/**
 * Reads the certificate files now, and again for each new connection. Rereading takes less time than the handshake.
 * A drained pipe keeps its content.
 * @param check  may throw to refuse certificates; if renewed ones are refused, the previous ones
 * stay in use
 * @throws Node's error for unreadable files; errors of `check`
 */
export function loadTlsFromFiles(names: TlsFileNames, check?: (material: TlsMaterial) => void): ChannelTls {
  const read = (name: string | undefined): Buffer | undefined =>
    name === undefined || name === '' ? undefined : normalizePem(readRenewableFile(name));
  const renew = (): TlsMaterial => {
    const material = { ca: read(names.caFile), cert: read(names.certFile), key: read(names.keyFile) };
    check?.(material);
    return material;
  };
  return { ...renew(), renew };
}
