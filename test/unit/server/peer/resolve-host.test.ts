// Tests resolving a host name that is in this machine's hosts file.
import { isIP } from 'node:net';
import { expect, it } from 'vitest';
import { createHostResolver } from '../../../../src/server/peer/resolve-host.ts';

it('createHostResolver resolves localhost to an IP address', async () => {
  expect(isIP((await createHostResolver(() => 0)('localhost')) ?? '')).not.toBe(0);
});
