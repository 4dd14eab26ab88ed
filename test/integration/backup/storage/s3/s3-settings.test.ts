// Tests how S3 settings are resolved from flags, environment variables and AWS configuration files.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseAwsConfigSections } from '../../../../../src/backup/storage/s3/s3-profile.ts';
import { resolveS3Settings } from '../../../../../src/backup/storage/s3/s3-settings.ts';
import { scratch } from '../../../../support/member.ts';
import { withReason } from '../../../../support/error-reason.ts';

const tmp = scratch();
const files = { AWS_CONFIG_FILE: join(tmp.dir, 'config'), AWS_SHARED_CREDENTIALS_FILE: join(tmp.dir, 'credentials') };
const keys = { ...files, AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' };

describe('resolveS3Settings: bucket URL', () => {
  const urlOf = (place: string, endpoint = '', env = {}): string =>
    resolveS3Settings(place, endpoint, { ...keys, ...env }).bucketUrl;

  it('defaults to the AWS endpoint of the configured region', () => {
    expect(urlOf('s3://bkt/x')).toBe('https://bkt.s3.us-east-1.amazonaws.com');
    expect(urlOf('s3://bkt', '', { AWS_REGION: 'eu-west-1' })).toBe('https://bkt.s3.eu-west-1.amazonaws.com');
    expect(urlOf('s3://bkt', '', { AWS_DEFAULT_REGION: 'cn-north-1' })).toBe(
      'https://bkt.s3.cn-north-1.amazonaws.com.cn',
    );
    expect(urlOf('s3://b.1')).toBe('https://s3.us-east-1.amazonaws.com/b.1');
    expect(urlOf('s3://Old_1/x')).toBe('https://s3.us-east-1.amazonaws.com/Old_1');
  });

  it('takes a custom endpoint from the flag before the environment', () => {
    const env = { AWS_ENDPOINT_URL: 'http://a:1/', AWS_ENDPOINT_URL_S3: 'http://b:2' };
    expect(urlOf('s3://bkt', 'https://c/s3/', env)).toBe('https://c/s3/bkt');
    expect(urlOf('s3://bkt', '', env)).toBe('http://b:2/bkt');
    expect(urlOf('s3://bkt', '', { AWS_ENDPOINT_URL: 'http://a:1/' })).toBe('http://a:1/bkt');
    expect(urlOf('s3://my_backups', 'http://c')).toBe('http://c/my_backups');
    expect(() => urlOf('s3://bkt', 'c:9000')).toThrow('is not a valid');
    expect(() => urlOf('s3://bkt', 'https://id:secret@c')).toThrow(/^the S3 endpoint https:\/\/c is not a valid/);
  });

  it('takes the endpoint from the AWS profile with the precedence of the AWS tools', () => {
    const url = (config: string, credentials = '', env = {}): string => {
      writeFileSync(files.AWS_CONFIG_FILE, config);
      writeFileSync(files.AWS_SHARED_CREDENTIALS_FILE, credentials);
      return urlOf('s3://bkt', '', env);
    };
    const general = 'endpoint_url = http://general:1\n';
    const services = `[default]\nservices = mine\n${general}[services mine]\nec2 =\n  endpoint_url = http://ec2:1\n`;
    expect(url(`[default]\n${general}`)).toBe('http://general:1/bkt');
    expect(url('', `[default]\n${general}`)).toBe('http://general:1/bkt');
    expect(url(`[profile other]\nnote = a value\n  of two lines\n[default]\n${general}`)).toBe('http://general:1/bkt');
    expect(url(services)).toBe('http://general:1/bkt');
    expect(url(`${services}S3 =\n  # its own\n  Endpoint_URL: http://s3:1\n`)).toBe('http://s3:1/bkt');
    expect(url(`[default]\n${general}`, '', { AWS_ENDPOINT_URL: 'http://variable:1' })).toBe('http://variable:1/bkt');
    const ignored = { AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true', AWS_ENDPOINT_URL: 'http://variable:1' };
    expect(url(`[default]\n${general}`, '', ignored)).toBe('https://bkt.s3.us-east-1.amazonaws.com');
    expect(url(`[default]\n${general}ignore_configured_endpoint_urls = true`)).toBe(
      'https://bkt.s3.us-east-1.amazonaws.com',
    );
    expect(url(`[default]\n${general}s3 =\n  addressing_style = virtual\n`)).toBe('http://bkt.general:1');
    expect(url('[default]\nregion = eu-west-1\ns3 =\n  addressing_style = path\n')).toBe(
      'https://s3.eu-west-1.amazonaws.com/bkt',
    );
    expect(url('[default]\nuse_fips_endpoint = true\nuse_dualstack_endpoint = true\n')).toBe(
      'https://bkt.s3-fips.dualstack.us-east-1.amazonaws.com',
    );
  });

  it('rejects an ambiguous or malformed AWS config file', () => {
    const wrong: readonly (readonly [string, object, string])[] = [
      ['[profile a]\nendpoint_url = http://a:1\n', { AWS_PROFILE: 'A' }, 'there is no profile A'],
      ['[default]\nendpoint_url http://a:1\n', {}, 'line 2 of'],
      ['endpoint_url = http://a:1\n', {}, 'line 1 of'],
      ['[default]\nregion = r\n  endpoint_url = http://a:1\n', {}, 'indented further than region'],
      ['', { AWS_CONFIG_FILE: tmp.dir }, 'cannot be read'],
      ['', { AWS_REGION: 'a.example/' }, 'is not a valid region'],
    ];
    for (const [config, env, text] of wrong) {
      writeFileSync(files.AWS_CONFIG_FILE, config);
      expect(() => urlOf('s3://bkt', '', env), config).toThrow(text);
    }
    // A malformed config file is ignored if flags and environment variables supply the settings.
    writeFileSync(files.AWS_CONFIG_FILE, 'nonsense');
    expect(urlOf('s3://bkt', 'http://a:1')).toBe('http://a:1/bkt');
    writeFileSync(files.AWS_CONFIG_FILE, '');
  });

  it('rejects a prefix with "." or ".." segments', () => {
    for (const place of ['s3://bkt/..', 's3://bkt/x/../y', 's3://bkt/./x', 's3://bkt/x/./'])
      expect(() => resolveS3Settings(place, '', keys), place).toThrow(withReason('dotSegmentInPrefix', place));
    expect(resolveS3Settings('s3://bkt/..x/.y', '', keys).prefix).toBe('..x/.y/');
  });

  it('normalizes the prefix and rejects a URL without a valid bucket', () => {
    for (const [place, prefix] of Object.entries({ 's3://bkt': '', 's3://bkt/': '', 's3://bkt/a/b//': 'a/b/' }))
      expect(resolveS3Settings(place, '', keys).prefix).toBe(prefix);
    for (const place of ['s3://', 's3:///x', 's3://../x', 's3://id:secret/x'])
      expect(() => resolveS3Settings(place, '', keys), place).toThrow(withReason('bucketNotSpecified'));
  });
});

describe('resolveS3Settings: credentials', () => {
  const loaded = async (settings: ReturnType<typeof resolveS3Settings>): Promise<object> => ({
    ...settings,
    ...(await settings.loadCredentials()),
  });

  it('come from environment variables, then from the shared AWS files', async () => {
    expect(() => resolveS3Settings('s3://bkt', '', files)).toThrow(withReason('s3CredentialsNotFound'));
    expect(await loaded(resolveS3Settings('s3://bkt', '', { ...keys, AWS_SESSION_TOKEN: 't' }))).toMatchObject({
      accessKeyId: 'id',
      sessionToken: 't',
    });
    writeFileSync(
      files.AWS_SHARED_CREDENTIALS_FILE,
      '[default]\naws_access_key_id=a\naws_secret_access_key = b==\n\n[ other ]\naws_access_key_id=c\n',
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
    const other = { accessKeyId: 'd', secretAccessKey: 'e', sessionToken: 'f', region: 'r-2' };
    expect(await loaded(resolveS3Settings('s3://bkt', '', { ...files, AWS_PROFILE: 'other' }))).toMatchObject(other);
  });

  const from = (config: string, credentials = '', env = {}): ReturnType<typeof resolveS3Settings> => {
    writeFileSync(files.AWS_CONFIG_FILE, config);
    writeFileSync(files.AWS_SHARED_CREDENTIALS_FILE, credentials);
    return resolveS3Settings('s3://bkt', 'http://a:1', { ...files, ...env });
  };

  it('are parsed from the INI syntax variants that the AWS tools accept', async () => {
    const read = { accessKeyId: 'a', secretAccessKey: 'b=:#;c', sessionToken: 't' };
    for (const file of [
      '[default]\n  AWS_ACCESS_KEY_ID = a\n  Aws_Secret_Access_Key: b=:#;c\n  aws_session_token=t # until noon\n',
      '\uFEFF# keys\r\n[default]\r\naws_access_key_id=a\r\n\r\naws_secret_access_key=b=:#;c\r\naws_security_token=t\r\n',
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

  it('come from running credential_process again on each load', async () => {
    const count = join(tmp.dir, 'count');
    writeFileSync(count, '');
    const json =
      '{"Version":1,"AccessKeyId":"p\'"$(wc -c <"$F")"\'","SecretAccessKey":"q","SessionToken":"r"}'.replaceAll(
        '$F',
        count,
      );
    const settings = from(
      `[default]\ncredential_process = printf x >>"${count}"; printf '%s' '${json}'\n`.replace('; ', ' && '),
    );
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'p1', secretAccessKey: 'q', sessionToken: 'r' });
    expect(await loaded(settings)).toMatchObject({ accessKeyId: 'p2' });
    for (const [command, text] of [
      ['exit 3', 'failed (exit status 3)'],
      ['echo key', 'not valid JSON'],
      ['echo {}', 'did not print {"Version": 1'],
    ] as const)
      await expect(loaded(from(`[default]\ncredential_process = ${command}\n`))).rejects.toThrow(text);
  });

  it('are rejected when incomplete or when the profile needs AssumeRole or SSO', async () => {
    const static_ = 'aws_access_key_id=a\naws_secret_access_key=b\n';
    expect(() => from(`[default]\nrole_arn = arn:x\nsource_profile = default\n${static_}`)).toThrow(
      'credential_process',
    );
    expect(() => from('[default]\nsso_session = s\n')).toThrow('credential_process');
    expect(() => from('', '', { AWS_WEB_IDENTITY_TOKEN_FILE: '/t' })).toThrow('AWS_ROLE_ARN');
    expect(() => from('', `[default]\n${static_}`, { AWS_ACCESS_KEY_ID: 'x' })).toThrow(
      withReason('s3SecretKeyMissing', 'AWS_SECRET_ACCESS_KEY'),
    );
    expect(await loaded(from('[default]\nsso_session = s\n', `[default]\n${static_}`))).toMatchObject({
      accessKeyId: 'a',
    });
  });
});

it('reads all of credential_process, but drops the comments of other settings', () => {
  const sections = parseAwsConfigSections(
    '[default]\ncredential_process = sh -c "a ; b"\nregion = r ; why\n',
    'config',
  );
  expect(Object.fromEntries(sections.get('default') ?? [])).toEqual({
    credential_process: 'sh -c "a ; b"',
    region: 'r',
  });
});

it('accepts text after a heading, and a name with a space only in an unused profile', () => {
  const text = '[profile old] text\nmy key = a\n[default]\nregion = r\n';
  const sections = parseAwsConfigSections(text, 'config', (name) => name === 'default');
  expect(Object.fromEntries(sections.get('default') ?? [])).toEqual({ region: 'r' });
  expect(() => parseAwsConfigSections(text, 'config')).toThrow('line 2');
});
