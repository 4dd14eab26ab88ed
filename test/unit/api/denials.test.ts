import { expect, it } from 'vitest';
import { summarizeDenials } from '../../../src/api/denials.ts';
import { DeniedCall } from '../../../src/api/gen/tsetcdpb.ts';

const summarize = (fields) => {
  const call = { user: 'ann', userExists: true, role: 'team', key: Buffer.from('k'), count: 1, ...fields };
  return summarizeDenials([{ denials: [DeniedCall.decode(DeniedCall.encode(call))] }])[0];
};

it('a grant names the other users of a role that a member of 0.11.0 advises, and counts those left out', () => {
  expect(summarize({ roleUserCount: 1 }).grant).toMatchObject({ role: 'team', otherUsers: '' });
  expect(summarize({ roleUserCount: 5, otherUsers: ['bob'] }).grant).toMatchObject({ otherUsers: 'bob and 3 more' });
});

it('no grant is advised if the member does not say who has the role', () => {
  expect(summarize({})).toMatchObject({ needs: 'read access to the key "k"', grant: undefined, commands: [] });
});
