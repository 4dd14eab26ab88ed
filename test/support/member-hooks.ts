/** Test hooks that start and close a single in-memory member. */
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import { type EmbeddedMember, startMember, type StartMemberOptions } from '../../src/server/embed.ts';

type Use = (member: EmbeddedMember) => unknown;

/** Starts a member before each test, passes it to `use`, and closes it after the test. */
export const memberForEach = (use: Use): void => start(beforeEach, afterEach, use);

/** Like `memberForEach`, but all tests share one member. */
export const memberForAll = (use: Use, options?: StartMemberOptions): void => start(beforeAll, afterAll, use, options);

function start(
  before: typeof beforeEach | typeof beforeAll,
  after: typeof afterEach | typeof afterAll,
  use: Use,
  options?: StartMemberOptions,
): void {
  let member: EmbeddedMember;
  before(async () => {
    member = await startMember(options);
    await use(member);
  });
  after(() => member.close());
}
