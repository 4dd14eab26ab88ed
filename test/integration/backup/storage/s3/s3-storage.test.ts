// Tests S3 backup storage against a fake S3 service with injected failures.
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { BackupError } from '../../../../../src/backup/backup-error.ts';
import { S3Storage, type S3StorageOptions } from '../../../../../src/backup/storage/s3/s3-storage.ts';
import type { S3Credentials } from '../../../../../src/backup/storage/s3/s3-credentials.ts';
import { resolveS3Settings, type S3Settings } from '../../../../../src/backup/storage/s3/s3-settings.ts';
import { RealDisk } from '../../../../../src/host/disk/real-disk.ts';
import { unreachableEndpoint } from '../../../../support/unreachable-endpoint.ts';
import {
  type FakeS3Response,
  type FakeS3Request,
  errorXml,
  FakeS3Server,
  writtenMs,
} from '../../../../support/backup/fake-s3.ts';
import { withReason } from '../../../../support/error-reason.ts';

const piece = 16 * 1024 * 1024;
let service: FakeS3Server;
/** The requested retry delays, in ms. They are recorded instead of awaited. */
let pauses: number[];
let nowMs: () => number;
let usual: S3Settings;

beforeEach(async () => {
  [service, pauses, nowMs] = [new FakeS3Server(), [], () => Date.now()];
  await service.listen();
  usual = await settingsOf(service.endpoint);
});
afterEach(async () => service.close());

const time = {
  now: () => nowMs(),
  pause: async (ms: number) => void pauses.push(ms),
  limit: (ms: number) => AbortSignal.timeout(ms),
  random: () => 1,
};
const place = 's3://bkt/deep er/';
const env = {
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_ACCESS_KEY_ID: 'id',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_REGION: 'here',
};
const settingsOf = (endpoint: string, at = place): Promise<S3Settings> => resolveS3Settings(at, endpoint, env);
const bucket = (options: S3StorageOptions = {}, settings = usual): S3Storage =>
  new S3Storage(place, settings, new RealDisk(), { time, ...options });
const failure = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'none',
    (error: Error) => error.message,
  );

describe('S3 storage: small files', () => {
  it('writes, stats, lists, reads and removes objects under the prefix', async () => {
    const b = bucket();
    for (const name of ['etcd-1', 'etcd-2', 'etcd-ü 3', 'other']) await b.write(name, Buffer.from(`of ${name}`));
    expect([...service.files.keys()]).toEqual([
      'deep er/etcd-1',
      'deep er/etcd-2',
      'deep er/etcd-ü 3',
      'deep er/other',
    ]);
    expect(await b.list()).toEqual([
      { name: 'etcd-1', bytes: 9, changedMs: writtenMs },
      { name: 'etcd-2', bytes: 9, changedMs: writtenMs },
      { name: 'etcd-ü 3', bytes: 12, changedMs: writtenMs },
    ]);
    expect(await b.stat('etcd-1')).toEqual({ name: 'etcd-1', bytes: 9, changedMs: writtenMs });
    expect(Buffer.from((await b.read('etcd-1')) ?? []).toString()).toBe('of etcd-1');
    await b.remove('etcd-1');
    // Removing a missing object succeeds.
    await b.remove('etcd-1');
    expect([await b.stat('etcd-1'), await b.read('etcd-1')]).toEqual([undefined, undefined]);
  });

  it('stat falls back to a listing when the HEAD response lacks headers', async () => {
    await bucket().write('etcd-1', Buffer.from('text'));
    service.interceptRequest = ({ method }) => (method === 'HEAD' ? { status: 200 } : undefined);
    expect(await bucket().stat('etcd-1')).toEqual({ name: 'etcd-1', bytes: 4, changedMs: writtenMs });
    expect((await bucket().open('etcd-1')).size()).toBe(4);
  });

  it('retries an unanswered write with growing timeouts', async () => {
    const silent = createServer();
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const limits: number[] = [];
    const limit = (ms: number): AbortSignal => {
      limits.push(ms);
      return AbortSignal.abort(new Error('too late'));
    };
    const b = bucket(
      { time: { ...time, limit } },
      await settingsOf(`http://127.0.0.1:${(silent.address() as AddressInfo).port}`),
    );
    expect(await failure(b.write('etcd-1', Buffer.alloc(50_000)))).toContain('does not answer');
    expect(limits).toEqual([6000, 11_000, 21_000, 31_000, 31_000]);
    silent.close();
  });

  it('writes and reads an empty object', async () => {
    await bucket().write('etcd-1', Buffer.alloc(0));
    expect(await bucket().read('etcd-1')).toHaveLength(0);
  });

  it('refuses to read an object over the 64 KiB manifest limit', async () => {
    const b = bucket();
    await b.write('etcd-1', Buffer.alloc(64 * 1024));
    expect(await b.read('etcd-1')).toHaveLength(64 * 1024);
    await b.write('etcd-1', Buffer.alloc(64 * 1024 + 1));
    await expect(b.read('etcd-1')).rejects.toThrow(withReason('manifestTooLarge', 'etcd-1'));
  });
});

describe('S3 storage: backup files', () => {
  const stage = async (b: S3Storage, bytes: Uint8Array): ReturnType<S3Storage['stage']> => {
    const staged = await b.stage('etcd-x.db');
    staged.file.write(bytes, 0);
    return staged;
  };
  const readBack = async (b: S3Storage): Promise<Buffer> => {
    const file = await b.open('etcd-x.db');
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.close();
    return bytes;
  };

  it('uploads a file that fits in one part with a single PUT', async () => {
    const b = bucket();
    await (await stage(b, Buffer.alloc(piece, 'a'))).keep();
    expect(service.requests).toEqual(['PUT deep er/etcd-x.db']);
    expect((await readBack(b)).equals(Buffer.alloc(piece, 'a'))).toBe(true);
    expect(service.requests.slice(1)).toEqual(['HEAD deep er/etcd-x.db', 'GET deep er/etcd-x.db']);
  });

  it('transfers a large file in parts and reports progress', async () => {
    const reported: unknown[] = [];
    const b = bucket({ progress: (...words) => reported.push(words) });
    const bytes = Buffer.alloc(piece + 5, 'a');
    bytes[piece] = 1;
    await (await stage(b, bytes)).keep();
    expect([service.uploads.size, service.requests]).toEqual([
      0,
      [
        'POST deep er/etcd-x.db uploads',
        'PUT deep er/etcd-x.db partNumber uploadId',
        'PUT deep er/etcd-x.db partNumber uploadId',
        'POST deep er/etcd-x.db uploadId',
      ],
    ]);
    expect((await readBack(b)).equals(bytes)).toBe(true);
    expect(reported).toEqual(
      ['upload', 'download'].flatMap((what) => [piece, piece + 5].map((at) => [what, at, piece + 5])),
    );
  });

  it('aborts a failed multipart upload, and can remove an abandoned one', async () => {
    const b = bucket();
    service.interceptRequest = ({ query }) =>
      query.get('partNumber') === '2' ? { status: 403, body: '<Error><Code>SlowDisk</Code></Error>' } : undefined;
    const staged = await stage(b, Buffer.alloc(piece + 1));
    expect(await failure(staged.keep())).toBe(`${place}, etcd-x.db: SlowDisk`);
    expect((await b.list()).map((f) => [f.name, f.bytes, f.changedMs])).toEqual([['etcd-x.db.part', 0, writtenMs]]);
    await staged.abandon();
    expect([service.uploads.size, service.files.size]).toEqual([0, 0]);
    for (const [id, name] of ['etcd-x.db', 'etcd-x.db2'].entries())
      service.uploads.set(String(id), { key: `deep er/${name}`, parts: [] });
    await b.remove('etcd-x.db.part');
    expect([...service.uploads.keys()]).toEqual(['1']);
  });

  it('open fails when the object is missing or the download is truncated', async () => {
    const b = bucket();
    expect(await failure(b.open('etcd-x.db'))).toBe(`etcd-x.db is not in ${place} any more`);
    await b.write('etcd-x.db', Buffer.alloc(10));
    service.interceptRequest = ({ method }) => (method === 'GET' ? { status: 206, body: 'short' } : undefined);
    expect(await failure(b.open('etcd-x.db'))).toBe(`${place} gave 5 bytes of etcd-x.db instead of 10`);
  });
});

describe('S3 storage: error responses', () => {
  const saying = (message: string): Error => expect.objectContaining({ message });
  it.each<readonly [string, FakeS3Response, Error]>([
    [
      'AccessDenied',
      {
        status: 403,
        body: '<Error><Code>AccessDenied</Code><Message>not &lt;you&gt; &amp; &#252;&#xfc;</Message></Error>',
      },
      saying(`${place}, a: AccessDenied (not <you> & üü)`),
    ],
    ['an error status without a body', { status: 418 }, saying(`${place}, a: status 418`)],
    [
      'a wrong region',
      { status: 301, headers: { 'x-amz-bucket-region': 'there' } },
      withReason('wrongRegion', place, 'AWS_REGION=there'),
    ],
    [
      'a redirect',
      { status: 301, headers: { location: 'https://s3.example.com/bkt/a' } },
      withReason('s3Redirected', `${place}, a:`, 301, 'https://s3.example.com:'),
    ],
    ['status 413 from a proxy', { status: 413 }, withReason('s3RequestTooLarge', `${place}, a:`, 413, '16 MiB')],
    [
      'an error that names the configured region',
      { status: 400, body: '<Error><Code>Bad</Code><Region>here</Region></Error>' },
      saying(`${place}, a: Bad`),
    ],
  ])('reports %s without retrying', async (_what, answer, error) => {
    service.interceptRequest = () => answer;
    await expect(bucket().write('a', Buffer.alloc(1))).rejects.toThrow(error);
    expect(service.requests).toHaveLength(1);
  });

  it('fails a multipart completion that returns status 200 with an error body', async () => {
    service.interceptRequest = ({ method, query }) =>
      method === 'POST' && query.has('uploadId')
        ? { status: 200, body: '<Error><Code>InternalError</Code></Error>' }
        : undefined;
    const staged = await bucket().stage('etcd-x.db');
    staged.file.write(Buffer.alloc(piece + 1), 0);
    expect(await failure(staged.keep())).toBe(`${place}, etcd-x.db: InternalError`);
    expect(pauses).toHaveLength(4);
    await staged.abandon();
  });

  it('list succeeds when the service does not implement multipart uploads', async () => {
    service.interceptRequest = ({ query }) => (query.has('uploads') ? { status: 501 } : undefined);
    expect(await bucket().list()).toEqual([]);
  });
});

describe('S3 storage: listing', () => {
  const prefixes = [
    'r&d',
    "o'b",
    '"q"',
    '<x>',
    'a%25b',
    '100%',
    'a b+c',
    'é',
    '(1)*!~',
    '#?=;:@$,',
    'x//y',
    '\\',
    '%2e%2e',
  ];

  it.each([true, false])(
    'finds objects under prefixes with special characters (URL-encoded listing: %s)',
    async (encodes) => {
      service.encodes = encodes;
      for (const prefix of prefixes) {
        const b = bucket({}, await settingsOf(service.endpoint, `s3://bkt/${prefix}`));
        await b.write('etcd-1.json', Buffer.from('x'));
        expect([...service.files.keys()], prefix).toEqual([`${prefix}/etcd-1.json`]);
        service.uploads.set('1', { key: `${prefix}/etcd-2.db`, parts: [] });
        expect(
          (await b.list()).map((f) => f.name),
          prefix,
        ).toEqual(['etcd-1.json', 'etcd-2.db.part']);
        await b.remove('etcd-2.db.part');
        await b.remove('etcd-1.json');
        expect([service.files.size, service.uploads.size], prefix).toEqual([0, 0]);
      }
    },
  );

  it('finds multipart uploads across all pages', async () => {
    for (let i = 0; i < 5; i++) service.uploads.set(`&${i}`, { key: `deep er/etcd-${i}.db`, parts: [] });
    expect((await bucket().list()).map((f) => f.name)).toEqual([0, 1, 2, 3, 4].map((i) => `etcd-${i}.db.part`));
    await bucket().remove('etcd-4.db.part');
    expect(service.uploads.size).toBe(4);
  });

  it('follows more than 1,000 pages, but fails if a continuation token repeats', { timeout: 60_000 }, async () => {
    const pages = (next: (token: number) => number): void => {
      service.interceptRequest = ({ query }) => {
        if (!query.has('list-type')) return undefined;
        const token = Number(query.get('continuation-token'));
        const file = `<Contents><Key>deep er/etcd-${token}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>`;
        const more = `<IsTruncated>${token < 1001}</IsTruncated><NextContinuationToken>${next(token)}</NextContinuationToken>`;
        return { status: 200, body: `<ListBucketResult>${file}${more}</ListBucketResult>` };
      };
    };
    pages((token) => token + 1);
    expect(await bucket().list()).toHaveLength(1002);
    pages((token) => (token + 1) % 3);
    await expect(bucket().list()).rejects.toBeInstanceOf(BackupError);
  });

  it('rejects a response that is not an S3 listing', async () => {
    const page = { status: 200, body: '<!DOCTYPE html><html><body>Console</body></html>' };
    for (const answer of [page, { status: 200 }, { status: 200, body: '{}' }]) {
      service.interceptRequest = () => answer;
      await expect(bucket().list()).rejects.toThrow(withReason('notS3Compatible', place));
    }
  });

  it('lists an upload whose start time the service omits', async () => {
    const upload = '<Upload><Key>deep er/etcd-1.db</Key><UploadId>1</UploadId></Upload>';
    service.interceptRequest = ({ query }) =>
      query.has('uploads')
        ? { status: 200, body: `<ListMultipartUploadsResult>${upload}</ListMultipartUploadsResult>` }
        : undefined;
    expect(await bucket().list()).toContainEqual({ name: 'etcd-1.db.part', bytes: 0, changedMs: 0 });
  });

  it('fails when the service omits modification times', async () => {
    service.interceptRequest = ({ query }) =>
      query.has('list-type')
        ? {
            status: 200,
            body: '<ListBucketResult><Contents><Key>deep er/etcd-1.run</Key><Size>1</Size></Contents></ListBucketResult>',
          }
        : undefined;
    expect(await failure(bucket().list())).toContain('does not report modification times');
  });
});

describe('S3 storage: transient errors', () => {
  const upload = async (): Promise<string> => {
    const staged = await bucket().stage('etcd-x.db');
    staged.file.write(Buffer.alloc(piece + 1, 'a'), 0);
    const how = await failure(staged.keep());
    if (how !== 'none') await staged.abandon();
    return how;
  };
  /** Returns an interceptor that replaces the response to the first matching request only. */
  const once = (
    fits: (asked: FakeS3Request) => boolean,
    answer: FakeS3Response | 'cut',
  ): FakeS3Server['interceptRequest'] => {
    let done = false;
    return (asked) => (done || !fits(asked) ? undefined : ((done = true), answer));
  };
  const isPart = ({ query }: FakeS3Request): boolean => query.get('partNumber') === '2';
  const isCompletion = ({ method, query }: FakeS3Request): boolean => method === 'POST' && query.has('uploadId');

  it.each<readonly [string, (asked: FakeS3Request) => boolean, FakeS3Response | 'cut']>([
    ['a RequestTimeout on a part upload', isPart, { status: 400, body: errorXml('RequestTimeout') }],
    ['too many requests', isPart, { status: 503, body: errorXml('SlowDown') }],
    ['a dropped connection', isPart, 'cut'],
    ['a completion with status 200 and an error body', isCompletion, { status: 200, body: errorXml('InternalError') }],
    ['a completion that fails', isCompletion, { status: 500, body: errorXml('InternalError') }],
  ])('retries the request after %s', async (_what, fits, answer) => {
    service.interceptRequest = once(fits, answer);
    expect(await upload()).toBe('none');
    expect([service.files.get('deep er/etcd-x.db')?.length, service.uploads.size, pauses]).toEqual([
      piece + 1,
      0,
      [500],
    ]);
  });

  it('confirms a multipart upload with HEAD when the completion response was lost', async () => {
    service.interceptResponse = once(isCompletion, 'cut');
    expect(await upload()).toBe('none');
    expect(service.requests.slice(-2)).toEqual(['POST deep er/etcd-x.db uploadId', 'HEAD deep er/etcd-x.db']);
  });

  it('fails with NoSuchUpload when someone else aborted the multipart upload', async () => {
    service.interceptRequest = (asked) => {
      if (isCompletion(asked)) service.uploads.clear();
      return undefined;
    };
    expect(await upload()).toBe(`${place}, etcd-x.db: NoSuchUpload`);
  });

  it.each([-3, 26])("retries with the service's time when the local clock is %d hours off", async (hours) => {
    nowMs = () => Date.now() + hours * 3_600_000;
    const b = bucket();
    await b.write('a', Buffer.alloc(1));
    await b.write('b', Buffer.alloc(1));
    expect([service.requests.length, service.files.size]).toEqual([3, 2]);
  });

  /** Creates a storage that calls `token` for a session token each time it loads credentials. */
  const withSessions = (token: () => string): S3Storage => {
    const loadCredentials = async (): Promise<S3Credentials> => ({
      accessKeyId: 'id',
      secretAccessKey: 'secret',
      sessionToken: token(),
    });
    return new S3Storage(place, { ...usual, loadCredentials }, new RealDisk(), { time });
  };

  it.each([
    [400, 'ExpiredToken'],
    [400, ''],
    [401, 'Unauthorized'],
    [403, 'InvalidAccessKeyId'],
  ])('credentials that are refused with %d %s are reloaded once', async (status, code) => {
    let loads = 0;
    const b = withSessions(() => `t${++loads}`);
    service.interceptRequest = ({ headers }) =>
      headers['x-amz-security-token'] === 't3' ? undefined : { status, body: code && errorXml(code) };
    expect(await failure(b.write('a', Buffer.alloc(1)))).not.toBe('none');
    expect(loads).toBe(2);
    await b.write('a', Buffer.alloc(1));
    expect([loads, pauses]).toEqual([3, []]);
  });

  it('does not retry reading an archived object, and suggests restore-object', async () => {
    service.interceptRequest = () => ({ status: 403, body: errorXml('InvalidObjectState') });
    await expect(bucket().read('a')).rejects.toThrow(
      withReason('s3ObjectArchived', 'InvalidObjectState', 'restore-object'),
    );
    expect(service.requests).toHaveLength(1);
  });
});

describe('S3 storage: unavailable service', () => {
  it.each([500, 503, 429])('retries status %d four times with exponential backoff', async (status) => {
    let left = 4;
    service.interceptRequest = () => (left-- > 0 ? { status } : undefined);
    await bucket().write('a', Buffer.alloc(1));
    expect([service.requests.length, pauses]).toEqual([5, [500, 1000, 2000, 4000]]);
    left = 5;
    expect(await failure(bucket().write('a', Buffer.alloc(1)))).toBe(`${place}, a: status ${status}`);
    expect(service.requests).toHaveLength(10);
  });

  it('reports ECONNREFUSED after four retries', async () => {
    expect(await failure(bucket({}, await settingsOf(`http://${unreachableEndpoint}`)).read('a'))).toBe(
      `http://${unreachableEndpoint} does not answer: connect ECONNREFUSED ${unreachableEndpoint}`,
    );
    expect(pauses).toHaveLength(4);
  });

  it('sends no reads after the stop signal, and tries a cleanup delete only once', async () => {
    const stop = new AbortController();
    const b = bucket({ stop: stop.signal });
    stop.abort(new Error('stopped'));
    expect([await failure(b.read('a')), service.requests]).toEqual(['stopped', []]);
    service.interceptRequest = () => ({ status: 500 });
    expect([await failure(b.remove('a')), service.requests]).toEqual([`${place}, a: status 500`, ['DELETE deep er/a']]);
  });
});

it('S3 storage lists 100,000 files within 3 s of CPU time', { timeout: 240_000 }, async () => {
  const entry = (n: number): string =>
    `<Contents><Key>deep+er/etcd-20260102T030405Z-0a1b2c3d.${n}-${n}.changes</Key><LastModified>2026-01-02T03:04:05.000Z</LastModified><ETag>&quot;${'0'.repeat(32)}&quot;</ETag><Size>1</Size><StorageClass>STANDARD</StorageClass></Contents>`;
  const pages = Array.from({ length: 100 }, (_, page) => {
    const entries = Array.from({ length: 1000 }, (_, i) => entry(page * 1000 + i)).join('');
    return `<ListBucketResult><IsTruncated>${page < 99}</IsTruncated><NextContinuationToken>${page + 1}</NextContinuationToken>${entries}<EncodingType>url</EncodingType></ListBucketResult>`;
  });
  service.interceptRequest = ({ query }) =>
    query.has('list-type') ? { status: 200, body: pages[Number(query.get('continuation-token'))] ?? '' } : undefined;
  const before = process.cpuUsage();
  expect((await bucket().list()).length).toBe(100_000);
  expect(process.cpuUsage(before).user / 1e6).toBeLessThan(3);
});
