/**
 * TLS settings: file names, and cipher suites and versions by Go's names. Does not read the files.
 */

import type { TlsInfo } from '../../base/tls-info.ts';

export interface TlsConfig extends TlsInfo {
  readonly skipClientSanVerification: boolean;
  /** Whether to create certificates when none are given. */
  readonly auto: boolean;
}

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

/** @throws Error with etcd's message */
export function parseTlsVersion(text: string): TlsVersion | undefined {
  if (text === '') return undefined;
  if (text === 'TLS1.2') return 'TLSv1.2';
  if (text === 'TLS1.3') return 'TLSv1.3';
  throw new Error(`unexpected TLS version ${JSON.stringify(text)} (must be one of: TLS1.2, TLS1.3)`);
}

/** The suites of TLS 1.3 are always offered, as in Go. */
const suites13 = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256'];

/**
 * Maps Go's names of TLS 1.2 cipher suites to OpenSSL's. An empty value marks a suite that OpenSSL no longer supports.
 */
const suites12 = new Map([
  ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', 'ECDHE-ECDSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'ECDHE-RSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384', 'ECDHE-ECDSA-AES256-GCM-SHA384'],
  ['TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384', 'ECDHE-RSA-AES256-GCM-SHA384'],
  ['TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-ECDSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-RSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305', 'ECDHE-ECDSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305', 'ECDHE-RSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA', 'ECDHE-ECDSA-AES128-SHA'],
  ['TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA', 'ECDHE-RSA-AES128-SHA'],
  ['TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA', 'ECDHE-ECDSA-AES256-SHA'],
  ['TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA', 'ECDHE-RSA-AES256-SHA'],
  ['TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256', 'ECDHE-ECDSA-AES128-SHA256'],
  ['TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256', 'ECDHE-RSA-AES128-SHA256'],
  ['TLS_RSA_WITH_AES_128_GCM_SHA256', 'AES128-GCM-SHA256'],
  ['TLS_RSA_WITH_AES_256_GCM_SHA384', 'AES256-GCM-SHA384'],
  ['TLS_RSA_WITH_AES_128_CBC_SHA256', 'AES128-SHA256'],
  ['TLS_RSA_WITH_AES_128_CBC_SHA', 'AES128-SHA'],
  ['TLS_RSA_WITH_AES_256_CBC_SHA', 'AES256-SHA'],
  ['TLS_RSA_WITH_RC4_128_SHA', ''],
  ['TLS_ECDHE_RSA_WITH_RC4_128_SHA', ''],
  ['TLS_ECDHE_ECDSA_WITH_RC4_128_SHA', ''],
  ['TLS_RSA_WITH_3DES_EDE_CBC_SHA', ''],
  ['TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA', ''],
]);

/** The default: suites with forward secrecy and authenticated encryption. */
const defaultSuites = [...suites12.keys()].slice(0, 6);

/**
 * Converts Go's names to an OpenSSL cipher list, omitting unsupported ones.
 * @throws Error with etcd's message for an unknown name
 */
export function toOpenSslCipherList(names: readonly string[]): string {
  const chosen = [...suites13];
  for (const name of names.length === 0 ? defaultSuites : names) {
    if (suites13.includes(name)) continue;
    const suite = suites12.get(name);
    if (suite === undefined) throw new Error(`unexpected TLS cipher suite ${JSON.stringify(name)}`);
    if (suite !== '' && !chosen.includes(suite)) chosen.push(suite);
  }
  return chosen.join(':');
}

/** The named suites that this build does not support: RC4 and 3DES. */
export function unsupportedCipherSuites(names: readonly string[]): string[] {
  return names.filter((name) => suites12.get(name) === '');
}

/**
 * HTTP/2 over TLS requires one of two suites; checks that a given list has one.
 * @throws Error with Go's message
 */
export function checkHttp2CipherSuites(names: readonly string[]): void {
  if (names.length === 0 || names.some((n) => /^TLS_ECDHE_(RSA|ECDSA)_WITH_AES_128_GCM_SHA256$/.test(n))) return;
  throw new Error(
    'http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)',
  );
}

/** Whether a URL uses TLS. */
export function isSecureUrl(url: string): boolean {
  return /^(https|unixs):/.test(url);
}
