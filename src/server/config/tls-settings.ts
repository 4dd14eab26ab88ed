/** Builds the TLS settings from the flags, and checks them against the schemes of the listen URLs. */
import { ConfigError } from './config-error.ts';
import type { DeferredLogMessage } from './options.ts';
import {
  checkHttp2CipherSuites,
  toOpenSslCipherList,
  isSecureUrl,
  unsupportedCipherSuites,
  type TlsConfig,
  parseTlsVersion,
} from './tls.ts';
import type { FlagAccessors } from './flag-accessors.ts';

export function buildTlsSettings({ text, number, bool, list }: FlagAccessors, remarks: DeferredLogMessage[]) {
  const clientTls = tlsConfig('', { text, bool, list });
  const peerTls = tlsConfig('peer-', { text, bool, list });
  checkPeerSchemes(peerTls, { list }, remarks);
  checkSchemes(clientTls, { list }, remarks);
  const clientUrlFlags = [
    'listen-client-urls',
    'listen-client-http-urls',
    'listen-metrics-urls',
    'console-listen-urls',
  ];
  checkCaFile(
    '',
    clientTls,
    clientUrlFlags.flatMap((name) => list(name)),
  );
  checkCaFile('peer-', peerTls, list('listen-peer-urls'));

  const suites = list('cipher-suites');
  if (list('listen-client-urls').some(isSecureUrl)) asSetup(() => checkHttp2CipherSuites(suites));
  const missing = unsupportedCipherSuites(suites);
  if (missing.length > 0)
    remarks.push({
      level: 'warn',
      message: 'ignoring TLS cipher suites that this build does not support',
      fields: { missing },
    });
  return {
    clientTls,
    peerTls,
    cipherSuites: suites,
    cipherList: asSetup(() => toOpenSslCipherList(suites)),
    tlsMinVersion: parseTlsVersion(text('tls-min-version')) ?? 'TLSv1.2',
    tlsMaxVersion: parseTlsVersion(text('tls-max-version')),
    selfSignedCertValidityYears: number('self-signed-cert-validity'),
  } as const;
}

/** Without a CA file, any of the system's CAs could issue a certificate for the user root, or for a peer. */
function checkCaFile(prefix: '' | 'peer-', tls: TlsConfig, urls: readonly string[]): void {
  if (tls.clientCertAuth && tls.trustedCaFile === '' && urls.some(isSecureUrl))
    throw new ConfigError(
      'setup',
      `--${prefix}client-cert-auth needs --${prefix}trusted-ca-file: name the CA that issues the certificates, or the system's CA bundle to trust all of its CAs`,
      {},
      { reason: 'trustedCaFileMissing' },
    );
}

function tlsConfig(
  prefix: '' | 'peer-',
  { text, bool, list }: Pick<FlagAccessors, 'text' | 'list'> & { bool(name: string): boolean },
): TlsConfig {
  const client = prefix === '';
  return Object.freeze({
    certFile: text(`${prefix}cert-file`),
    keyFile: text(`${prefix}key-file`),
    clientCertFile: text(`${prefix}client-cert-file`),
    clientKeyFile: text(`${prefix}client-key-file`),
    trustedCaFile: text(`${prefix}trusted-ca-file`),
    crlFile: text(client ? 'client-crl-file' : 'peer-crl-file'),
    clientCertAuth: bool(`${prefix}client-cert-auth`),
    allowedCommonNames: list(client ? 'client-cert-allowed-cn' : 'peer-cert-allowed-cn'),
    allowedHostnames: list(client ? 'client-cert-allowed-hostname' : 'peer-cert-allowed-hostname'),
    skipClientSanVerification: bool(
      client ? 'client-skip-client-san-verification' : 'peer-skip-client-san-verification',
    ),
    auto: bool(`${prefix}auto-tls`),
  });
}

/**
 * Checks the client URLs against the TLS settings: a TLS URL needs a certificate, and a plaintext URL logs a warning if
 * a certificate is configured.
 */
function checkSchemes(tls: TlsConfig, { list }: Pick<FlagAccessors, 'list'>, remarks: DeferredLogMessage[]): void {
  const files = tls.certFile !== '' || tls.keyFile !== '';
  if (files && tls.auto)
    remarks.push({ level: 'warn', message: 'ignoring client auto TLS since certs given', fields: {} });
  const certain = files || tls.auto;
  for (const url of [...list('listen-client-urls'), ...list('listen-client-http-urls')]) {
    if (isSecureUrl(url)) {
      if (certain) continue;
      throw new ConfigError(
        'setup',
        `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url} with HTTPS scheme`,
      );
    }
    if (certain) {
      remarks.push({
        level: 'warn',
        message: 'scheme is http or unix while key and cert files are present; ignoring key and cert files',
        fields: { 'client-url': url },
      });
    }
    if (tls.clientCertAuth) {
      remarks.push({
        level: 'warn',
        message: 'scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL',
        fields: { 'client-url': url },
      });
    }
  }
  if (!certain && list('listen-metrics-urls').some(isSecureUrl)) {
    throw new ConfigError(
      'setup',
      'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url',
    );
  }
  if (!certain && list('console-listen-urls').some(isSecureUrl)) {
    throw new ConfigError(
      'setup',
      'client TLS key/cert (--cert-file, --key-file) must be provided for a console url with HTTPS scheme',
      {},
      { reason: 'consoleCertificateMissing' },
    );
  }
}

function checkPeerSchemes(tls: TlsConfig, { list }: Pick<FlagAccessors, 'list'>, remarks: DeferredLogMessage[]): void {
  const warn = (message: string, fields: Readonly<Record<string, unknown>>): void =>
    void remarks.push({ level: 'warn', message, fields });
  const files = tls.certFile !== '' || tls.keyFile !== '';
  if (files && tls.auto) warn('ignoring peer auto TLS since certs given', {});
  for (const url of list('listen-peer-urls')) {
    if (isSecureUrl(url)) {
      if (files || tls.auto) continue;
      throw new ConfigError(
        'setup',
        `cannot listen on TLS for ${url.replace(/^[a-z]+:\/\//, '')}: KeyFile and CertFile are not presented`,
      );
    }
    const fields = { 'peer-url': url };
    if (files || tls.auto)
      warn('scheme is HTTP while key and cert files are present; ignoring key and cert files', fields);
    if (tls.clientCertAuth) {
      warn('scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL', fields);
    }
  }
}

function asSetup<T>(make: () => T): T {
  try {
    return make();
  } catch (error) {
    throw new ConfigError('setup', (error as Error).message);
  }
}
