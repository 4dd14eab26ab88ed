// Tests that STM transactions back off when many of them conflict on one key.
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
    // Without backoff, only one transaction would commit per round: 40 + 39 + … + 1 = 820 attempts.
    expect(runs).toBeLessThan(600);
  } finally {
    await member.close();
  }
});
