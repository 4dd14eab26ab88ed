// Tests the hints that explainError derives from the errors of Node, TLS and gRPC.
import { expect, it } from 'vitest';
import { Code, errors, RpcError } from '../../../../../src/api/status.ts';
import { explainError, hintsByReason } from '../../../../../src/commands/cli/errors/explain-error.ts';
import { ParsedFlags } from '../../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../../../src/commands/cli/flags/globals.ts';
import { CommandInvocation } from '../../../../../src/commands/cli/invocation.ts';
import { CommandError, ErrorHint } from '../../../../../src/commands/process/exit.ts';
import { clientRootCommand } from '../../../../../src/commands/client-commands.ts';

const flags = new ParsedFlags(allGlobalFlags);
flags.parse(['--endpoints=h:1', '--command-timeout=3s']);
const inv = new CommandInvocation(
  { name: 'tsetcd', root: clientRootCommand, globals: allGlobalFlags, env: {} },
  { spec: clientRootCommand, parents: [] },
  flags,
);

const told = (code: Code, ...causes: string[]): string | undefined => {
  const cause = causes.reduceRight<Error | undefined>((inner, text) => new Error(text, { cause: inner }), undefined);
  return explainError(new CommandError(1, 'x', { cause: new RpcError({ code, message: 'failed' }, { cause }) }), inv);
};

it.each([
  ['connect ECONNREFUSED 127.0.0.1:1', 'nothing is listening at h:1'],
  ['getaddrinfo ENOTFOUND h', 'the name in h:1 cannot be resolved'],
  ['getaddrinfo EAI_AGAIN h', 'the name in h:1 cannot be resolved'],
  ['connect EHOSTUNREACH', 'no route to h:1'],
  ['certificate has expired', 'the certificate of h:1 has expired'],
  ['x509: certificate is valid for a, not b', 'is for another name'],
  ['self-signed certificate', 'is not signed by a known CA: give --cacert'],
  ['unable to verify the first certificate', 'is not signed by a known CA'],
  ['wrong version number', 'h:1 does not speak TLS'],
  ['tls: certificate required', 'h:1 requires a client certificate'],
  ['read ECONNRESET', 'closed the connection before speaking HTTP/2'],
  ['Protocol error', 'does not speak HTTP/2'],
  ['connection timed out', 'no answer from h:1 within 3 s'],
  ['WRONG_VERSION_NUMBER', 'does not speak TLS'],
  ['TLSV1_ALERT_CERTIFICATE_REQUIRED', 'requires a client certificate'],
])('explainError gives a hint for the cause "%s"', (text, hint) => {
  expect(told(Code.Unavailable, text)).toContain(hint);
  // The cause is also found deeper in the chain of errors.
  expect(told(Code.Unavailable, 'outer', 'middle', text)).toContain(hint);
});

it('explainError names only the endpoint that refused the connection', () => {
  const several = new ParsedFlags(allGlobalFlags);
  several.parse(['--endpoints=a:1,b:2,c:3']);
  const cause = new RpcError(
    { code: Code.Unavailable, message: 'failed' },
    { cause: new Error('connect ECONNREFUSED 127.0.0.1:2') },
  );
  const hint = explainError(
    new CommandError(1, 'x', { cause }),
    new CommandInvocation(inv.program, { spec: clientRootCommand, parents: [] }, several),
  );
  expect(hint).toBe('nothing is listening at 127.0.0.1:2: is the member running, and is this its client port?');
});

it('explainError suggests another endpoint when a learner rejects the call', () => {
  const cause = new RpcError(errors.notSupportedForLearner);
  expect(explainError(new CommandError(1, 'x', { cause }), inv)).toContain('give the endpoint of another one');
});

it('explainError gives hints for DeadlineExceeded and Unimplemented, but not Internal', () => {
  expect(told(Code.DeadlineExceeded)).toContain('no answer from h:1 within 3 s');
  expect(told(Code.Unimplemented)).toContain('an older version, or not etcd');
  expect(told(Code.Internal)).toBeUndefined();
});

it('explainError returns an explicit ErrorHint, and nothing for unknown errors', () => {
  expect(explainError(new CommandError(1, 'x', { cause: new ErrorHint('try this') }), inv)).toBe('try this');
  expect(explainError(new CommandError(1, 'x', { cause: new Error('y') }), inv)).toBeUndefined();
  expect(explainError(new CommandError(1, 'x'), inv)).toBeUndefined();
});

it('the hint for "no leader" names a stalled disk as a possible cause', () => {
  expect(hintsByReason['noLeader']).toContain('stalled disk');
});
