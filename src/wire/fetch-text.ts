/** A single HTTP GET request to a member, with the client's certificates. */
import { get as httpGet } from 'node:http';
import { get as httpsGet, type RequestOptions } from 'node:https';
import { tlsServerName } from '../base/host-port.ts';
import { normalizePem } from '../base/pem.ts';
import { memberCheckOptions } from '../host/platform/certificate-rules.ts';
import { describeAllAttempts } from '../host/platform/localhost.ts';
import { reloadChannelTls, type ChannelTls } from './channel-options.ts';
import { HostDial } from './host-lookup.ts';

/** Response timeout, ms. */
const timeoutMs = 10_000;

/** The options of `http.get` or `https.get` for a URL on a member. @throws TypeError for an invalid URL */
export function buildMemberRequestOptions(url: string, tls: ChannelTls | undefined): RequestOptions {
  const { options } = new HostDial();
  if (!url.startsWith('https:')) return options;
  const pem = (b: Uint8Array | undefined): Buffer | undefined => (b === undefined ? undefined : normalizePem(b));
  const { ca, cert, key, insecureSkipVerify } = reloadChannelTls(tls) ?? {};
  return {
    ...options,
    ...memberCheckOptions,
    servername: tlsServerName(new URL(url).hostname),
    ca: pem(ca),
    cert: pem(cert),
    key: pem(key),
    rejectUnauthorized: insecureSkipVerify !== true,
  };
}

export function httpGetText(url: string, tls: ChannelTls | undefined): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = (url.startsWith('https:') ? httpsGet : httpGet)(
      url,
      { ...buildMemberRequestOptions(url, tls), timeout: timeoutMs },
      (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part));
        response.on('end', () => resolve(Buffer.concat(parts).toString('utf8')));
        response.on('error', reject);
      },
    );
    request.on('timeout', () => request.destroy(new Error(`no answer from ${url} within ${timeoutMs / 1000} s`)));
    request.on('error', describeAllAttempts).on('error', reject);
  });
}
