import type { UnaryCall } from '../../wire/call.ts';
import type { MethodDef } from '../../api/gen/methods.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { Status } from '../../api/status.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import type { AuditLog } from '../observe/audit-log.ts';

/** The parts of a call that permission checks need. */
export type RpcCaller = Pick<UnaryCall, 'metadata' | 'peer' | 'fail' | 'user'>;

export type FailableCall = Pick<UnaryCall, 'method' | 'metadata' | 'peer' | 'fail'>;

/** The parts of `ServiceContext` that the checks before a call's handler use. */
export interface CallAuthorizer {
  readonly member: MemberFacade;
  readonly audit: AuditLog | undefined;
  fail(call: FailableCall, status: Status): void;
  authorize<Req, Res>(caller: RpcCaller, method: MethodDef<Req, Res>, request: unknown): AuthInfo | undefined | false;
}
