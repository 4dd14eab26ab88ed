/** A small certificate authority for tests, based on openssl. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface CertKeyPair {
  readonly cert: string;
  readonly key: string;
}

export class TestCA {
  readonly dir: string;
  readonly ca: string;

  /**
   * Creates the CA certificate in `dir`: a root certificate, or one signed by `by`.
   * @param extensions  additional configuration lines for openssl
   */
  constructor(
    dir: string,
    name = 'test authority',
    by?: TestCA,
    extensions: readonly string[] = [],
    digest = 'sha256',
  ) {
    mkdirSync(dir, { recursive: true });
    this.dir = dir;
    this.ca = join(dir, 'ca.pem');
    const subject = ['-subj', `/CN=${name}`];
    if (by === undefined)
      this.#openssl('req', '-x509', ...newKey('ca.key'), '-out', 'ca.pem', '-days', '30', `-${digest}`, ...subject);
    else {
      this.#openssl('req', ...newKey('ca.key'), '-out', 'ca.csr', ...subject);
      const lines = extensions.some((e) => e.startsWith('basicConstraints'))
        ? extensions
        : ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign,cRLSign', ...extensions];
      writeFileSync(join(dir, 'ext'), `${lines.join('\n')}\n`);
      const from = [
        '-CA',
        by.ca,
        '-CAkey',
        join(by.dir, 'ca.key'),
        '-CAcreateserial',
        '-days',
        '20',
        '-extfile',
        'ext',
      ];
      this.#openssl('x509', '-req', '-in', 'ca.csr', ...from, `-${digest}`, '-out', 'ca.pem');
    }
    writeFileSync(join(dir, 'index.txt'), '');
    writeFileSync(join(dir, 'crlnumber'), '01');
    writeFileSync(
      join(dir, 'ca.cnf'),
      '[ca]\ndefault_ca=d\n[d]\ndatabase=./index.txt\ndefault_md=sha256\ndefault_crl_days=10\ncrlnumber=./crlnumber\n',
    );
  }

  /** Issues a certificate that is valid for `days`; a negative number makes an expired one. */
  issue(
    name: string,
    options: {
      readonly cn?: string;
      readonly san?: string;
      readonly usage?: string;
      readonly days?: number;
      readonly keyIds?: boolean;
      readonly keyUsage?: string;
      readonly isRsa?: boolean;
      readonly digest?: string;
      /** In hexadecimal; random by default. */
      readonly serial?: string;
    } = {},
  ): CertKeyPair {
    const { cn = name, san, usage = 'serverAuth,clientAuth', days = 10, keyIds, keyUsage } = options;
    this.#openssl(
      'req',
      ...newKey(`${name}.key`, options.isRsa),
      '-out',
      `${name}.csr`,
      '-subj',
      cn === '' ? '/O=nobody' : `/CN=${cn}`,
    );
    writeFileSync(
      join(this.dir, 'ext'),
      `extendedKeyUsage=${usage}\n${keyUsage === undefined ? '' : `keyUsage=${keyUsage}\n`}${san === undefined ? '' : `subjectAltName=${san}\n`}${keyIds === false ? 'subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n' : ''}`,
    );
    const from = ['-CA', 'ca.pem', '-CAkey', 'ca.key', '-CAcreateserial', '-days', String(days), '-extfile', 'ext'];
    this.#openssl(
      'x509',
      '-req',
      '-in',
      `${name}.csr`,
      ...from,
      ...(options.serial === undefined ? [] : ['-set_serial', options.serial.replace(/^-?/, '$&0x')]),
      `-${options.digest ?? 'sha256'}`,
      '-out',
      `${name}.pem`,
    );
    return { cert: join(this.dir, `${name}.pem`), key: join(this.dir, `${name}.key`) };
  }

  /** Revokes certificates. Returns the CA's complete revocation list (CRL), as PEM and DER. */
  revoke(...pairs: readonly CertKeyPair[]): { readonly pem: string; readonly der: string } {
    const by = ['-config', 'ca.cnf', '-keyfile', 'ca.key', '-cert', 'ca.pem'];
    for (const p of pairs) this.#openssl('ca', ...by, '-revoke', p.cert);
    this.#openssl('ca', ...by, '-gencrl', '-out', 'crl.pem');
    this.#openssl('crl', '-in', 'crl.pem', '-outform', 'DER', '-out', 'crl.der');
    return { pem: join(this.dir, 'crl.pem'), der: join(this.dir, 'crl.der') };
  }

  #openssl(...args: readonly string[]): void {
    execFileSync('openssl', args, { cwd: this.dir, stdio: 'pipe' });
  }
}

function newKey(file: string, isRsa = false): readonly string[] {
  if (isRsa) return ['-newkey', 'rsa:2048', '-nodes', '-keyout', file];
  return ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', file];
}
