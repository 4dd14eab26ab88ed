/**
 * An in-memory S3 server with one bucket, `bkt`, that follows Amazon's API reference. Like a bucket with object lock,
 * it requires an MD5 checksum with every upload. Tests can replace its responses.
 */
import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';

export interface FakeS3Request {
  readonly method: string;
  /** The name of the file in the bucket. */
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: Readonly<Partial<Record<string, string | string[]>>>;
  readonly body: Buffer;
}

export interface FakeS3Response {
  readonly status: number;
  readonly body?: string | Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

export const writtenMs = Date.UTC(2026, 0, 2, 3, 4, 5);
const iso = new Date(writtenMs).toISOString();
const clockMaxMs = 15 * 60_000;

export const md5 = (body: Buffer, encoding: 'hex' | 'base64' = 'hex'): string =>
  createHash('md5').update(body).digest(encoding);
export const errorXml = (code: string, message = ''): string =>
  `<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>${code}</Code><Message>${message}</Message><RequestId>1</RequestId></Error>`;
const result = (name: string, content: string): string =>
  `<?xml version="1.0" encoding="UTF-8"?>\n<${name} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${content}</${name}>`;
const inXml = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;').replaceAll("'", '&apos;');

export class FakeS3Server {
  readonly files = new Map<string, Buffer>();
  /** The keys that are listed with the storage class GLACIER. */
  readonly archived = new Set<string>();
  readonly uploads = new Map<string, { readonly key: string; readonly parts: Buffer[] }>();
  /** One line per request: method, key, names of the query parameters. */
  requests: string[] = [];
  /**
   * Returns a response to send instead of executing the request, `cut` to close the connection, or undefined to
   * proceed.
   */
  interceptRequest: (asked: FakeS3Request) => FakeS3Response | 'cut' | undefined = () => undefined;
  /** Replaces the response after the request was executed. */
  interceptResponse: (asked: FakeS3Request) => FakeS3Response | 'cut' | undefined = () => undefined;
  /** Whether object names in responses are URL-encoded when the client asks for it. Some services ignore that. */
  encodes = true;
  clock: () => number = () => Date.now();
  readonly #server: Server;
  readonly #isSecure: boolean;

  constructor(tls?: { readonly cert: Buffer; readonly key: Buffer }) {
    this.#isSecure = tls !== undefined;
    const listener = (request: IncomingMessage, response: ServerResponse): void => {
      const parts: Buffer[] = [];
      request.on('data', (part: Buffer) => parts.push(part));
      request.on('end', () => {
        const url = new URL(request.url ?? '', 'http://service');
        const key = decodeURIComponent(url.pathname.replace('/bkt/', ''));
        const one = {
          method: request.method ?? '',
          key,
          query: url.searchParams,
          headers: request.headers,
          body: Buffer.concat(parts),
        };
        this.requests.push(`${one.method} ${key}${[...url.searchParams.keys()].map((name) => ` ${name}`).join('')}`);
        const answer = this.#answer(one);
        if (answer === 'cut') return request.socket.destroy();
        const content = Buffer.from(answer.body ?? '');
        const date = new Date(this.clock()).toUTCString();
        response.writeHead(answer.status, { date, 'content-length': content.length, ...answer.headers });
        response.end(one.method === 'HEAD' ? undefined : content);
      });
    };
    this.#server = tls === undefined ? createServer(listener) : createSecureServer(tls, listener);
  }

  async listen(): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get endpoint(): string {
    return `${this.#isSecure ? 'https' : 'http'}://127.0.0.1:${this.port}`;
  }

  #answer(one: FakeS3Request): FakeS3Response | 'cut' {
    const given = this.interceptRequest(one);
    if (given !== undefined) return given;
    const own = this.#check(one) ?? this.#carryOut(one);
    return this.interceptResponse(one) ?? own;
  }

  /** Refuses invalid requests before they are carried out. */
  #check({ method, headers, query, body }: FakeS3Request): FakeS3Response | undefined {
    const [, y, mo, d, h, mi, s] =
      /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(String(headers['x-amz-date'])) ?? [];
    const ms = Date.UTC(Number(y), Number(mo) - 1, Number(d), Number(h), Number(mi), Number(s));
    if (!(Math.abs(ms - this.clock()) <= clockMaxMs)) return { status: 403, body: errorXml('RequestTimeTooSkewed') };
    if (headers['x-amz-content-sha256'] !== createHash('sha256').update(body).digest('hex'))
      return { status: 400, body: errorXml('XAmzContentSHA256Mismatch') };
    const sum = headers['content-md5'];
    const kind = query.has('partNumber') ? 'Part' : 'Object';
    const lock = `Content-MD5 OR x-amz-checksum- HTTP header is required for Put ${kind} requests with Object Lock parameters`;
    if (method === 'PUT' && sum === undefined) return { status: 400, body: errorXml('InvalidRequest', lock) };
    return sum !== undefined && sum !== md5(body, 'base64') ? { status: 400, body: errorXml('BadDigest') } : undefined;
  }

  #carryOut(one: FakeS3Request): FakeS3Response {
    const { method, key, query, body, headers } = one;
    if (method === 'GET' && query.has('uploads')) return this.#listUploads(query);
    if (method === 'GET' && query.has('list-type')) return this.#list(query);
    if (method === 'POST' && query.has('uploads')) {
      const id = `a&b${this.uploads.size}`;
      this.uploads.set(id, { key, parts: [] });
      return { status: 200, body: result('InitiateMultipartUploadResult', `<UploadId>${inXml(id)}</UploadId>`) };
    }
    if (query.has('uploadId')) return this.#ofUpload(one);
    if (method === 'PUT') {
      this.files.set(key, body);
      return { status: 200, headers: { etag: `"${md5(body)}"` } };
    }
    if (method === 'DELETE') {
      this.files.delete(key);
      return { status: 204 };
    }
    const file = this.files.get(key);
    if (file === undefined) return { status: 404, body: errorXml('NoSuchKey') };
    const written = { 'last-modified': new Date(writtenMs).toUTCString() };
    const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(String(headers['range'])) ?? [];
    if (method === 'HEAD') return { status: 200, headers: { ...written, 'content-length': String(file.length) } };
    if (from === undefined) return { status: 200, body: file, headers: written };
    if (Number(from) >= file.length) return { status: 416, body: errorXml('InvalidRange') };
    return { status: 206, body: file.subarray(Number(from), Number(to) + 1), headers: written };
  }

  #ofUpload({ method, key, query, body }: FakeS3Request): FakeS3Response {
    const id = query.get('uploadId') ?? '';
    const upload = this.uploads.get(id);
    if (upload === undefined) return { status: 404, body: errorXml('NoSuchUpload') };
    if (method === 'PUT') {
      upload.parts[Number(query.get('partNumber')) - 1] = body;
      return { status: 200, headers: { etag: `"${md5(body)}"` } };
    }
    if (method === 'POST') {
      const wanted = upload.parts.map(
        (part, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>&quot;${md5(part)}&quot;</ETag></Part>`,
      );
      if (body.toString() !== `<CompleteMultipartUpload>${wanted.join('')}</CompleteMultipartUpload>`)
        return { status: 400, body: errorXml('InvalidPart') };
      this.files.set(key, Buffer.concat(upload.parts));
    }
    this.uploads.delete(id);
    return method === 'POST' ? { status: 200, body: result('CompleteMultipartUploadResult', '') } : { status: 204 };
  }

  /** Lists the objects, with only two per page so that clients must paginate. */
  #list(query: URLSearchParams): FakeS3Response {
    const names = [...this.files.keys()].filter((name) => name.startsWith(query.get('prefix') ?? '')).sort();
    const from = Number(query.get('continuation-token')?.replace('+/=', '') ?? 0);
    const contents = names
      .slice(from, from + 2)
      .map(
        (name) =>
          `<Contents>${this.#key(name)}<LastModified>${iso}</LastModified><Size>${this.files.get(name)?.length}</Size><StorageClass>${this.archived.has(name) ? 'GLACIER' : 'STANDARD'}</StorageClass></Contents>`,
      );
    const more = from + 2 < names.length;
    const next = more ? `<NextContinuationToken>+/=${from + 2}</NextContinuationToken>` : '';
    return {
      status: 200,
      body: result(
        'ListBucketResult',
        `<IsTruncated>${more}</IsTruncated>${next}${contents.join('')}${this.#encoding()}`,
      ),
    };
  }

  #listUploads(query: URLSearchParams): FakeS3Response {
    const [keyMarker, idMarker] = [query.get('key-marker') ?? '', query.get('upload-id-marker') ?? ''];
    const left = [...this.uploads].filter(
      ([id, { key }]) =>
        key.startsWith(query.get('prefix') ?? '') && (key > keyMarker || (key === keyMarker && id > idMarker)),
    );
    const [id, last] = left[1] ?? [];
    const next =
      last === undefined || left.length <= 2
        ? '<IsTruncated>false</IsTruncated>'
        : `<IsTruncated>true</IsTruncated><NextKeyMarker>${this.#name(last.key)}</NextKeyMarker><NextUploadIdMarker>${inXml(id ?? '')}</NextUploadIdMarker>`;
    const some = left
      .slice(0, 2)
      .map(
        ([one, { key }]) =>
          `<Upload>${this.#key(key)}<UploadId>${inXml(one)}</UploadId><Initiated>${iso}</Initiated></Upload>`,
      );
    return { status: 200, body: result('ListMultipartUploadsResult', `${next}${some.join('')}${this.#encoding()}`) };
  }

  #key(name: string): string {
    return `<Key>${this.#name(name)}</Key>`;
  }

  #name(name: string): string {
    return this.encodes
      ? encodeURIComponent(name).replaceAll('%20', '+').replaceAll("'", '%27').replaceAll('%2F', '/')
      : inXml(name);
  }

  #encoding(): string {
    return this.encodes ? '<EncodingType>url</EncodingType>' : '';
  }
}
