import { expect, it } from 'vitest';
import { OperationError } from '../../../../src/base/operation-error.ts';
import { ReloadedEncryption } from '../../../../src/backup/crypto/reloaded-encryption.ts';

/** Follows a file that names the recipient `a` at first, and then gives these results. */
function follow(...reads: (string[] | Error)[]) {
  const lines: string[] = [];
  const reloaded = new ReloadedEncryption({ recipients: ['a'] } as never, {
    clock: { after: (_: number, fire: () => void) => (queueMicrotask(fire), { cancel: () => undefined }) } as never,
    file: 'recipients.txt',
    async load() {
      const read = reads.shift();
      if (read instanceof Error) throw read;
      return { recipients: read } as never;
    },
    log: (line) => void lines.push(line),
  });
  const reload = async () => ({
    changed: await reloaded.reload(new AbortController().signal),
    to: reloaded.key.recipients,
  });
  return { reload, lines };
}

it('switches to changed recipients once they are stable', async () => {
  const { reload } = follow(['a'], ['b'], ['b', 'c'], ['b', 'c'], ['c', 'b']);
  expect(await reload()).toEqual({ changed: false, to: ['a'] });
  expect(await reload()).toEqual({ changed: false, to: ['a'] });
  expect(await reload()).toEqual({ changed: true, to: ['b', 'c'] });
});

it('keeps the recipients while the file is unusable, and logs that once', async () => {
  const empty = new OperationError('invalidInput', 'no key');
  const { reload, lines } = follow(empty, empty);
  for (let i = 0; i < 2; i++) expect(await reload()).toEqual({ changed: false, to: ['a'] });
  expect(lines).toEqual([expect.stringContaining('no key')]);
});
