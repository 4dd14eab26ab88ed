/** A single HTTP GET request to a member, with the client's certificates. */
import { type ClientRequest, get as httpGet, type IncomingMessage } from 'node:http';
import { get as httpsGet, type RequestOptions } from 'node:https';
import { tlsServerName } from '../../base/host-port.ts';
import { normalizePem } from '../../base/pem.ts';
import { decodeIpv6Zone } from '../../base/text/member-url.ts';
import { memberCheckOptions } from '../../host/platform/certificate-rules.ts';
import { describeAllAttempts } from '../../host/platform/localhost.ts';
import { reloadChannelTls, type ChannelTls } from './channel-options.ts';
import { hostLookupOptions } from '../dial/host-lookup.ts';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';

/** Response timeout, ms. */
const timeoutMs = 10_000;

/**
 * Sends a GET request to a member. The URL may have an IPv6 zone.
 * @param timeout  the silence after which the request emits `timeout`, ms
 * @throws TypeError for an invalid URL
 */
export function getFromMember(
  url: string,
  tls: ChannelTls | undefined,
  timeout: number,
  onResponse: (response: IncomingMessage) => void,
): ClientRequest {
  // `URL` refuses a zone.
  const [, scheme = '', bracketed = '', rest = ''] = /^(https?:\/\/)(\[[^\]]*%[^\]]*\])(.*)$/.exec(url) ?? [];
  const parsed = new URL(bracketed === '' ? url : `${scheme}${bracketed.replace(/%.*/, ']')}${rest}`);
  const options = {
    ...hostLookupOptions,
    timeout,
    ...(bracketed && { hostname: decodeIpv6Zone(bracketed).slice(1, -1) }),
  };
  const request =
    parsed.protocol === 'https:'
      ? httpsGet(parsed, { ...options, ...buildTlsOptions(parsed.hostname, tls) }, onResponse)
      : httpGet(parsed, options, onResponse);
  return request.on('socket', preventChainLoop).on('error', describeAllAttempts);
}

function buildTlsOptions(host: string, tls: ChannelTls | undefined): RequestOptions {
  const pem = (b: Uint8Array | undefined): Buffer | undefined => (b === undefined ? undefined : normalizePem(b));
  const { ca, cert, key, insecureSkipVerify } = reloadChannelTls(tls) ?? {};
  return {
    ...memberCheckOptions,
    servername: tlsServerName(host),
    ca: pem(ca),
    cert: pem(cert),
    key: pem(key),
    rejectUnauthorized: insecureSkipVerify !== true,
  };
}

export function httpGetText(url: string, tls: ChannelTls | undefined): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = getFromMember(url, tls, timeoutMs, (response) => {
      const parts: Buffer[] = [];
      response.on('data', (part: Buffer) => parts.push(part));
      response.on('end', () => resolve(Buffer.concat(parts).toString('utf8')));
      response.on('error', reject);
    });
    request.on('timeout', () => request.destroy(new Error(`no answer from ${url} within ${timeoutMs / 1000} s`)));
    request.on('error', reject);
  });
}
