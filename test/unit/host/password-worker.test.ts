// Tests the real bcrypt worker thread. Like every test that starts a thread, it needs `npm run build` first.
import { compareSync } from 'bcryptjs';
import { afterEach, describe, expect, it } from 'vitest';
import { PasswordWorker, type PasswordJobFailure } from '../../../src/host/password-worker.ts';
import {
  VerifiedPasswords,
  verifiedPasswordsMax,
  verifiedPasswordTtlMs,
} from '../../../src/host/verified-passwords.ts';
import { FakeClock } from '../../support/fake-clock.ts';

let worker: PasswordWorker | undefined;
afterEach(() => {
  worker?.close();
});
const make = (queueMax?: number): PasswordWorker =>
  (worker = new PasswordWorker(queueMax === undefined ? {} : { queueMax }));
const hash = (
  w: PasswordWorker,
  password: string,
  cost = 4,
): Promise<{ failure: PasswordJobFailure | undefined; hash: string }> =>
  new Promise((done) => {
    w.hash(password, cost, (failure, made) => {
      done({ failure, hash: made });
    });
  });
const compare = (w: PasswordWorker, password: string, made: string): Promise<boolean> =>
  new Promise((done) => {
    w.compare(password, made, (_, matches) => {
      done(matches);
    });
  });

describe('the bcrypt worker', () => {
  it("produces hashes in Go's format and verifies them", async () => {
    const w = make();
    const made = await hash(w, 'pässword');
    expect(made.hash).toMatch(/^\$2a\$04\$.{53}$/);
    expect(compareSync('pässword', made.hash)).toBe(true);
    expect(await compare(w, 'pässword', made.hash)).toBe(true);
    expect(await compare(w, 'other', made.hash)).toBe(false);
    expect((await hash(w, 'pässword')).hash).not.toBe(made.hash);
  });

  it("S-090: verifies hashes made by Go's bcrypt", async () => {
    const w = make();
    const byEtcd = '$2a$10$yE/jr55U2ezL2Aj9PMncpe/jOtuQpm5rhJSDFrT8ZETaKfOCYrZ8q';
    expect(await compare(w, 'x', byEtcd)).toBe(true);
    expect(await compare(w, 'y', byEtcd)).toBe(false);
    expect(await compare(w, 'anything', 'not a hash')).toBe(false);
  });

  it('S-090: rejects a password over 72 bytes', async () => {
    const w = make();
    expect((await hash(w, 'x'.repeat(72))).failure).toBeUndefined();
    expect((await hash(w, 'x'.repeat(73))).failure).toBe('too-long');
  });

  it('S-091: rejects a job immediately when its queue is full', async () => {
    const w = make(2);
    const running = [hash(w, 'a'), hash(w, 'b')];
    const refused = await hash(w, 'c');
    expect(refused.failure).toBe('busy');
    expect((await Promise.all(running)).map((r) => r.failure)).toEqual([undefined, undefined]);
    expect((await hash(w, 'd')).failure).toBeUndefined();
    expect(w.stats).toMatchObject({ served: 3, refused: 1 });
  });

  it('runs one comparison for concurrent checks of the same password', async () => {
    const w = make(2);
    const made = await hash(w, 'right');
    const answers = await Promise.all(Array.from({ length: 500 }, () => compare(w, 'right', made.hash)));
    expect(answers).toEqual(answers.map(() => true));
    expect(await compare(w, 'wrong', made.hash)).toBe(false);
    expect(w.stats).toMatchObject({ served: 3, refused: 0 });
  });

  it('fails pending and later jobs when it is closed', async () => {
    const w = make();
    const running = hash(w, 'a', 12);
    w.close();
    expect((await running).failure).toBe('stopped');
    expect((await hash(w, 'b')).failure).toBe('stopped');
  });
});

describe('a verified password', () => {
  async function logIn(queueMax = 64) {
    const clock = new FakeClock();
    const w = (worker = new PasswordWorker({ queueMax, clock }));
    const { hash: stored } = await hash(w, 'right');
    expect(await compare(w, 'right', stored)).toBe(true);
    const before = w.stats.served;
    return { w, clock, stored, countChecks: () => w.stats.served - w.stats.remembered - before };
  }

  it('is accepted without bcrypt, while each wrong one still costs a check', async () => {
    const { w, stored, countChecks } = await logIn();
    for (const guess of ['wrong', 'wrong', 'righ', 'right ']) expect(await compare(w, guess, stored)).toBe(false);
    expect(await compare(w, 'right', stored)).toBe(true);
    expect(countChecks()).toBe(4);
  });

  it('does not match the hash of a new password', async () => {
    const { w } = await logIn();
    expect(await compare(w, 'right', (await hash(w, 'new')).hash)).toBe(false);
  });

  it('expires after its check, however often it is used', async () => {
    const { w, clock, stored, countChecks } = await logIn();
    clock.advance(verifiedPasswordTtlMs - 1);
    await compare(w, 'right', stored);
    expect(countChecks()).toBe(0);
    clock.advance(1);
    expect(await compare(w, 'right', stored)).toBe(true);
    expect(countChecks()).toBe(1);
  });

  it('is refused like a wrong one while the queue is full, and after close', async () => {
    const { w, clock, stored } = await logIn(1);
    const findFailure = (password: string) => new Promise((done) => w.compare(password, stored, done));
    const running = hash(w, 'other');
    expect(await Promise.all([findFailure('right'), findFailure('wrong')])).toEqual(['busy', 'busy']);
    await running;
    w.close();
    expect(await findFailure('right')).toBe('stopped');
    expect(clock.timers.size).toBe(0);
  });

  it('is evicted once it is the oldest of too many', () => {
    const clock = new FakeClock();
    const verified = new VerifiedPasswords(clock);
    for (let i = 0; i <= verifiedPasswordsMax; i++) verified.add('right', `hash ${i}`);
    expect(verified.has('right', 'hash 0')).toBe(false);
    expect(verified.has('right', 'hash 1')).toBe(true);
    expect(clock.timers.size).toBe(verifiedPasswordsMax);
  });
});
