/** Connects the operations in `src/ops` and `src/backup` to a command's flags and standard error. */
import type { ClusterAccess } from '../../ops/cluster-access.ts';
import type { Reporter } from '../../ops/reporter.ts';
import { resolveEndpoints } from '../cli/connection/client-options.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { startProgressIndicator } from '../cli/terminal/progress.ts';
import { writeStderr } from '../process/output.ts';
import { createEndpointClient, resolveTargetEndpoints } from './each-endpoint.ts';

export function clusterAccess(inv: CommandInvocation): ClusterAccess {
  return {
    // These are getters because environment variables are applied to the flags only when the first client is created.
    get timeoutMs() {
      return inv.commandTimeoutMs;
    },
    get streamTimeoutMs() {
      return inv.flags.given('command-timeout') ? inv.commandTimeoutMs : undefined;
    },
    isEtcdctl: !inv.isTsetcd,
    client: () => inv.client(),
    clientOptions: () => inv.clientOptions(),
    connect: (endpoint) => createEndpointClient(inv, endpoint),
    configuredEndpoints: () => resolveEndpoints(inv.flags),
    targetEndpoints: () => resolveTargetEndpoints(inv),
  };
}

export function createReporter(inv: CommandInvocation): Reporter {
  return {
    log: (line) => writeStderr(`${line}\n`),
    startProgress: (label) => startProgressIndicator(inv, label),
  };
}
