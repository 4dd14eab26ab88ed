/** Former names of public types. */
import type { KeyRangeOptions } from './arguments.ts';
import type { MemberState } from './health/cluster-health.ts';
import type { MemberHealth } from './health/presence.ts';
import type { BalancerPolicy } from './options.ts';

/** @deprecated Use `KeyRangeOptions`. */
export type Span = KeyRangeOptions;
/** @deprecated Use `BalancerPolicy`. */
export type Policy = BalancerPolicy;
/** @deprecated Use `MemberState`. */
export type Presence = MemberState;
/** @deprecated Use `MemberHealth`. */
export type MemberPresence = MemberHealth;
