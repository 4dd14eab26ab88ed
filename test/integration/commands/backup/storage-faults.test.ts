// Tests that the backup commands tell a bucket that does not answer, or refuses, from a corrupt backup.
import { existsSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { errorXml, type FakeS3Response, FakeS3Server } from '../../../support/backup/fake-s3.ts';
import { s3Environment } from '../../../support/backup/s3.ts';
import { CliFixture, type CliResult } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const tmp = scratch();
const location = 's3://bkt/etcd';
const denied: FakeS3Response = { status: 403, body: errorXml('AccessDenied') };
let cli: CliFixture;
let service: FakeS3Server;
let [older, newer] = ['', ''];
let twoBackups: ReadonlyMap<string, Buffer>;

function backup(words: readonly string[]): Promise<CliResult> {
  const place = `${words[0] === 'run' ? '--to' : '--from'}=${location}`;
  const keys = { id: 'id', secret: 'secret' };
  return cli.run(['backup', ...words, place], { env: s3Environment(service.endpoint, keys) });
}

async function restore(words: readonly string[] = []): Promise<CliResult & { isCreated: boolean }> {
  const dir = join(mkdtempSync(join(tmp.dir, 'd')), 'data');
  return { ...(await backup(['restore', `--data-dir=${dir}`, ...words])), isCreated: existsSync(dir) };
}

const takeBackup = async (): Promise<string> => (await backup(['run'])).stdout.split(',')[0] ?? '';
const manifestKey = (name: string): string => `etcd/${name.replace(/db$/, 'json')}`;
function failReads(pattern: string, response: FakeS3Response): void {
  service.interceptRequest = ({ method, key }) => (method === 'GET' && key.includes(pattern) ? response : undefined);
}

beforeAll(async () => {
  cli = await CliFixture.open();
  service = new FakeS3Server();
  await service.listen();
  const take = async (value: string): Promise<string> => {
    await cli.put({ key: value });
    return takeBackup();
  };
  older = await take('old');
  const second = Math.floor(Date.now() / 1000);
  await until('the next second, which names the next backup', () => Date.now() >= (second + 1) * 1000);
  newer = await take('new');
  twoBackups = service.files;
  await service.close();
}, 60_000);
beforeEach(async () => {
  service = new FakeS3Server();
  for (const [key, bytes] of twoBackups) service.files.set(key, bytes);
  await service.listen();
});
afterEach(() => service.close());

it.each([
  ['throttled', { status: 503, body: errorXml('SlowDown') }],
  ['refused', denied],
  ['reported missing by a proxy', { status: 404, body: 'Not Found' }],
])(
  'a restore fails instead of using an older backup if the newest manifest is %s',
  { timeout: 60_000 },
  async (_, response) => {
    failReads(manifestKey(newer), response);
    const failed = await restore();
    expect(failed).toMatchObject({ code: 1, isCreated: false });
    expect(failed.stderr).toContain(`--backup=${older} --revision=2`);
    // The unread backup may be that of a recovered cluster.
    const restored = await restore([`--backup=${older}`, '--revision=2']);
    expect(restored).toMatchObject({ code: 0, stdout: expect.stringContaining('revision 2000000002') });
  },
);

it.each([[['verify', '--max-age=1h']], [['show', 'key']]])(
  '`backup %s` fails if the newest manifest is refused',
  async (words) => {
    expect((await backup(words)).code).toBe(0);
    failReads(manifestKey(newer), denied);
    expect(await backup(words)).toMatchObject({ code: 1, stdout: '' });
  },
);

it('a corrupt newest manifest fails a restore, which names the flags that override that', async () => {
  service.files.set(manifestKey(newer), Buffer.from('{'));
  const failed = await restore();
  expect(failed).toMatchObject({ code: 1, isCreated: false });
  const [, flags = ''] = /pass (.*) to restore from/.exec(failed.stderr) ?? [];
  expect((await restore(flags.split(' '))).stdout).toContain(`${older} restored`);
});

it.each(['refused', 'corrupt'])('an older manifest that is %s blocks nothing', async (fault) => {
  if (fault === 'refused') failReads(manifestKey(older), denied);
  else service.files.set(manifestKey(older), Buffer.from('{'));
  expect((await restore()).stdout).toContain(`${newer} restored`);
  expect((await backup(['verify', '--max-age=1h'])).code).toBe(0);
});

it.each([[['show', 'key']], [['verify']], [['verify', '--max-age=1h']], [['run', '--keep=1d']]])(
  '`backup %s` reports the refusal, not a missing backup, if no manifest can be read',
  async (words) => {
    failReads('.json', denied);
    const { code, stderr } = await backup(words);
    expect(code).toBe(1);
    expect(stderr).toMatch(/^Error: .*AccessDenied/m);
  },
);

it.each(['.run', '.db', '.json'])(
  'a backup to a write-once bucket survives a lost reply for its %s file',
  async (kind) => {
    service.interceptRequest = ({ method, key }) =>
      ['PUT', 'DELETE'].includes(method) && service.files.has(key) ? denied : undefined;
    service.interceptResponse = ({ method, key }) => (method === 'PUT' && key.endsWith(kind) ? 'cut' : undefined);
    const { code, stdout, stderr } = await backup(['run']);
    expect(code, stderr).toBe(0);
    expect((await backup(['verify', stdout.split(',')[0] ?? ''])).code).toBe(0);
  },
);

it('`history --from` fails if the newest manifest is refused', async () => {
  const env = s3Environment(service.endpoint, { id: 'id', secret: 'secret' });
  const history = (): Promise<CliResult> => cli.run(['history', 'key', `--from=${location}`], { env });
  expect((await history()).code).toBe(0);
  failReads(manifestKey(newer), denied);
  expect(await history()).toMatchObject({ code: 1, stdout: '' });
});

it('a backup fails if the bucket refuses a file that it does not have', async () => {
  service.interceptRequest = ({ method, key }) => (method === 'PUT' && key.endsWith('.json') ? denied : undefined);
  expect((await backup(['run'])).code).toBe(1);
});

it('`run --whole-every` and `verify --max-age` warn of a full backup in an archive class', async () => {
  expect((await backup(['verify', '--max-age=1h'])).stderr).toBe('');
  const full = await takeBackup();
  service.archived.add(`etcd/${full}`);
  for (const words of [
    ['run', '--whole-every=24h'],
    ['verify', '--max-age=1h'],
  ])
    expect(await backup(words)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(`${full}, which is in an archive storage class`) as string,
    });
});

it('`verify --max-age --cluster-id` reads only the newest manifests if they are fresh', async () => {
  for (let day = 10; day < 30; day++)
    service.files.set(`etcd/etcd-202001${day}T000000Z-0a1b2c3d.json`, Buffer.from('{'));
  const { clusterId } = JSON.parse(String(service.files.get(manifestKey(newer))));
  expect((await backup(['verify', '--max-age=1h', `--cluster-id=${clusterId}`])).code).toBe(0);
  expect(service.requests.filter((line) => line.endsWith('.json'))).toHaveLength(4);
});

it('`run --whole-every` works if the service refuses reads of missing objects', async () => {
  const full = await takeBackup();
  service.interceptRequest = ({ method, key }) =>
    ['GET', 'HEAD'].includes(method) && key.includes('etcd-') && !service.files.has(key) ? denied : undefined;
  expect(await backup(['run', '--whole-every=24h'])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(`it needs ${full}`) as string,
  });
});
