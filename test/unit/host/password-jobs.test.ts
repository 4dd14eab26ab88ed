import { compareSync } from 'bcryptjs';
import { expect, it } from 'vitest';
import { runPasswordJob } from '../../../src/host/password-jobs.ts';

const hash = (password: string, cost = 4): ReturnType<typeof runPasswordJob> =>
  runPasswordJob({ id: 5, kind: 'hash', password, cost });
const compare = (password: string, made: string): ReturnType<typeof runPasswordJob> =>
  runPasswordJob({ id: 6, kind: 'compare', password, hash: made });

it("a password job produces a salted bcrypt hash in Go's format, and verifies it", () => {
  const [one, two] = [hash('pässword'), hash('pässword')];
  expect(one).toEqual({
    id: 5,
    matches: false,
    failure: undefined,
    hash: expect.stringMatching(/^\$2a\$04\$[./A-Za-z0-9]{53}$/) as string,
  });
  expect([one.hash === two.hash, compareSync('pässword', one.hash)]).toEqual([false, true]);
  expect(compare('pässword', one.hash)).toEqual({ id: 6, matches: true, hash: '', failure: undefined });
  expect(compare('other', one.hash)).toEqual({ id: 6, matches: false, hash: '', failure: undefined });
});

it('a password job rejects a password over 72 bytes, and handles non-string input', () => {
  expect(hash('x'.repeat(73))).toEqual({ id: 5, matches: false, hash: '', failure: 'too-long' });
  expect(compare(5 as never, hash('5').hash)).toEqual({ id: 6, matches: false, hash: '', failure: undefined });
  expect(hash(5 as never)).toEqual({ id: 5, matches: false, hash: '', failure: 'stopped' });
});
