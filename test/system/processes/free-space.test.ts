// Tests that with `--auto-free-space`, a member that has reached its quota accepts writes again without an operator.
import { expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

it('--auto-free-space frees space and disarms the NOSPACE alarm', { timeout: 120_000 }, async () => {
  const compaction = ['--auto-compaction-mode=revision', '--auto-compaction-retention=10'];
  const member = await startSingleMember({
    args: ['--quota-backend-bytes=20000000', '--auto-free-space', ...compaction],
  });
  const client = connect({ endpoints: [member.endpoint] });
  try {
    await client.put('kept', 'x');
    const value = Buffer.alloc(500_000, 'v');
    const fill = async (): Promise<void> => {
      for (;;) await client.put('written-again', value);
    };
    await expect(fill()).rejects.toThrow('database space exceeded');
    await until('writes to go through again', () =>
      client.put('written-again', value).then(
        () => true,
        () => false,
      ),
    );
    expect(await client.alarms()).toEqual([]);
    expect(await client.getText('kept')).toBe('x');
    expect((await client.status()).dbSize).toBeLessThan(20_000_000);
  } finally {
    client.close();
    await member.remove();
  }
});
