// Tests how long failed logins delay further attempts, and which callers are affected.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { LoginBackoff, queuedLoginsMax } from '../../../../src/server/auth/login-backoff.ts';
import { loginBackoffMsMax } from '../../../../src/server/auth/login-failures.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('LoginBackoff doubles the delay after 10 failures, caps it, and resets after an idle minute', () => {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const line = new LoginBackoff(clock, new SeededRandom(1));
  /** Attempts a login with a wrong password, and returns how many milliseconds it was delayed. */
  const wrong = (from = '10.0.0.1:5', user = 'alice'): number => {
    const began = clock.mono();
    let went = -1;
    const attempt = { from, user, password: 'no' };
    expect(
      line.enter({ ...attempt, isAbandoned: () => false, go: () => (went = clock.mono()), refuse: () => {} }),
    ).toBe(true);
    while (went < 0) clock.advance(1);
    line.left(attempt, 'wrong');
    return went - began;
  };
  // The eleventh attempt is admitted immediately and starts the first delay, which affects the twelfth.
  expect(Array.from({ length: 11 }, () => wrong())).toEqual(Array.from({ length: 11 }, () => 0));
  expect(Array.from({ length: 6 }, () => wrong())).toEqual([25, 50, 100, 200, loginBackoffMsMax, loginBackoffMsMax]);
  // The delay applies to other ports of the same address, but not to other addresses or users.
  expect(wrong('10.0.0.1:6')).toBe(loginBackoffMsMax);
  expect(wrong('10.0.0.2:5')).toBe(0);
  expect(wrong('10.0.0.1:7', 'bob')).toBe(0);
  clock.advance(60_000);
  expect([wrong(), wrong()]).toEqual([0, 0]);
});

it('LoginBackoff admits callers with the fewest failures first and batches equal passwords', () => {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const line = new LoginBackoff(clock, new SeededRandom(1));
  const went: string[] = [];
  const enter = (from: string, user: string, password: string): void =>
    void line.enter({
      from,
      user,
      password,
      isAbandoned: () => false,
      go: () => went.push(`${user} ${password}`),
      refuse: () => {},
    });
  for (let i = 0; i < 12; i++) line.left({ from: '10.0.0.1:1', user: 'a', password: '' }, 'wrong');
  // Occupy all four slots for password checks.
  for (let i = 0; i < 4; i++) enter('10.0.0.9:1', 'busy', String(i));
  enter('10.0.0.1:2', 'a', 'x');
  enter('10.0.0.2:1', 'b', 'y');
  enter('10.0.0.3:1', 'b', 'y');
  expect(went.splice(0)).toHaveLength(4);
  line.left({ from: '10.0.0.9:1', user: 'busy', password: '0' }, 'unknown');
  expect(went.splice(0)).toEqual(['b y', 'b y']);
  line.left({ from: '10.0.0.9:1', user: 'busy', password: '1' }, 'right');
  expect(went).toEqual(['a x']);
});

/** Creates a LoginBackoff with helpers that record the admitted attempts in `went`. */
function makeLine() {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const line = new LoginBackoff(clock, new SeededRandom(1));
  const went: string[] = [];
  const refusals: string[] = [];
  const enter = (from: string, user = 'u', password = 'p', gone = () => false): boolean => {
    const text = `${from} ${user} ${password}`;
    return line.enter({
      from,
      user,
      password,
      isAbandoned: gone,
      go: () => went.push(text),
      refuse: () => refusals.push(text),
    });
  };
  const left = (from: string, outcome: 'right' | 'wrong' | 'unknown', user = 'u', password = 'p'): void =>
    line.left({ from, user, password }, outcome);
  const fail = (from: string, times: number, user = 'u'): void => {
    for (let i = 0; i < times; i++) left(from, 'wrong', user);
  };
  /** Occupies all four slots for password checks, so that further attempts are queued. */
  const busy = (): void => {
    for (let i = 0; i < 4; i++) enter('9.9.9.9:9', 'busy', String(i));
    went.length = 0;
  };
  return { clock, line, went, refusals, enter, left, fail, busy };
}

it('LoginBackoff runs four password checks at a time and admits one as each finishes', () => {
  const { line, went, enter, left } = makeLine();
  for (const user of ['a', 'b', 'c', 'd', 'e', 'f']) enter('1.1.1.1:1', user);
  expect([went.length, line.waiting]).toEqual([4, 2]);
  left('1.1.1.1:1', 'right', 'a');
  expect([went.at(-1), line.waiting]).toEqual(['1.1.1.1:1 e p', 1]);
  left('1.1.1.1:1', 'unknown', 'b');
  expect([went.at(-1), line.waiting, line.remembered]).toEqual(['1.1.1.1:1 f p', 0, 0]);
});

it('LoginBackoff shares one slot among identical logins until the last one finishes', () => {
  const { went, enter, left, busy } = makeLine();
  busy();
  for (const from of ['1.1.1.1:1', '1.1.1.1:2']) enter(from);
  enter('1.1.1.1:3', 'other');
  left('9.9.9.9:9', 'right', 'busy', '0');
  expect(went.splice(0)).toEqual(['1.1.1.1:1 u p', '1.1.1.1:2 u p']);
  left('1.1.1.1:1', 'right');
  expect(went).toEqual([]);
  left('1.1.1.1:2', 'right');
  expect(went).toEqual(['1.1.1.1:3 other p']);
});

it('LoginBackoff does not batch logins whose user and password only match when concatenated', () => {
  const { went, enter, busy, left } = makeLine();
  busy();
  enter('1.1.1.1:1', 'ab', 'c');
  enter('1.1.1.1:1', 'a', 'bc');
  left('9.9.9.9:9', 'right', 'busy', '0');
  expect(went).toHaveLength(1);
});

it('LoginBackoff delays a queued login by about a second at most while failures continue', () => {
  const { clock, line, went, enter, fail, busy, left } = makeLine();
  fail('1.1.1.1:1', 30);
  busy();
  const entered = clock.mono();
  enter('1.1.1.1:2');
  left('9.9.9.9:9', 'right', 'busy', '0');
  // Each further failure from the same address starts a new delay.
  while (went.length === 0) {
    clock.advance(50);
    fail('1.1.1.1:1', 1);
  }
  expect(clock.mono() - entered).toBeLessThanOrEqual(1050);
  expect([line.waiting, clock.timers.size]).toEqual([0, 0]);
});

it('LoginBackoff clears only the failure count of the connection after a successful login', () => {
  const { line, left, fail } = makeLine();
  fail('1.1.1.1:1', 1);
  expect(line.remembered).toBe(3);
  left('1.1.1.1:1', 'right');
  expect(line.remembered).toBe(2);
  left('1.1.1.1:1', 'unknown');
  expect(line.remembered).toBe(2);
});

it('LoginBackoff alternates between the most requested and the longest-waiting password', () => {
  const { clock, enter, fail, busy, left, went } = makeLine();
  fail('1.1.1.1:1', 500);
  busy();
  for (let i = 0; i < 5; i++) expect(enter('1.1.1.1:1', 'u', `guess ${i}`)).toBe(true);
  for (let i = 0; i < 3; i++) expect(enter('1.1.1.1:1', 'u', 'old')).toBe(true);
  for (let i = 0; i < 2; i++) expect(enter('1.1.1.1:1', 'u', 'right')).toBe(true);
  for (let i = 0; i < 4; i++) {
    left('9.9.9.9:9', 'unknown', 'busy', String(i));
    clock.advance(1000);
  }
  const turns = went.map((w) => w.replace('1.1.1.1:1 u ', ''));
  expect(turns).toEqual(['old', 'old', 'old', 'guess 0', 'right', 'right', 'guess 1']);
});

it('LoginBackoff admits a recently correct password first and without delay', () => {
  const { enter, fail, busy, left, went } = makeLine();
  left('2.2.2.2:2', 'right', 'u', 'right');
  fail('1.1.1.1:1', 500);
  busy();
  for (let i = 0; i < 100; i++) enter('1.1.1.1:1', 'u', `guess ${i}`);
  enter('1.1.1.1:1', 'u', 'right');
  left('9.9.9.9:9', 'unknown', 'busy', '0');
  expect(went).toEqual(['1.1.1.1:1 u right']);
});

it('LoginBackoff evicts logins of the heaviest caller when its queue is full', () => {
  const { line, enter, busy, refusals } = makeLine();
  busy();
  for (let i = 0; i < queuedLoginsMax; i++) enter('1.1.1.1:1', 'u', String(i));
  expect([enter('2.2.2.2:2'), enter('1.1.1.1:1', 'other'), enter('1.1.1.1:1', 'u', 'more')]).toEqual([
    true,
    true,
    false,
  ]);
  expect(refusals).toEqual([`1.1.1.1:1 u ${queuedLoginsMax - 1}`, `1.1.1.1:1 u ${queuedLoginsMax - 2}`]);
  expect([line.waiting, line.refused]).toEqual([queuedLoginsMax, 3]);
});

it('LoginBackoff evicts logins of an address that fills the queue over many connections', () => {
  const { line, enter, busy, refusals } = makeLine();
  busy();
  for (let i = 0; i < queuedLoginsMax; i++) enter(`1.1.1.1:${i}`, 'u', String(i));
  expect([enter('1.1.1.1:9999'), enter('2.2.2.2:1', 'u', 'a'), enter('2.2.2.2:1', 'u', 'b')]).toEqual([
    false,
    true,
    true,
  ]);
  expect([line.waiting, refusals.length]).toEqual([queuedLoginsMax, 2]);
  expect(refusals.every((r) => r.startsWith('1.1.1.1:'))).toBe(true);
});

it('LoginBackoff rejects logins while its queue is full, until queued callers disconnect', () => {
  const { line, enter, busy } = makeLine();
  busy();
  let gone = false;
  for (let i = 0; i < queuedLoginsMax; i++)
    expect(enter(`1.1.1.1:${i}`, 'u', String(i), () => gone && i < 3)).toBe(true);
  expect([enter('1.1.1.1:9999'), line.refused]).toEqual([false, 1]);
  gone = true;
  expect([enter('1.1.1.1:9999'), line.waiting, line.refused]).toEqual([true, queuedLoginsMax - 2, 1]);
});

it('LoginBackoff skips a queued login whose caller has disconnected', () => {
  const { went, enter, busy, left, line } = makeLine();
  busy();
  enter('1.1.1.1:1', 'a', 'p', () => true);
  enter('1.1.1.1:2', 'b');
  left('9.9.9.9:9', 'right', 'busy', '0');
  expect([went, line.waiting]).toEqual([['1.1.1.1:2 b p'], 0]);
});

it('LoginBackoff keeps at most 4096 failure records and evicts the oldest', () => {
  const { line, fail, went, enter, clock } = makeLine();
  fail('1.1.1.1:1', 12);
  for (let i = 0; i < 1400; i++) fail(`2.2.${i >> 8}.${i & 255}:1`, 1);
  expect(line.remembered).toBe(4096);
  // The first caller's record was evicted, so it is no longer delayed.
  for (let i = 0; i < 2; i++) {
    enter('1.1.1.1:1');
    line.left({ from: '1.1.1.1:1', user: 'u', password: 'p' }, 'wrong');
  }
  expect([went.length, clock.timers.size]).toEqual([2, 0]);
});

it('LoginBackoff delays all users at an address after 100 failures from it', () => {
  const { clock, went, enter, fail } = makeLine();
  for (let i = 0; i < 100; i++) fail(`1.1.1.1:${i}`, 1, `user ${i}`);
  enter('1.1.1.1:500', 'new', 'a');
  enter('1.1.1.1:501', 'newer', 'b');
  enter('1.1.1.2:1', 'newest', 'c');
  expect(went).toEqual(['1.1.1.1:500 new a', '1.1.1.2:1 newest c']);
  clock.advance(25);
  expect(went.at(-1)).toBe('1.1.1.1:501 newer b');
});

it('LoginBackoff does not evict the failure record of a caller that keeps failing', () => {
  const { fail, went, enter, clock } = makeLine();
  const others = (from: number, to: number): void => {
    for (let i = from; i < to; i++) fail(`2.2.${i >> 8}.${i & 255}:1`, 1);
  };
  fail('1.1.1.1:1', 12);
  others(0, 700);
  fail('1.1.1.1:1', 1);
  others(700, 1700);
  enter('1.1.1.1:1', 'u', 'a');
  enter('1.1.1.1:1', 'u', 'b');
  enter('1.1.1.1:1', 'u', 'c');
  // All queued attempts share one timer.
  expect([went.length, clock.timers.size]).toEqual([1, 1]);
});
