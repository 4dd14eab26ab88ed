// Tests that the commands that `doctor` suggests reach the same cluster as the same user when pasted into the same
// shell.
import { expect, it } from 'vitest';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags } from '../../../../src/commands/cli/flags/globals.ts';
import { captureConnectionArgs } from '../../../../src/commands/cluster/remedy-command.ts';
import { type DoctorConnectionArgs, formatRemedyCommand } from '../../../../src/ops/doctor/remedy-command.ts';

const called = (words: readonly string[], more: Partial<DoctorConnectionArgs> = {}): DoctorConnectionArgs => {
  const flags = new ParsedFlags(allGlobalFlags);
  flags.parse([...words]);
  return { ...captureConnectionArgs(flags), byVariable: false, ...more };
};

it.each<[string, DoctorConnectionArgs, everywhere: string, toOne: string]>([
  ['the default endpoint', called([]), 'tsetcd x', 'tsetcd x --endpoints=a:1'],
  ['--endpoints', called(['--endpoints=a:1,b:1']), 'tsetcd x --endpoints=a:1,b:1', 'tsetcd x --endpoints=a:1'],
  ['ETCDCTL_ENDPOINTS', called([], { byVariable: true }), 'tsetcd x', 'ETCDCTL_ENDPOINTS=a:1 tsetcd x'],
  ['the context in use', called([], { context: 'prod' }), 'tsetcd x', 'tsetcd x --endpoints=a:1 --context=prod'],
  ['a named context', called(['--context=prod']), 'tsetcd x --context=prod', 'tsetcd x --endpoints=a:1 --context=prod'],
  [
    'the namespace of a context',
    called([], { namespaceSource: 'context' }),
    "tsetcd x --namespace='*'",
    "tsetcd x --endpoints=a:1 --namespace='*'",
  ],
  [
    'an SRV domain',
    called(['--discovery-srv=example.test']),
    'tsetcd x --discovery-srv=example.test',
    'tsetcd x --endpoints=a:1',
  ],
  [
    'ETCDCTL_DISCOVERY_SRV',
    called([], { byDomain: true }),
    'tsetcd x',
    'ETCDCTL_DISCOVERY_SRV= tsetcd x --endpoints=a:1',
  ],
  [
    'certificates and a user with a password',
    called(['--cacert=my ca.crt', '--user=root:secret', '--password=secret', '--insecure-skip-tls-verify']),
    "tsetcd x --cacert='my ca.crt' --insecure-skip-tls-verify --user=root",
    "tsetcd x --endpoints=a:1 --cacert='my ca.crt' --insecure-skip-tls-verify --user=root",
  ],
])('formatRemedyCommand targets the same cluster when doctor connected with %s', (_, how, everywhere, toOne) => {
  expect(formatRemedyCommand('tsetcd', 'x', how, undefined)).toBe(everywhere);
  expect(formatRemedyCommand('tsetcd', 'x', how, ['a:1'])).toBe(toOne);
});
