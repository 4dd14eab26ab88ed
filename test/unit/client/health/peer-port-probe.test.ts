// What a failed connection to a peer URL says about the member there.
import { expect, it } from 'vitest';
import { portStateFromError } from '../../../../src/client/health/peer-port-probe.ts';

const error = (code: string): NodeJS.ErrnoException => Object.assign(new Error(`connect ${code}`), { code });

it.each<[string, Error, string]>([
  ['nobody listens', error('ECONNREFUSED'), 'closed'],
  ['the machine is away, or a firewall says so', error('EHOSTUNREACH'), 'silent'],
  ['nothing comes back', error('ETIMEDOUT'), 'silent'],
  ['one of two addresses refuses', new AggregateError([error('EHOSTUNREACH'), error('ECONNREFUSED')]), 'closed'],
  ['this machine has no network itself', error('ENETUNREACH'), 'unclear'],
  ['it has none for one of two addresses', new AggregateError([error('ENETUNREACH'), error('ECONNREFUSED')]), 'closed'],
  ['it has none for either', new AggregateError([error('ENETUNREACH'), error('ENETUNREACH')]), 'unclear'],
])('%s', (_, why, door) => {
  expect(portStateFromError(why).portState).toBe(door);
});
