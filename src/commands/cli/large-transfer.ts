import type { CommandInvocation } from './invocation.ts';

/** Tunes the garbage collector for a command that passes a whole database through short-lived buffers. */
export async function prepareForLargeTransfer({ program }: Pick<CommandInvocation, 'program'>): Promise<void> {
  if (program.ownsProcess === true) (await import('../../host/heap.ts')).deferBufferCollections();
}
