/** A single HTTP GET request, with the client's certificates. */
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { normalizePem } from '../base/pem.ts';
import { signatureCheckOptions } from '../host/platform/certificate-rules.ts';
import { reloadChannelTls, type ChannelTls } from './channel-options.ts';

/** Response timeout, ms. */
const timeoutMs = 10_000;

export function httpGetText(url: string, tls: ChannelTls | undefined): Promise<string> {
  const pem = (b: Uint8Array | undefined): Buffer | undefined => (b === undefined ? undefined : normalizePem(b));
  return new Promise((resolve, reject) => {
    const { ca, cert, key, insecureSkipVerify } = reloadChannelTls(tls) ?? {};
    const options = url.startsWith('https:')
      ? {
          ...signatureCheckOptions,
          ca: pem(ca),
          cert: pem(cert),
          key: pem(key),
          rejectUnauthorized: insecureSkipVerify !== true,
        }
      : {};
    const request = (url.startsWith('https:') ? httpsGet : httpGet)(
      url,
      { ...options, timeout: timeoutMs },
      (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part));
        response.on('end', () => resolve(Buffer.concat(parts).toString('utf8')));
      },
    );
    request.on('timeout', () => request.destroy(new Error(`no answer from ${url} within ${timeoutMs / 1000} s`)));
    request.on('error', reject);
  });
}
