/** Shows the warning or refusal of an administrative operation, before the user confirms it. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { AdminOperation } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { Notice, Pending, usePolling } from '../components.tsx';
import { Checkbox } from '../controls.tsx';
import { t } from '../texts.ts';

export interface OperationCheckView {
  readonly notices: JSX.Element;
  /** Whether the check is still running, or refuses the operation. */
  readonly isBlocked: boolean;
  readonly force: boolean;
}

/** Checks again whenever the operation changes. A failed check blocks nothing, since the server repeats it. */
export function useOperationCheck(operation: AdminOperation | undefined): OperationCheckView {
  const id = JSON.stringify(operation ?? null);
  const { value, error } = usePolling(
    async (signal) => ({ id, ...(operation && (await callConsoleApi('checkOperation', operation, signal))) }),
    0,
    id,
  );
  const [forcedId, setForcedId] = useState<string>();
  if (value?.id !== id) return { notices: <Pending error={error} />, isBlocked: error === undefined, force: false };
  const { warning, refusal, mayForce = false } = value;
  const force = mayForce && forcedId === id;
  const notices = (
    <>
      {warning !== undefined && <Notice>{t.warning(warning)}</Notice>}
      {refusal !== undefined && <Notice kind="bad">{refusal}.</Notice>}
      {mayForce && (
        <Checkbox label={t.cluster.force} checked={force} onChange={(on) => setForcedId(on ? id : undefined)} />
      )}
    </>
  );
  return { notices, isBlocked: refusal !== undefined && !force, force };
}
