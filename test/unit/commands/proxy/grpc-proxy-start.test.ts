// Tests that `grpc-proxy start` rejects invalid flags.
import { expect, it } from 'vitest';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { grpcProxyCommand } from '../../../../src/commands/proxy/commands.ts';
import { checkGrpcProxyFlags } from '../../../../src/commands/proxy/grpc-proxy-start.ts';

const check = (...argv: string[]): string => {
  const flags = new ParsedFlags(grpcProxyCommand.commands?.[0]?.flags ?? []);
  flags.parse(argv);
  try {
    checkGrpcProxyFlags(flags);
    return 'taken';
  } catch (error) {
    return (error as Error).message;
  }
};

it.each([
  [[], 'taken'],
  [['--resolver-prefix=p'], 'invalid resolver-ttl 0'],
  [['--resolver-prefix=p', '--resolver-ttl=1'], 'taken'],
  [['--resolver-ttl=1'], 'invalid resolver-prefix ""'],
  [['--resolver-prefix=p', '--resolver-ttl=1', '--advertise-client-url='], 'invalid advertise-client-url ""'],
  [['--advertise-client-url='], 'taken'],
  [['--auto-tls', '--self-signed-cert-validity=0'], 'selfSignedCertValidity is invalid,it should be greater than 0'],
  [['--self-signed-cert-validity=0'], 'taken'],
  [['--auto-tls'], 'taken'],
  [
    ['--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'],
    'min version (TLS1.3) is greater than max version (TLS1.2)',
  ],
  [['--tls-min-version=TLS1.3', '--tls-max-version=TLS1.3'], 'taken'],
  [
    ['--tls-min-version=TLS1.3', '--listen-cipher-suites=x'],
    'cipher suites cannot be configured when only TLS1.3 is enabled',
  ],
  [['--listen-cipher-suites=x'], 'taken'],
])('grpc-proxy start validates the flags %j with the result: %s', (argv, said) => {
  expect(check(...argv)).toBe(said);
});

it('grpc-proxy start rejects an unknown TLS version or balance policy', () => {
  expect(check('--tls-min-version=TLS9')).toMatch(/^tls-min-version is invalid: /);
  expect(check('--balance=luck')).toMatch(/^invalid balance "luck" \(must be one of: .*round-robin/);
});
