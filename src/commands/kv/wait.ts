import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes } from '../../base/bytes.ts';
import { WatchCanceledError } from '../../client/errors.ts';
import type { Watcher } from '../../client/watch.ts';
import { rpcErrorToCommandError } from '../cli/rpc-failure.ts';
import { defineCommand } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { timerMsMax } from '../process/signals.ts';
import { quote, argumentToBytes } from '../../base/text/quote.ts';

export const waitCommand = defineCommand({
  name: 'wait',
  args: '<key>',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Wait until a key exists, has a value or is deleted',
  about: [
    'Exits as soon as the key exists, has the given value, or is deleted; immediately if that is already true. Exits with status 1 on timeout.',
  ],
  examples: [
    { command: 'wait jobs/import/done --for=10m', about: 'until the key exists' },
    { command: 'wait deploy/state --value=ready && ./next-step', about: 'until it has this value' },
  ],
  flags: [
    { name: 'deleted', type: 'bool', usage: 'until there is no such key' },
    {
      name: 'for',
      type: 'duration',
      value: 'TIME',
      usage: 'maximum time to wait, such as 60s; 0s checks once; by default there is no limit',
    },
    { name: 'value', type: 'string', value: 'VALUE', usage: 'until it has this value' },
  ],
  complete: ['keys'],
  async run(inv) {
    const { flags } = inv;
    const [name] = inv.args;
    if (inv.args.length !== 1 || name === undefined || name === '') throw badArgsError('wait command needs one key');
    if (flags.bool('deleted') && flags.given('value'))
      throw badArgsError('--deleted and --value cannot be given together');
    const key = argumentToBytes(name);
    const value = flags.given('value') ? argumentToBytes(flags.string('value')) : undefined;
    const isSo = (kv: KeyValue | undefined): boolean => {
      if (flags.bool('deleted')) return kv === undefined;
      return kv !== undefined && (value === undefined || equalBytes(kv.value, value));
    };
    const limitMs = flags.given('for') ? flags.duration('for') : Infinity;
    const client = await inv.client();
    let watcher: Watcher | undefined;
    let isLate = limitMs <= 0;
    const stop = (): void => {
      isLate = true;
      watcher?.cancel();
    };
    const timer = limitMs === Infinity || isLate ? undefined : setTimeout(stop, Math.min(limitMs, timerMsMax));
    try {
      for (;;) {
        const { kvs, header } = await inv.call(KV.range, { key });
        if (isSo(kvs[0])) return;
        if (isLate) break;
        watcher = client.watchRange(
          { key, rangeEnd: new Uint8Array(0) },
          { startRevision: (header?.revision ?? 0) + 1 },
        );
        try {
          for await (const { events } of watcher)
            if (events.some(({ type, kv }) => isSo(type === 1 ? undefined : kv))) return;
          break;
        } catch (error) {
          // The history was compacted while disconnected, so read the key again.
          if (!(error instanceof WatchCanceledError) || error.compactRevision === 0)
            throw rpcErrorToCommandError(error);
        }
      }
    } finally {
      clearTimeout(timer);
      watcher?.cancel();
    }
    throw new CommandError(
      ExitCode.Error,
      `${quote(name)} did not reach the expected state within ${limitMs / 1000} s`,
      { reason: 'waitTimedOut' },
    );
  },
});
