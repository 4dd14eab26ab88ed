/** The Usage service, a tsetcd extension: reports busy and denied clients, lease renewers, and what fills the store. */
import { type PrefixUsage, Usage, type UsageRequest, type UsageResponse } from '../../../api/gen/tsetcdpb.ts';
import { errors } from '../../../api/status.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../../base/slicing/cooperative-scheduler.ts';
import type { PausableSteps } from '../../../base/slicing/time-slices.ts';
import type { Backend, KeyIndexPosition } from '../../../store/backend.ts';
import { scanRowSizes } from '../../../store/prefix-counter.ts';
import type { UnaryCall } from '../../../wire/call.ts';
import type { ServiceContext } from '../context.ts';
import { runStepsUntilCancelled } from '../range/large-response.ts';
import type { LeaseRenewers } from './lease-renewers.ts';

const largestPrefixesMax = 5;
/** Prefixes have up to this many segments, which tells `/registry/events/` from `/registry/pods/`. */
const prefixDepthMax = 2;
const slash = 0x2f;

export function registerUsageService(context: ServiceContext, renewers: LeaseRenewers): void {
  const reports = new CooperativeScheduler(context.member.clock);
  const scans = new CooperativeScheduler(context.member.clock);
  context.unary(
    Usage.report,
    (call) => (call.request.largestPrefixes ? scans : reports).run(report(context, renewers, call)),
    {
      learner: () => true,
    },
  );
}

function* report(
  context: ServiceContext,
  renewers: LeaseRenewers,
  call: UnaryCall<UsageRequest, UsageResponse>,
): CooperativeTask {
  const { member } = context;
  const { backend } = member;
  const busiest = yield* context.clients.findBusiest();
  const isWanted = (): boolean => !call.cancelled && !member.stopped && member.backend === backend;
  const largestPrefixes = call.request.largestPrefixes
    ? yield* runStepsUntilCancelled(findLargestPrefixes(backend), isWanted)
    : [];
  if (largestPrefixes === undefined) call.fail(errors.timeout);
  else
    call.reply({
      ...busiest,
      quotas: context.quotas.usage(),
      largestPrefixes,
      denials: context.denials.report(member.auth),
      renewers: renewers.report(call.request.lease),
    });
}

/** The index is sorted by key, so only the current prefix of each depth needs a sum. */
function* findLargestPrefixes(backend: Backend): PausableSteps<PrefixUsage[]> {
  const current: PrefixUsage[] = [];
  let finished: PrefixUsage[] = [];
  const largest = (all: PrefixUsage[]): PrefixUsage[] =>
    all.sort((a, b) => b.usedBytes - a.usedBytes).slice(0, largestPrefixesMax);
  const count = (key: Uint8Array, bytes: number): void => {
    for (let depth = 0, end = 1; depth < prefixDepthMax; depth++) {
      end = key.indexOf(slash, end) + 1;
      if (end === 0 && depth > 0) return;
      // A key without a slash is its own prefix.
      const prefix = key.subarray(0, (end ||= key.length));
      const sum = current[depth];
      if (sum !== undefined && equalBytes(sum.prefix, prefix)) sum.usedBytes += bytes;
      else finished.push(...current.splice(depth, 1, { prefix, usedBytes: bytes, quotaBytes: 0 }));
    }
  };
  let position: KeyIndexPosition | undefined;
  do {
    yield;
    position = scanRowSizes(backend, position, count);
    finished = largest(finished);
  } while (position !== undefined);
  return largest([...finished, ...current]);
}
