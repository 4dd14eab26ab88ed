import { get as getHttp, type IncomingHttpHeaders } from 'node:http';
import { get as getHttps, type RequestOptions } from 'node:https';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';

/** Well above the size of a member's metrics. */
const pageLengthMax = 16 * 1024 * 1024;

export interface Page {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/** Sends a GET request on a new connection. Undefined without a complete response in time. */
export function fetchPage(url: string, timeoutMs: number, options: RequestOptions = {}): Promise<Page | undefined> {
  const get = url.startsWith('https:') ? getHttps : getHttp;
  return new Promise((resolve) => {
    get(url, { ...options, agent: false, signal: AbortSignal.timeout(timeoutMs) }, (response) => {
      const { statusCode: status, headers } = response;
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
        if (text.length > pageLengthMax) response.destroy();
      });
      response.on('end', () => resolve({ status, headers, text })).on('close', () => resolve(undefined));
    })
      .on('socket', preventChainLoop)
      .on('error', () => resolve(undefined));
  });
}
