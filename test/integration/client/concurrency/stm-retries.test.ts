// Transactional memory that many clients run on one key: each waits a while before it tries again, so that they do not keep one another from it.
import { expect, it } from 'vitest';
import { stm } from '../../../../src/client/index.ts';
import { startMember } from '../../../../src/server/embed.ts';

it('stm backs off so that 40 concurrent increments of one key take under 600 attempts', async () => {
  const member = await startMember();
  try {
    const count = 40;
    let runs = 0;
    const increment = (): Promise<unknown> =>
      stm(member.client, async (view) => {
        runs++;
        view.put('n', String(Number((await view.get('n')) ?? 0) + 1));
      });
    await Promise.all(Array.from({ length: count }, increment));
    expect(await member.client.getText('n')).toBe(String(count));
    // Without a pause each round lets one through and all others run in vain, which makes 820 runs.
    expect(runs).toBeLessThan(600);
  } finally {
    await member.close();
  }
});
