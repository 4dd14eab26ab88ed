/**
 * Registers all gRPC services of a member in one table, which the network servers, the JSON gateway
 * and the in-process channel use.
 */
import type { GrpcHandlerTable } from '../../wire/call.ts';
import { assertHasAuthRule } from '../auth/rpc-auth-rules.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import { registerAuthService } from './auth.ts';
import { registerBackupService } from './backup.ts';
import { registerClusterService } from './cluster.ts';
import { LockElectionContext } from './concurrency-calls.ts';
import { ServiceContext, type ServiceDependencies } from './context.ts';
import { registerElectionService } from './election.ts';
import { registerHealthService } from './health.ts';
import { registerHistoryService } from './history.ts';
import { registerKVService } from './kv.ts';
import { registerLeaseService } from './lease.ts';
import { registerLockService } from './lock.ts';
import { registerMaintenanceService } from './maintenance.ts';
import { QuotaGuard } from './quota-guard.ts';
import { registerReflectionService } from './reflection.ts';
import { registerWatchService } from './watch.ts';
import { registerUsageService } from './sharing/usage.ts';
import { LeaseRenewers } from './sharing/lease-renewers.ts';

export function registerServices(
  table: GrpcHandlerTable,
  member: MemberFacade,
  dependencies: ServiceDependencies,
): Pick<ServiceContext, 'logins' | 'clients' | 'quotas' | 'writes'> & Pick<LockElectionContext, 'endWaits'> {
  const context = new ServiceContext(table, member, dependencies);
  const quota = new QuotaGuard(member);
  registerKVService(context, quota);
  registerWatchService(context);
  const renewers = new LeaseRenewers(context.member);
  registerLeaseService(context, quota, renewers);
  registerClusterService(context);
  registerMaintenanceService(context);
  registerBackupService(context);
  registerAuthService(context);
  registerUsageService(context, renewers);
  // The Lock and Election services are built on the services registered above.
  const calls = new LockElectionContext(context, dependencies.onHandlerError);
  registerLockService(calls);
  registerElectionService(calls);
  if (dependencies.times !== undefined) registerHistoryService(context, dependencies.times);
  registerHealthService(table, context.health);
  context.health.log();
  registerReflectionService(table);
  // Every method must have a permission rule (rule G-A-1), even one that was not registered through `ServiceContext`.
  for (const { method } of [...table.unary.values(), ...table.streams.values()]) assertHasAuthRule(method);
  const { logins, clients, quotas, writes } = context;
  return { logins, clients, quotas, writes, endWaits: () => calls.endWaits() };
}
