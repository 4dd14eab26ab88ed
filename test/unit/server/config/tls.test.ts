import { describe, expect, it } from 'vitest';
import { getCiphers } from 'node:tls';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { toOpenSslCipherList } from '../../../../src/server/config/tls.ts';

const noFile = (): never => {
  throw new Error('no file');
};
function build(argv: readonly string[]) {
  return buildServerConfig(readServerOptions({ argv, env: {}, readFile: noFile, parseYaml: noFile }));
}
const secure = ['--listen-client-urls=https://127.0.0.1:1', '--advertise-client-urls=https://127.0.0.1:1'];

describe('TLS configuration', () => {
  it('S-022: offers only forward-secret AEAD cipher suites by default', () => {
    const names = toOpenSslCipherList([]).split(':');
    expect(names.every((n) => /^(TLS_|ECDHE-)/.test(n) && /GCM|CHACHA20/.test(n))).toBe(true);
    for (const name of names) expect(getCiphers()).toContain(name.toLowerCase());
  });

  it.each([
    [['--tls-min-version=TLS1.1'], 'unexpected TLS version "TLS1.1" (must be one of: TLS1.2, TLS1.3)'],
    [
      ['--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'],
      'min version (TLS1.3) is greater than max version (TLS1.2)',
    ],
    [
      ['--tls-min-version=TLS1.3', '--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'],
      'cipher suites cannot be configured when only TLS1.3 is enabled',
    ],
    [['--cipher-suites=FOO'], 'unexpected TLS cipher suite "FOO"'],
    [
      secure,
      'TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme',
    ],
    [
      ['--listen-metrics-urls=https://127.0.0.1:2'],
      'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url',
    ],
  ])('refuses %j', (argv, message) => {
    expect(() => build(argv)).toThrow(message);
  });

  it('requires an HTTP/2 mandatory cipher suite when serving HTTP/2 over TLS', () => {
    const files = ['--cert-file=c', '--key-file=k'];
    const lacking = '--cipher-suites=TLS_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384';
    expect(() => build([...secure, ...files, lacking])).toThrow(/HTTP\/2-required/);
    expect(build([lacking]).config.cipherList.split(':').at(-1)).toBe('ECDHE-RSA-AES256-GCM-SHA384');
    const { config } = build([...secure, ...files, '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256']);
    expect(config.cipherList.split(':').at(-1)).toBe('ECDHE-ECDSA-AES128-GCM-SHA256');
  });

  it('drops cipher suites that OpenSSL no longer supports, with a warning', () => {
    const old = 'TLS_RSA_WITH_3DES_EDE_CBC_SHA';
    const { config, remarks } = build([`--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,${old}`]);
    expect(config.cipherList.split(':').at(-1)).toBe('ECDHE-ECDSA-AES128-GCM-SHA256');
    expect(remarks).toContainEqual(expect.objectContaining({ level: 'warn', fields: { missing: [old] } }));
  });

  it('keeps client and peer settings separate', () => {
    const files = ['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'trusted-ca-file'];
    const sides = ['', 'peer-'].flatMap((side) => [
      ...files.map((flag) => `--${side}${flag}=${side}${flag}`),
      `--${side}client-cert-auth`,
      `--${side}auto-tls`,
    ]);
    const { clientTls, peerTls } = build([
      ...sides,
      '--client-crl-file=client-crl',
      '--peer-crl-file=peer-crl',
      '--client-cert-allowed-hostname=a,b',
      '--peer-cert-allowed-hostname=c',
      '--peer-cert-allowed-cn=d',
      '--peer-skip-client-san-verification',
    ]).config;
    const named = (side: string): object => ({
      certFile: `${side}cert-file`,
      keyFile: `${side}key-file`,
      clientCertFile: `${side}client-cert-file`,
      clientKeyFile: `${side}client-key-file`,
      trustedCaFile: `${side}trusted-ca-file`,
      clientCertAuth: true,
      auto: true,
    });
    expect(clientTls).toEqual({
      ...named(''),
      crlFile: 'client-crl',
      allowedCommonNames: [],
      allowedHostnames: ['a', 'b'],
      skipClientSanVerification: false,
    });
    expect(peerTls).toEqual({
      ...named('peer-'),
      crlFile: 'peer-crl',
      allowedCommonNames: ['d'],
      allowedHostnames: ['c'],
      skipClientSanVerification: true,
    });
    expect(build([]).config.clientTls).toMatchObject({
      auto: false,
      clientCertAuth: false,
      skipClientSanVerification: false,
    });
    expect(build([]).config.peerTls).toMatchObject({
      auto: false,
      clientCertAuth: false,
      skipClientSanVerification: false,
    });
  });

  it('S-099: logs the TLS flags that it ignores', () => {
    const { remarks, config } = build([
      '--cert-file=c',
      '--key-file=k',
      '--client-cert-auth',
      '--auto-tls',
      '--tls-max-version=TLS1.2',
    ]);
    expect(remarks.map((r) => r.message)).toEqual(
      expect.arrayContaining([
        'ignoring client auto TLS since certs given',
        'scheme is http or unix while key and cert files are present; ignoring key and cert files',
        'scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL',
      ]),
    );
    expect(config).toMatchObject({
      tlsMinVersion: 'TLSv1.2',
      tlsMaxVersion: 'TLSv1.2',
      clientTls: { certFile: 'c', clientCertAuth: true },
    });
  });
});
