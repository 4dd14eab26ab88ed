// Tests how errors from connecting to a member's peer URL are classified.
import { expect, it } from 'vitest';
import { portStateFromError } from '../../../../src/client/health/peer-port-probe.ts';

const error = (code: string): NodeJS.ErrnoException => Object.assign(new Error(`connect ${code}`), { code });

it.each<[string, Error, string]>([
  ['the connection is refused', error('ECONNREFUSED'), 'closed'],
  ['the host is unreachable', error('EHOSTUNREACH'), 'silent'],
  ['the connection times out', error('ETIMEDOUT'), 'silent'],
  ['one of two addresses refuses', new AggregateError([error('EHOSTUNREACH'), error('ECONNREFUSED')]), 'closed'],
  ['the local network is unreachable', error('ENETUNREACH'), 'unclear'],
  [
    'the network is unreachable for one of two addresses',
    new AggregateError([error('ENETUNREACH'), error('ECONNREFUSED')]),
    'closed',
  ],
  [
    'the network is unreachable for both addresses',
    new AggregateError([error('ENETUNREACH'), error('ENETUNREACH')]),
    'unclear',
  ],
])('portStateFromError classifies the peer port when %s', (_, why, door) => {
  expect(portStateFromError(why).portState).toBe(door);
});
