/**
 * Enforces the storage quota: refuses a request that would exceed it before it is proposed, and
 * raises the NOSPACE alarm.
 */
import { AlarmRequest_AlarmAction, AlarmType } from '../../api/gen/etcdserverpb.ts';
import { errors, type Status } from '../../api/status.ts';
import { BackendQuota } from '../apply/quota.ts';
import type { MemberFacade } from '../consensus/facade.ts';

export class QuotaGuard {
  readonly #member: MemberFacade;
  readonly #quota: BackendQuota;

  constructor(member: MemberFacade) {
    this.#member = member;
    this.#quota = new BackendQuota(member.config.quotaBackendBytes, {
      // Look up the backend each time, since a received snapshot replaces it.
      get sizeBytes() {
        return member.backend.sizeBytes;
      },
    });
  }

  /**
   * Returns false if the request would exceed the quota. The call then fails with "database space exceeded" after the
   * alarm was raised.
   */
  admits(call: { fail(status: Status): void }, costBytes: number): boolean {
    if (this.#quota.available(costBytes)) return true;
    this.#member.propose(
      {
        alarm: { memberID: this.#member.memberId, action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.NOSPACE },
      },
      undefined,
      { complete: () => call.fail(errors.noSpace) },
    );
    return false;
  }
}
