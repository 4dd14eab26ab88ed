/** Version 0.3.0 recognizes only a marker lease of generation 0, so a mirror that stops leaves one for it. */
import type { CallOptions } from '../../wire/channel.ts';
import { DestinationWriter } from './destination-writer.ts';
import { MarkerLeases, ttlSeconds } from './marker.ts';
import type { PlanOptions } from './plan.ts';
import { parseRecord, readMirrorKeys } from './record.ts';
import { grantLease, revokeLease } from './side.ts';

/**
 * @param lease  identifies the stopping mirror in its record
 * @throws SideError; ContinuityLost if the record changes meanwhile
 */
export async function leaveStopMarker(
  { source, destination, txnOpsMax }: PlanOptions & { readonly txnOpsMax: number },
  lease: string,
  call: CallOptions,
): Promise<void> {
  // The marker comes first: if the source is wiped after it was checked, it must not have one.
  const id = await grantLease(source, { TTL: ttlSeconds }, call);
  const { stored, isPromoted } = await readMirrorKeys(destination, call);
  const record = stored && parseRecord(stored);
  const isOwn = stored !== undefined && record?.lease === lease && !isPromoted;
  if (!isOwn || !(await new MarkerLeases(source).has(record.markerLease, call)))
    return void (await revokeLease(source, id, call));
  const guard = { stored: stored.value, revision: stored.modRevision };
  const writer = new DestinationWriter({ destination, txnOpsMax, call, record, ...guard, onFailure() {} });
  await writer.write([], { marker: id.toString(16), stopMarker: id.toString(16) });
}
