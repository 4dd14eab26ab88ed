// The certificates of both sides: given as files, or made by the member for itself.
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { loadClientTlsFiles, loadPeerTlsFiles } from '../../../../src/server/start/tls-setup.ts';
import { configFromArgs } from '../../../unit/server/bootstrap/harness.ts';

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'tsetcd-tls-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

describe('--auto-tls and --peer-auto-tls', () => {
  it('generate certificates for the listen hosts and skip server verification', async () => {
    const config = configFromArgs([
      `--data-dir=${dir}`,
      '--auto-tls',
      '--peer-auto-tls',
      '--listen-client-urls=https://127.0.0.1:1',
      '--listen-client-http-urls=https://127.0.0.2:2',
      '--listen-peer-urls=https://127.0.0.3:3',
    ]);
    const sides = {
      client: await loadClientTlsFiles(config, silentLog),
      peer: await loadPeerTlsFiles(config, silentLog),
    };
    const names = { client: 'IP Address:127.0.0.1, IP Address:127.0.0.2', peer: 'IP Address:127.0.0.3' };
    for (const side of ['client', 'peer'] as const) {
      const made = readFileSync(`${dir}/fixtures/${side}/cert.pem`);
      expect(new X509Certificate(made).subjectAltName).toBe(names[side]);
      const dial = sides[side].dialOptions();
      expect([dial.rejectUnauthorized, dial.cert]).toEqual([false, made]);
    }
  });

  it('generate nothing when certificate files are given, and fail if those are missing', async () => {
    const both = ['--auto-tls', '--peer-auto-tls', `--data-dir=${dir}`];
    const files = [
      '--cert-file=/none.pem',
      '--key-file=/none.key',
      '--peer-cert-file=/none.pem',
      '--peer-key-file=/none.key',
    ];
    const config = configFromArgs([...both, ...files]);
    await expect(loadClientTlsFiles(config, silentLog)).rejects.toMatchObject({
      message: 'open /none.pem: no such file or directory',
    });
    await expect(loadPeerTlsFiles(config, silentLog)).rejects.toThrow('/none.pem');
    const half = configFromArgs([...both, '--cert-file=/none.pem', '--peer-key-file=/none.key']);
    await expect(loadClientTlsFiles(half, silentLog)).rejects.toThrow(
      'KeyFile and CertFile must both be present[key: , cert: /none.pem]',
    );
    await expect(loadPeerTlsFiles(half, silentLog)).rejects.toThrow(
      'KeyFile and CertFile must both be present[key: /none.key, cert: ]',
    );
    expect(existsSync(`${dir}/fixtures`)).toBe(false);
  });

  it("report generation and loading failures with etcd's messages", async () => {
    const config = configFromArgs([
      `--data-dir=${dir}`,
      '--auto-tls',
      '--peer-auto-tls',
      '--self-signed-cert-validity=0',
    ]);
    const why = 'selfSignedCertValidity is invalid,it should be greater than 0';
    await expect(loadClientTlsFiles(config, silentLog)).rejects.toMatchObject({
      message: why,
      summary: 'failed to get client self-signed certs',
    });
    await expect(loadPeerTlsFiles(config, silentLog)).rejects.toMatchObject({
      message: why,
      summary: 'failed to get peer self-signed certs',
    });
    const missing = configFromArgs([
      '--cert-file=/none',
      '--key-file=/none',
      '--peer-cert-file=/none',
      '--peer-key-file=/none',
    ]);
    await expect(loadClientTlsFiles(missing, silentLog)).rejects.toMatchObject({ summary: 'listener failed' });
    await expect(loadPeerTlsFiles(missing, silentLog)).rejects.toMatchObject({ summary: 'discovery failed' });
  });
});
