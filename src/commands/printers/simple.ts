/** `-w simple`: the default format, which scripts parse. */
import { enumName } from '../../api/enum-name.ts';
import {
  AlarmType,
  type AlarmMember,
  type RangeResponse,
  type DeleteRangeResponse,
  type PutResponse,
  type StatusResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Permission_Type as PermissionType, type Permission } from '../../api/gen/authpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes, isUnboundedRangeEnd, prefixEnd } from '../../base/bytes.ts';
import { BufferedStdout, escapesControlChars, writeStdout } from '../process/output.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { formatDuration } from '../../base/duration.ts';
import { escapeBytesForTerminal, bytesToArgument, formatHexEscapes, argumentToBytes } from '../../base/text/quote.ts';
import type { OutputFormat } from './response-kinds.ts';
import { formatUnpaddedHexId, formatPaddedHexId } from '../../base/text/hex-id.ts';
import type { PrintOptions } from './print-options.ts';

const newline = Buffer.from('\n');
const putLine = Buffer.from('PUT\n');
const deleteLine = Buffer.from('DELETE\n');
const line = (text: string): void => writeStdout(argumentToBytes(`${text}\n`));

export function formatAlarm(a: AlarmMember): string {
  return `${a.memberID === 0n ? '' : `memberID:${a.memberID} `}${a.alarm === 0 ? '' : `alarm:${enumName(AlarmType, a.alarm)} `}`;
}

export function simpleFormat(options: PrintOptions): OutputFormat {
  const escapes = escapesControlChars(1);
  const shown = (b: Uint8Array): Uint8Array =>
    options.hex ? Buffer.from(formatHexEscapes(b), 'latin1') : escapes ? escapeBytesForTerminal(b) : b;
  const pair = (out: BufferedStdout, kv: KeyValue, valueOnly: boolean): void => {
    if (!valueOnly) {
      out.bytes(shown(kv.key));
      out.bytes(newline);
    }
    out.bytes(shown(kv.value));
    out.bytes(newline);
  };
  const put = (r: PutResponse, out: BufferedStdout): void => {
    out.text('OK\n');
    if (r.prevKv !== undefined) pair(out, r.prevKv, false);
  };
  const get = (r: RangeResponse, out: BufferedStdout): void => {
    for (const kv of r.kvs) pair(out, kv, options.valueOnly);
  };
  const del = (r: DeleteRangeResponse, out: BufferedStdout): void => {
    out.text(`${r.deleted}\n`);
    for (const kv of r.prevKvs) pair(out, kv, false);
  };
  const collected =
    <T>(show: (r: T, out: BufferedStdout) => void) =>
    (r: T): void => {
      const out = new BufferedStdout();
      show(r, out);
      out.flush();
    };
  return {
    put: collected(put),
    get: collected(get),
    range: () => {
      const out = new BufferedStdout();
      return {
        pairs: (kvs) => {
          for (const kv of kvs) pair(out, kv, options.valueOnly);
        },
        end: () => out.flush(),
      };
    },
    del: collected(del),
    txn: collected((r, out) => {
      out.text(r.succeeded ? 'SUCCESS\n' : 'FAILURE\n');
      for (const op of r.responses) {
        out.text('\n');
        if (op.responseDeleteRange !== undefined) del(op.responseDeleteRange, out);
        else if (op.responsePut !== undefined) put(op.responsePut, out);
        else if (op.responseRange !== undefined) get(op.responseRange, out);
        else out.text('unexpected response: a nested txn\n');
      }
    }),
    watch: collected((r, out) => {
      for (const e of r.events) {
        out.bytes(e.type === 1 ? deleteLine : putLine);
        if (e.prevKv !== undefined) pair(out, e.prevKv, false);
        if (e.kv !== undefined) pair(out, e.kv, false);
        out.endRecord();
      }
    }),
    grant: (r) => line(`lease ${formatPaddedHexId(r.ID)} granted with TTL(${r.TTL}s)`),
    revoke: (r) => line(`lease ${formatPaddedHexId(r.id)} revoked`),
    keepAlive: (r) => line(`lease ${formatPaddedHexId(r.ID)} keepalived with TTL(${r.TTL})`),
    timeToLive: ({ response: r, keys }) => {
      if (r.grantedTTL === 0 && r.TTL === -1) return line(`lease ${formatPaddedHexId(r.ID)} already expired`);
      const text = `lease ${formatPaddedHexId(r.ID)} granted with TTL(${r.grantedTTL}s), remaining(${r.TTL}s)`;
      line(keys ? `${text}, attached keys([${r.keys.map(bytesToArgument).join(' ')}])` : text);
    },
    leases: (r) =>
      writeStdout(`found ${r.leases.length} leases\n${r.leases.map((l) => `${formatPaddedHexId(l.ID)}\n`).join('')}`),
    memberList: (r) => {
      writeStdout(
        r.members
          .map((m) =>
            [
              formatUnpaddedHexId(m.ID),
              m.name === '' ? 'unstarted' : 'started',
              m.name,
              m.peerURLs.join(','),
              m.clientURLs.join(','),
              m.isLearner,
            ].join(', '),
          )
          .map((l) => `${l}\n`)
          .join(''),
      );
    },
    member: (r) => line(r.words),
    moveLeader: (r) => line(r.words),
    endpointHealth: (list) => {
      for (const h of list) {
        if (h.error === '')
          line(`${h.endpoint} is healthy: successfully committed proposal: took = ${formatDuration(h.tookMs)}`);
      }
    },
    endpointStatus: (list) =>
      writeStdout(list.map((s) => `${endpointStatusCells(s.endpoint, s.status).join(', ')}\n`).join('')),
    endpointHashKv: (list) =>
      writeStdout(list.map((h) => `${h.endpoint}, ${h.hash.hash}, ${h.hash.hashRevision}\n`).join('')),
    alarm: (r) => writeStdout(r.alarms.map((a) => `${formatAlarm(a)}\n`.replace(' \n', '\n')).join('')),
    downgrade: (r) => line(r.words),
    authChange: (r) => line(r.words),
    roleGet: ({ role, response }) => line(formatRole(role, response.perm)),
    roleList: (r) => writeStdout(r.roles.map((name) => `${name}\n`).join('')),
    userGet: ({ user, response }) => line(`User: ${user}\nRoles:${response.roles.map((role) => ` ${role}`).join('')}`),
    userList: (r) => writeStdout(r.users.map((name) => `${name}\n`).join('')),
    authStatus: (r) => line(`Authentication Status: ${r.enabled}\nAuthRevision: ${r.authRevision}`),
  };
}

/** The columns of `endpoint status`. */
export function endpointStatusCells(
  endpoint: string,
  s: StatusResponse,
  bytes: (size: number) => string = humanBytes,
): string[] {
  const unused = s.dbSize === 0 ? 0 : Math.trunc((1 - s.dbSizeInUse / s.dbSize) * 100);
  return [
    endpoint,
    formatUnpaddedHexId(s.header?.memberId ?? 0n),
    s.version,
    s.storageVersion,
    bytes(s.dbSize),
    bytes(s.dbSizeInUse),
    `${unused}%`,
    bytes(s.dbSizeQuota),
    String(s.leader === s.header?.memberId),
    String(s.isLearner),
    String(s.raftTerm),
    String(s.raftIndex),
    String(s.raftAppliedIndex),
    s.errors.join(', '),
    s.downgradeInfo?.targetVersion ?? '',
    String(s.downgradeInfo?.enabled ?? false),
  ];
}

/** A role with its permissions. */
export function formatRole(role: string, permissions: readonly Permission[]): string {
  const lines = [`Role ${role}`];
  const show = (p: Permission): string => {
    const key = bytesToArgument(p.key);
    if (p.rangeEnd.length === 0) return `\t${key}`;
    if (isUnboundedRangeEnd(p.rangeEnd)) return `\t[${key}, <open ended>`;
    const prefix = p.key.length > 0 && equalBytes(prefixEnd(p.key), p.rangeEnd) ? ` (prefix ${key})` : '';
    return `\t[${key}, ${bytesToArgument(p.rangeEnd)})${prefix}`;
  };
  const section = (title: string, type: number): void => {
    lines.push(title);
    for (const p of permissions)
      if (p.permType === type || p.permType === PermissionType.READWRITE) lines.push(show(p));
  };
  section('KV Read:', PermissionType.READ);
  section('KV Write:', PermissionType.WRITE);
  return lines.join('\n');
}
