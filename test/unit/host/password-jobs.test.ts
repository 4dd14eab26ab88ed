import { compareSync } from 'bcryptjs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { compareWithWebAssembly, runPasswordJob } from '../../../src/host/password-jobs.ts';
import { reuseWasmInstance } from '../../../src/host/reused-wasm-instance.ts';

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

const matchesInWebAssembly = async (password: string, made: string): Promise<boolean | undefined> =>
  (await compareWithWebAssembly({ id: 6, kind: 'compare', password, hash: made }))?.matches;

it.each(['a', 'pässwörd', 'ÿÿ£', '密码🔑', 'x'.repeat(71), 'x'.repeat(72), 'ä'.repeat(36)])(
  'WebAssembly accepts the password %j, but not with another last character',
  async (password) => {
    for (const version of ['2a', '2b', '2y']) {
      const made = hash(password).hash.replace('2a', version);
      expect(await matchesInWebAssembly(password, made)).toBe(true);
      expect(await matchesInWebAssembly(password.replace(/.$/u, '!'), made)).toBe(false);
    }
  },
);

it.each(['', 'a\0b', 'a\ud800', 'x'.repeat(73)])(
  'WebAssembly leaves the password %j to JavaScript',
  async (password) => {
    expect(await matchesInWebAssembly(password, hash('a').hash)).toBeUndefined();
  },
);

it('WebAssembly accepts no hash in which a character has changed', async () => {
  const made = hash('a').hash;
  for (let at = 0; at < made.length; at++) {
    const changed = made.slice(0, at) + (made[at] === 'x' ? 'y' : 'x') + made.slice(at + 1);
    expect(await matchesInWebAssembly('a', changed), changed).not.toBe(true);
  }
});

it('password checks can share one WebAssembly instance, which keeps no password', async () => {
  type Instance = { exports: { memory: { buffer: ArrayBuffer } } };
  const assembly = Reflect.get(globalThis, 'WebAssembly') as { instantiate(): Promise<Instance> };
  const { instantiate } = assembly;
  onTestFinished(() => void Object.assign(assembly, { instantiate }));
  const reset = reuseWasmInstance();
  const spy = vi.fn(assembly.instantiate);
  assembly.instantiate = spy;
  const made = hash('open sesame').hash;
  for (const password of ['open sesame', 'open ses', 'open sesame']) {
    expect(await matchesInWebAssembly(password, made)).toBe(password === 'open sesame');
    const first = (await spy.mock.results[0]!.value) as Instance;
    const memory = Buffer.from(first.exports.memory.buffer);
    expect(memory.includes(password)).toBe(true);
    reset();
    expect(memory.includes(password)).toBe(false);
  }
});
