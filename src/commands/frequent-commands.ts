/** The commands that shell scripts call most often. */
import type { CommandSpec } from './cli/spec.ts';
import { delCommand } from './kv/del.ts';
import { getCommand } from './kv/get.ts';
import { putCommand } from './kv/put.ts';
import { txnCommand } from './kv/txn.ts';
import { watchCommand } from './kv/watch.ts';
import { leaseCommand } from './lease/lease.ts';

export const createRootCommand = (commands: readonly CommandSpec[]): CommandSpec => ({
  name: '',
  summary: 'A command line for etcd and tsetcd clusters.',
  flags: [
    {
      name: 'version',
      short: 'v',
      type: 'bool',
      usage: 'print the program and API versions',
      tsetcdOnly: true,
    },
  ],
  commands,
});

export const frequentRootCommand = createRootCommand([
  delCommand,
  getCommand,
  leaseCommand,
  putCommand,
  txnCommand,
  watchCommand,
]);
