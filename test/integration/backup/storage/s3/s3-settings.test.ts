// Tests how S3 settings are resolved from flags, environment variables and AWS configuration files.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { resolveS3Settings } from '../../../../../src/backup/storage/s3/s3-settings.ts';
import { scratch } from '../../../../support/member.ts';
import { withReason } from '../../../../support/error-reason.ts';

const tmp = scratch();
const files = { AWS_CONFIG_FILE: join(tmp.dir, 'config'), AWS_SHARED_CREDENTIALS_FILE: join(tmp.dir, 'credentials') };
const keys = { ...files, AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' };

describe('resolveS3Settings: bucket URL', () => {
  const urlOf = async (place: string, endpoint = '', env = {}): Promise<string> =>
    (await resolveS3Settings(place, endpoint, { ...keys, ...env })).bucketUrl;

  it('defaults to the AWS endpoint of the configured region', async () => {
    expect(await urlOf('s3://bkt/x')).toBe('https://bkt.s3.us-east-1.amazonaws.com');
    expect(await urlOf('s3://bkt', '', { AWS_REGION: 'eu-west-1' })).toBe('https://bkt.s3.eu-west-1.amazonaws.com');
    expect(await urlOf('s3://bkt', '', { AWS_DEFAULT_REGION: 'cn-north-1' })).toBe(
      'https://bkt.s3.cn-north-1.amazonaws.com.cn',
    );
    expect(await urlOf('s3://b.1')).toBe('https://s3.us-east-1.amazonaws.com/b.1');
    expect(await urlOf('s3://Old_1/x')).toBe('https://s3.us-east-1.amazonaws.com/Old_1');
  });

  it('takes a custom endpoint from the flag before the environment', async () => {
    const env = { AWS_ENDPOINT_URL: 'http://a:1/', AWS_ENDPOINT_URL_S3: 'http://b:2' };
    expect(await urlOf('s3://bkt', 'https://c/s3/', env)).toBe('https://c/s3/bkt');
    expect(await urlOf('s3://bkt', '', env)).toBe('http://b:2/bkt');
    expect(await urlOf('s3://bkt', '', { AWS_ENDPOINT_URL: 'http://a:1/' })).toBe('http://a:1/bkt');
    expect(await urlOf('s3://my_backups', 'http://c')).toBe('http://c/my_backups');
    await expect(urlOf('s3://bkt', 'c:9000')).rejects.toThrow('is not a valid');
    await expect(urlOf('s3://bkt', 'https://id:secret@c')).rejects.toThrow(
      /^the S3 endpoint https:\/\/c is not a valid/,
    );
  });

  it('takes the endpoint from the AWS profile with the precedence of the AWS tools', async () => {
    const url = (config: string, credentials = '', env = {}): Promise<string> => {
      writeFileSync(files.AWS_CONFIG_FILE, config);
      writeFileSync(files.AWS_SHARED_CREDENTIALS_FILE, credentials);
      return urlOf('s3://bkt', '', env);
    };
    const general = 'endpoint_url = http://general:1\n';
    const services = `[default]\nservices = mine\n${general}[services mine]\nec2 =\n  endpoint_url = http://ec2:1\n`;
    expect(await url(`[default]\n${general}`)).toBe('http://general:1/bkt');
    expect(await url('', `[default]\n${general}`)).toBe('http://general:1/bkt');
    expect(await url(`[profile other]\nnote = a value\n  of two lines\n[default]\n${general}`)).toBe(
      'http://general:1/bkt',
    );
    expect(await url(`[default]\nregion = r ; why\n  ${general}`)).toBe('http://general:1/bkt');
    expect(await url(`[default]\n${general}[profile old] text\nmy key = a\nendpoint_url = http://old:1`)).toBe(
      'http://general:1/bkt',
    );
    for (const above of ['  s3 =\n    addressing_style = path\n', '  region =\n'])
      expect(await url(`[default]\n${above}  ${general}`)).toBe('http://general:1/bkt');
    expect(await url(services)).toBe('http://general:1/bkt');
    expect(await url(`${services}S3 =\n  # its own\n  Endpoint_URL: http://s3:1\n`)).toBe('http://s3:1/bkt');
    expect(await url(`[default]\n${general}`, '', { AWS_ENDPOINT_URL: 'http://variable:1' })).toBe(
      'http://variable:1/bkt',
    );
    const ignored = { AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true', AWS_ENDPOINT_URL: 'http://variable:1' };
    expect(await url(`[default]\n${general}`, '', ignored)).toBe('https://bkt.s3.us-east-1.amazonaws.com');
    expect(await url(`[default]\n${general}ignore_configured_endpoint_urls = true`)).toBe(
      'https://bkt.s3.us-east-1.amazonaws.com',
    );
    expect(await url(`[default]\n${general}s3 =\n  addressing_style = virtual\n`)).toBe('http://bkt.general:1');
    expect(await url('[default]\nregion = eu-west-1\ns3 =\n  addressing_style = path\n')).toBe(
      'https://s3.eu-west-1.amazonaws.com/bkt',
    );
    expect(await url('[default]\nuse_fips_endpoint = true\nuse_dualstack_endpoint = true\n')).toBe(
      'https://bkt.s3-fips.dualstack.us-east-1.amazonaws.com',
    );
  });

  it('rejects an ambiguous or malformed AWS config file', async () => {
    const wrong: readonly (readonly [string, object, string])[] = [
      ['[profile a]\nendpoint_url = http://a:1\n', { AWS_PROFILE: 'A' }, 'there is no profile A'],
      ['[default]\nendpoint_url http://a:1\n', {}, 'config cannot be read: line 2'],
      ['endpoint_url = http://a:1\n', {}, 'line 1 is not'],
      ['[default]\nexport AWS_REGION=r\n', {}, 'line 2'],
      ['', { AWS_CONFIG_FILE: tmp.dir }, 'cannot be read'],
      ['', { AWS_REGION: 'a.example/' }, 'is not a valid region'],
    ];
    for (const [config, env, text] of wrong) {
      writeFileSync(files.AWS_CONFIG_FILE, config);
      await expect(urlOf('s3://bkt', '', env), config).rejects.toThrow(text);
    }
    // A malformed config file is ignored if flags and environment variables supply the settings.
    writeFileSync(files.AWS_CONFIG_FILE, 'nonsense');
    expect(await urlOf('s3://bkt', 'http://a:1')).toBe('http://a:1/bkt');
    writeFileSync(files.AWS_CONFIG_FILE, '');
  });

  it('rejects a prefix with "." or ".." segments', async () => {
    for (const place of ['s3://bkt/..', 's3://bkt/x/../y', 's3://bkt/./x', 's3://bkt/x/./'])
      await expect(resolveS3Settings(place, '', keys), place).rejects.toThrow(withReason('dotSegmentInPrefix', place));
    expect((await resolveS3Settings('s3://bkt/..x/.y', '', keys)).prefix).toBe('..x/.y/');
  });

  it('normalizes the prefix and rejects a URL without a valid bucket', async () => {
    for (const [place, prefix] of Object.entries({ 's3://bkt': '', 's3://bkt/': '', 's3://bkt/a/b//': 'a/b/' }))
      expect((await resolveS3Settings(place, '', keys)).prefix).toBe(prefix);
    for (const place of ['s3://', 's3:///x', 's3://../x', 's3://id:secret/x'])
      await expect(resolveS3Settings(place, '', keys), place).rejects.toThrow(withReason('bucketNotSpecified'));
  });
});

describe('resolveS3Settings: credentials', () => {
  const loaded = async (settings: ReturnType<typeof resolveS3Settings>): Promise<object> => ({
    ...(await settings),
    ...(await (await settings).loadCredentials()),
  });

  it('come from environment variables, then from the shared AWS files', async () => {
    await expect(resolveS3Settings('s3://bkt', '', files)).rejects.toThrow(withReason('s3CredentialsNotFound'));
    expect(await loaded(resolveS3Settings('s3://bkt', '', { ...keys, AWS_SESSION_TOKEN: 't' }))).toMatchObject({
      accessKeyId: 'id',
      sessionToken: 't',
    });
    writeFileSync(
      files.AWS_SHARED_CREDENTIALS_FILE,
      '[default]\naws_access_key_id=a\naws_secret_access_key = b==\n\n[ other ]\naws_session_token=c\n',
    );
    writeFileSync(
      files.AWS_CONFIG_FILE,
      '[profile other]\nregion = r-2\naws_access_key_id=d\naws_secret_access_key=e\naws_session_token=f\n',
    );
    expect(await loaded(resolveS3Settings('s3://bkt', '', files))).toMatchObject({
      accessKeyId: 'a',
      secretAccessKey: 'b==',
      region: 'us-east-1',
    });
    const other = { accessKeyId: 'd', secretAccessKey: 'e', sessionToken: 'c', region: 'r-2' };
    expect(await loaded(resolveS3Settings('s3://bkt', '', { ...files, AWS_PROFILE: 'other' }))).toMatchObject(other);
  });

  const from = (config: string, credentials: string | Buffer = '', env = {}): ReturnType<typeof resolveS3Settings> => {
    writeFileSync(files.AWS_CONFIG_FILE, config);
    writeFileSync(files.AWS_SHARED_CREDENTIALS_FILE, credentials);
    return resolveS3Settings('s3://bkt', 'http://a:1', { ...files, ...env });
  };

  it('are parsed from the INI syntax variants that the AWS tools accept', async () => {
    const read = { accessKeyId: 'a', secretAccessKey: 'b=:#;c', sessionToken: 't' };
    for (const file of [
      '[default]\n  AWS_ACCESS_KEY_ID = a\n  Aws_Secret_Access_Key: b=:#;c\n  aws_session_token=t # until noon\n',
      '\uFEFF# keys\r\n[default]\r\naws_access_key_id=a\r\n\r\naws_secret_access_key=b=:#;c\r\naws_security_token=t\r\n',
      Buffer.from(
        '\uFEFF[default]\r\naws_access_key_id=a\r\naws_secret_access_key=b=:#;c\r\naws_session_token=t',
        'utf16le',
      ),
    ])
      expect(await loaded(from('', file))).toMatchObject(read);
    expect(
      await loaded(
        from('[profile "x y"]\nregion = there', '[x y]\naws_access_key_id=a\naws_secret_access_key=b', {
          AWS_PROFILE: 'x y',
        }),
      ),
    ).toMatchObject({
      accessKeyId: 'a',
      region: 'there',
    });
  });

  it('are never mixed from two sections of one name', async () => {
    const key = (id: string): string => `aws_access_key_id=${id}\naws_secret_access_key=secret\n`;
    const read = (config: string, credentials: string) => loaded(from(config, credentials, { AWS_PROFILE: 'b' }));
    expect(await read(`[profile b]\n${key('old')}aws_session_token=stale`, `[b]\n${key('new')}`)).toMatchObject({
      accessKeyId: 'new',
      sessionToken: undefined,
    });
    expect(await read('', `[b]\n${key('right')}[profile b]\n${key('wrong')}`)).toMatchObject({ accessKeyId: 'right' });
    expect(await read(`[profile b]\n${key('right')}[b]\n${key('wrong')}`, '')).toMatchObject({ accessKeyId: 'right' });
  });

  it('come from a credential_process as it is written, without waiting for a daemon that it starts', async () => {
    const running = join(tmp.dir, 'running');
    writeFileSync(running, '');
    onTestFinished(() => rmSync(running));
    const daemon = `while [ -e ${running} ]; do sleep 0.1; done >/dev/null &`;
    const json = '{"Version":1,"AccessKeyId":"a ;b #c %41","SecretAccessKey":"q"}';
    const settings = from(`[default]\ncredential_process = ${daemon} echo '${json}' # why\n`);
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'a ;b #c %41' });
  });

  it('come from running credential_process again on each load', async () => {
    const count = join(tmp.dir, 'count');
    writeFileSync(count, '');
    const json =
      '{"Version":1,"AccessKeyId":"p\'"$(wc -c <"$F")"\'","SecretAccessKey":"q","SessionToken":"r"}'.replaceAll(
        '$F',
        count,
      );
    const settings = from(`[default]\ncredential_process = printf x >>"${count}" ; printf '%s' '${json}'\n`);
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'p1', secretAccessKey: 'q', sessionToken: 'r' });
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'p2' });
    for (const [command, text] of [
      ['exit 3', 'failed (exit status 3)'],
      ['echo key', 'invalid JSON'],
      ['echo {}', 'did not return Version 1'],
    ] as const)
      await expect(loaded(from(`[default]\ncredential_process = ${command}\n`))).rejects.toThrow(text);
  });

  it('are no longer awaited from credential_process after the stop signal, whose error hides the command', async () => {
    const { loadCredentials } = await from('[default]\ncredential_process = exec env TOKEN=hush sleep 100\n');
    await expect(loadCredentials(AbortSignal.timeout(100))).rejects.toThrow(/^(?!.*hush).*did not finish in time/s);
  });

  it('are read again from a file that has changed', async () => {
    const keysOf = (id: string): string => `[default]\naws_access_key_id=${id}\naws_secret_access_key=b\n`;
    const settings = from('', keysOf('old'));
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'old' });
    writeFileSync(files.AWS_SHARED_CREDENTIALS_FILE, keysOf('new'));
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'new' });
  });

  it('are rejected when incomplete or when the profile needs an unsupported source', async () => {
    const static_ = 'aws_access_key_id=a\naws_secret_access_key=b\n';
    await expect(from(`[default]\nrole_arn = arn:x\n${static_}`)).rejects.toThrow('source_profile');
    await expect(from('[default]\nlogin_session = s\n')).rejects.toThrow('credential_process');
    await expect(from('', '', { AWS_WEB_IDENTITY_TOKEN_FILE: '/t' })).rejects.toThrow('AWS_ROLE_ARN');
    await expect(from('', `[default]\n${static_}`, { AWS_ACCESS_KEY_ID: 'x' })).rejects.toThrow(
      withReason('s3SecretKeyMissing', 'AWS_SECRET_ACCESS_KEY'),
    );
    expect(await loaded(from('[default]\nsso_session = s\n', `[default]\n${static_}`))).toMatchObject({
      accessKeyId: 'a',
    });
  });
});
