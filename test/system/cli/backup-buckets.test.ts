// Tests `backup` against several S3 services: versitygw (lists object names unencoded), moto (encodes them), and a mock
// that denies deletion.
// @module-tag slow
import { beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import {
  type MemberProcess,
  startSingleMember,
  launcher,
  program,
  type RunResult,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { errorXml, FakeS3Server } from '../../support/backup/fake-s3.ts';
import { startMotoServer, startS3Server, s3Environment } from '../../support/backup/s3.ts';

const temp = scratch();
let member: MemberProcess & { remove(): Promise<void> };

beforeAll(async () => {
  member = await startSingleMember();
  const client = connect({ endpoints: [member.endpoint] });
  // Write enough data to need a multipart upload.
  for (let i = 0; i < 20; i++) await client.put(`k${i}`, Buffer.alloc(1_000_000, i));
  client.close();
});

const backup = (env: Readonly<Record<string, string>>, ...words: string[]): Promise<RunResult> =>
  run(launcher, [program, 'backup', ...words], {
    cwd: temp.dir,
    env: { ...env, ETCDCTL_ENDPOINTS: member.endpoint },
    timeoutMs: 60_000,
  });

const services = { versitygw: () => startS3Server(temp.dir), moto: startMotoServer };
const programs = { versitygw: 'versitygw', moto: 'moto_server' };

it.each(['versitygw', 'moto'] as const)(
  'backup lists and verifies backups on %s under a prefix with special characters',
  { timeout: 120_000 },
  async (kind) => {
    if (referenceProgram(programs[kind]) === undefined) return;
    const server = await services[kind]();
    const env = server?.env ?? {};
    const at = `s3://bucket/r&d o'b/100% "é"<+`;
    try {
      const first = await backup(env, 'run', `--to=${at}`);
      expect(first, first.stderr).toMatchObject({ code: 0 });
      const second = await backup(env, 'run', `--to=${at}`, '--keep=1h');
      expect(second, second.stderr).toMatchObject({ code: 0, stderr: 'removed 1 old backup\n' });
      expect(await backup(env, 'list', `--from=${at}`)).toMatchObject({ code: 0, stdout: second.stdout });
      expect(await backup(env, 'verify', `--from=${at}`)).toMatchObject({
        code: 0,
        stdout: `${second.stdout.split(',')[0]}: sound\n`,
      });
    } finally {
      await server?.remove();
    }
  },
);

it('backup run works on an S3 bucket without delete permission', { timeout: 60_000 }, async () => {
  const service = new FakeS3Server();
  await service.listen();
  service.interceptRequest = ({ method }) =>
    method === 'DELETE' ? { status: 403, body: errorXml('AccessDenied') } : undefined;
  const env = s3Environment(service.endpoint, { id: 'a', secret: 'b' });
  try {
    // The mock S3 service reports old modification times, so the second backup treats the `.run` marker file left by
    // the first as stale.
    for (let i = 0; i < 2; i++) {
      const made = await backup(env, 'run', '--to=s3://bkt/x');
      expect(made, made.stderr).toMatchObject({ code: 0 });
    }
    expect((await backup(env, 'list', '--from=s3://bkt/x')).stdout.split('\n')).toHaveLength(3);
  } finally {
    await service.close();
  }
});
