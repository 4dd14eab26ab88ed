/**
 * Opens the certificates for clients and for peers, and creates them if requested. Loaded only when
 * TLS is used.
 */
import { TlsFiles } from '../../host/tls/tls-files.ts';
import { TlsFilesError } from '../../host/tls/tls-files-error.ts';
import type { Log } from '../../base/log.ts';
import type { ServerConfig } from '../config/config.ts';
import type { TlsConfig } from '../config/tls.ts';
import { formatListenAddress } from '../http/addresses.ts';

/** @throws TlsFilesError when the files cannot be used */
export async function loadClientTlsFiles(config: ServerConfig, log: Log): Promise<TlsFiles> {
  const urls = [...config.listenClientUrls, ...config.listenClientHttpUrls];
  return loadOrCreateTlsFiles(config, config.clientTls, 'client', urls, log);
}

/** @throws TlsFilesError when the files cannot be used */
export async function loadPeerTlsFiles(config: ServerConfig, log: Log): Promise<TlsFiles> {
  try {
    return await loadOrCreateTlsFiles(config, config.peerTls, 'peer', config.listenPeerUrls, log);
  } catch (error) {
    // etcd logs this error in the peer TLS files as `discovery failed`, so use the same summary.
    if (error instanceof TlsFilesError && error.summary === 'listener failed')
      throw new TlsFilesError(error.message, 'discovery failed');
    throw error;
  }
}

async function loadOrCreateTlsFiles(
  config: ServerConfig,
  tls: TlsConfig,
  side: 'client' | 'peer',
  urls: readonly string[],
  log: Log,
): Promise<TlsFiles> {
  let paths = tls;
  const isSelfSigned = tls.auto && tls.certFile === '' && tls.keyFile === '';
  if (isSelfSigned) {
    try {
      const { ensureSelfSignedCert } = await import('../../host/tls/self-signed.ts');
      const hosts = urls.map(formatListenAddress);
      const files = await ensureSelfSignedCert(
        `${config.dataDir}/fixtures/${side}`,
        hosts,
        config.selfSignedCertValidityYears,
        log,
        Date.now(),
      );
      paths = { ...tls, ...files, clientCertFile: files.certFile, clientKeyFile: files.keyFile };
    } catch (error) {
      throw new TlsFilesError((error as Error).message, `failed to get ${side} self-signed certs`);
    }
  }
  log.info(`starting with ${side} TLS`, { 'tls-info': describeTls(paths), 'cipher-suites': config.cipherSuites });
  return new TlsFiles({
    ...paths,
    ciphers: config.cipherList,
    minVersion: config.tlsMinVersion,
    maxVersion: config.tlsMaxVersion,
    selfSigned: isSelfSigned,
    log,
  });
}

function describeTls(tls: TlsConfig): string {
  return `cert = ${tls.certFile}, key = ${tls.keyFile}, client-cert=${tls.clientCertFile}, client-key=${tls.clientKeyFile}, trusted-ca = ${tls.trustedCaFile}, client-cert-auth = ${tls.clientCertAuth}, crl-file = ${tls.crlFile}`;
}
