/**
 * The raised alarms, in the bucket `alarm`.
 *
 * Key: `etcdserverpb.AlarmMember` bytes (1 memberID, 2 alarm); value: empty.
 */
import { AlarmMember as AlarmMemberCodec } from '../../api/gen/etcdserverpb.ts';
import { emptyBytes } from '../../base/bytes.ts';
import type { Backend } from '../../store/backend.ts';

export interface AlarmMember {
  readonly memberId: bigint;
  /** The alarm type: 1 = NOSPACE, 2 = CORRUPT. */
  readonly alarm: number;
}

/** The name of an alarm in health checks and metrics, such as `NOSPACE`. */
export function alarmName(alarm: number): string {
  return ['NONE', 'NOSPACE', 'CORRUPT'][alarm] ?? 'UNKNOWN';
}

export class AlarmStore {
  readonly #backend: Pick<Backend, 'put' | 'delete' | 'entries'>;
  /** The raised alarms, sorted by alarm type, then by member ID. */
  #raised: AlarmMember[] = [];

  constructor(backend: Pick<Backend, 'put' | 'delete' | 'entries'>) {
    this.#backend = backend;
    this.restore();
  }

  activate(memberId: bigint, alarm: number): AlarmMember {
    const existing = this.#find(memberId, alarm);
    if (existing !== undefined) return existing;
    const raised: AlarmMember = { memberId, alarm };
    this.#raised.push(raised);
    this.#raised.sort(alarmOrder);
    this.#backend.put('alarm', alarmKey(raised), emptyBytes);
    return raised;
  }

  /** Clears an alarm. Returns it; undefined if it was not raised. */
  deactivate(memberId: bigint, alarm: number): AlarmMember | undefined {
    const existing = this.#find(memberId, alarm);
    if (existing === undefined) return undefined;
    this.#raised = this.#raised.filter((a) => a !== existing);
    this.#backend.delete('alarm', alarmKey(existing));
    return existing;
  }

  /** The raised alarms of one kind; 0 = all kinds. */
  list(alarm: number): AlarmMember[] {
    return this.#raised.filter((a) => alarm === 0 || a.alarm === alarm);
  }

  isRaised(alarm: number): boolean {
    for (const a of this.#raised) if (a.alarm === alarm) return true;
    return false;
  }

  restore(): void {
    this.#raised = this.#backend
      .entries('alarm')
      .map(([key]) => AlarmMemberCodec.decode(key))
      .map((m) => ({ memberId: m.memberID, alarm: m.alarm }))
      .sort(alarmOrder);
  }

  #find(memberId: bigint, alarm: number): AlarmMember | undefined {
    return this.#raised.find((a) => a.memberId === memberId && a.alarm === alarm);
  }
}

function alarmKey(a: AlarmMember): Uint8Array {
  return AlarmMemberCodec.encode({ memberID: a.memberId, alarm: a.alarm });
}

function alarmOrder(a: AlarmMember, b: AlarmMember): number {
  return a.alarm - b.alarm || (a.memberId < b.memberId ? -1 : 1);
}
