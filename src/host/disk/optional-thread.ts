import { isAddressSpaceLimited } from '../address-space.ts';
import { threadsShareFiles } from '../platform/runtime.ts';

/**
 * Whether to start a thread that only speeds up work on an open file. Under `ulimit -v`, V8 aborts the process if it
 * cannot reserve the thread's memory, so there is no error after which the caller could do the work itself.
 */
export const canStartOptionalThread = (): boolean => threadsShareFiles && !isAddressSpaceLimited();
