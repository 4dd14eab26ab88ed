/**
 * The Maintenance service: status, alarms, defragmentation, hashes, snapshots, leader transfer and
 * downgrades.
 */
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import { compareVersions, isPreviousMinorVersion, majorMinorVersion, etcdServerVersion } from '../../base/version.ts';
import { enumName } from '../../api/enum-name.ts';
import {
  AlarmType,
  type DefragmentRequest,
  type DefragmentResponse,
  DowngradeRequest_DowngradeAction,
  type DowngradeRequest,
  type DowngradeResponse,
  type SnapshotRequest,
  type StatusResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Maintenance } from '../../api/gen/methods.ts';
import { Code, errors, type Status } from '../../api/status.ts';
import type { UnaryCall } from '../../wire/call.ts';
import type { AlarmMember } from '../alarm/alarm-store.ts';
import { defaultQuotaBytes } from '../apply/quota.ts';
import { defragmentWithLogging } from '../../store/logged-defragment.ts';
import { checkAlarmRequest } from '../txn/checks.ts';
import { failCallOnError, type ServiceContext } from './context.ts';
import { streamSnapshotToClient } from './snapshot-stream.ts';
import type { GuardedStreamRequest } from './stream-scope.ts';
import { revisionErrorStatus } from '../txn/revision-status.ts';

export function registerMaintenanceService(context: ServiceContext): void {
  const { member } = context;
  context.unary(Maintenance.alarm, (call, info) => context.propose(call, info, { alarm: call.request }), {
    check: (call) => failCallOnError(call, checkAlarmRequest(call.request)),
  });
  context.unary(Maintenance.status, (call) => call.reply(buildStatusResponse(context)), { learner: () => true });
  context.unary(Maintenance.defragment, (call) => defragment(context, call));
  context.unary(Maintenance.hash, (call) => {
    member.kv.hash(
      (hash) => call.reply({ header: context.currentHeader(), hash }),
      (error) => call.fail(revisionErrorStatus(error)),
    );
  });
  context.unary(Maintenance.hashKV, (call) => {
    const { revision } = call.request;
    member.kv.hashByRev(revision, (error, result) => {
      if (error !== undefined || result === undefined)
        return call.fail(error === undefined ? errors.compacted : revisionErrorStatus(error));
      call.reply({
        header: context.currentHeader(),
        hash: result.hash,
        compactRevision: result.compactRevision,
        hashRevision: result.hashRevision,
      });
    });
  });
  context.unary(Maintenance.moveLeader, (call) => {
    if (!member.isLeader) return call.fail(errors.notLeader);
    member.moveLeader(call.request.targetID, (error) => {
      if (error === undefined) call.reply({ header: undefined });
      else call.fail(error);
    });
  });
  context.unary(Maintenance.downgrade, (call) => downgrade(context, call));
  context.stream(
    Maintenance.snapshot,
    (scope) => {
      let guarded: GuardedStreamRequest<SnapshotRequest> | undefined;
      scope.onRequest = (request) => (guarded = request);
      scope.call.onHalfClose = () => {
        if (scope.over || guarded?.open() === undefined) return;
        const version = member.cluster.version ?? '';
        void streamSnapshotToClient(context, scope, {
          open: () => context.snapshots.open(),
          message: (blob, remainingBytes) => ({ header: undefined, remainingBytes, blob, version }),
        });
      };
    },
    { learner: true },
  );
}

/** Builds this member's status from local state, without asking other members. */
function buildStatusResponse(context: ServiceContext): StatusResponse {
  const { member } = context;
  const { quotaBackendBytes } = member.config;
  const { downgrade } = member.cluster;
  const problems = member.alarms.list(0).map(formatAlarm);
  if (member.stall.state !== 'none') problems.unshift(member.stall.cause.message);
  if (member.leader === 0n) problems.unshift(errors.noLeader.message);
  return {
    header: context.currentHeader(),
    version: etcdServerVersion,
    dbSize: member.backend.sizeBytes,
    dbSizeInUse: member.backend.sizeInUseBytes,
    dbSizeQuota: quotaBackendBytes === 0 ? defaultQuotaBytes : quotaBackendBytes,
    leader: member.leader,
    raftIndex: member.committedIndex,
    raftTerm: member.raftTerm,
    raftAppliedIndex: member.appliedIndex,
    errors: problems,
    isLearner: member.isLearner,
    storageVersion: reportedStorageVersion(member),
    downgradeInfo: { enabled: downgrade.enabled, targetVersion: downgrade.enabled ? downgrade.targetVersion : '' },
  };
}

/**
 * The store follows the cluster version some seconds later. In a downgrade, operators wait for this value before they
 * start the older etcd, so it must not fall until the store's has.
 */
function reportedStorageVersion({ cluster, backend }: ServiceContext['member']): string {
  const { version = '' } = cluster;
  const stored = backend.get('meta', utf8Bytes('storageVersion'));
  return stored !== undefined && version !== '' && compareVersions(utf8Text(stored), version) > 0
    ? utf8Text(stored)
    : version;
}

function defragment(context: ServiceContext, call: UnaryCall<DefragmentRequest, DefragmentResponse>): void {
  const { log, backend, clock, config } = context.member;
  if (context.member.stall.state !== 'none') return call.fail(context.member.stall.cause);
  const endWait = context.failOnStall(call);
  const stops = config.featureGates.get('StopGRPCServiceOnDefrag') === true;
  if (stops) context.health.set(false, 'defragment');
  log.info('starting defragment');
  const done = defragmentWithLogging(backend, { log, clock, path: `${config.dataDir}/member/snap/db` }).finally(() => {
    endWait();
    if (stops) context.health.set(true, 'defragment');
  });
  done.then(
    () => {
      log.info('finished defragment');
      call.reply({ header: undefined });
    },
    (error: unknown) => {
      const message = error instanceof Error ? error.message : String(error);
      log.warn('failed to defragment', { error: message });
      call.fail({ code: Code.Unknown, message });
    },
  );
}

/** Formats an alarm as in etcd's Status. */
function formatAlarm(a: AlarmMember): string {
  const kind = enumName(AlarmType, a.alarm);
  return a.memberId === 0n ? `alarm:${kind}` : `memberID:${a.memberId} alarm:${kind}`;
}

function downgrade(context: ServiceContext, call: UnaryCall<DowngradeRequest, DowngradeResponse>): void {
  const { member } = context;
  const { action, version } = call.request;
  if (action < 0 || action > DowngradeRequest_DowngradeAction.CANCEL) return call.fail(errors.unknownMethod);
  member.linearizableRead((error) => {
    if (error !== undefined) return context.fail(call, error);
    const current = member.cluster.version;
    if (current === undefined) return call.fail(errors.clusterVersionUnavailable);
    const shown = majorMinorVersion(current);
    const reply = (failed: Status | undefined): void => {
      if (failed === undefined) call.reply({ header: context.currentHeader(), version: shown });
      else context.fail(call, failed);
    };
    const propose = (enabled: boolean, ver: string): void =>
      member.propose({ downgradeInfoSet: { enabled, ver } }, undefined, {
        complete: (failed, result) => reply(failed ?? result?.error),
      });
    const { log } = member;
    if (action === DowngradeRequest_DowngradeAction.CANCEL) {
      if (member.cluster.downgrade.enabled) return propose(false, '');
      // Cancelling when no downgrade is in progress succeeds, and only logs this warning.
      log.warn('failed to cancel downgrade', { error: errors.noInflightDowngrade.message });
      return reply(undefined);
    }
    const target = parseClusterVersion(version);
    const refused = checkDowngrade(current, target, member.cluster.downgrade.enabled);
    if (refused !== undefined || target === undefined) {
      const why = refused ?? errors.wrongDowngradeVersionFormat;
      if (action === DowngradeRequest_DowngradeAction.ENABLE)
        log.warn('reject downgrade request', { error: why.message });
      return call.fail(why);
    }
    if (action === DowngradeRequest_DowngradeAction.VALIDATE) return reply(undefined);
    propose(true, `${target.major}.${target.minor}.0`);
  });
}

function checkDowngrade(
  current: string,
  target: ReturnType<typeof parseClusterVersion>,
  underWay: boolean,
): Status | undefined {
  if (target === undefined) return errors.wrongDowngradeVersionFormat;
  if (!isPreviousMinorVersion(`${target.major}.${target.minor}`, current)) return errors.invalidDowngradeTargetVersion;
  return underWay ? errors.downgradeInProcess : undefined;
}

/** Parses a semantic version; the patch number is optional, and ignored like a pre-release. */
function parseClusterVersion(text: string): { major: number; minor: number } | undefined {
  const m = /^(\d+)\.(\d+)(?:\.(\d+)(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?)?$/.exec(text);
  return m === null ? undefined : { major: Number(m[1]), minor: Number(m[2]) };
}
