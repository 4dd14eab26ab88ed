/** Dialogs for an administrator's operations on the cluster or a member. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { MemberOverview, AdminOperation } from '../../protocol.ts';
import { callConsoleApi, startDownload } from '../api-client.ts';
import { ConfirmDialog, Notice, usePolling } from '../components.tsx';
import { Checkbox, Field } from '../controls.tsx';
import { t } from '../texts.ts';
import { useOperationCheck } from './operation-check.tsx';

/** Number of revisions that a compaction keeps by default, since users most often want to undo the newest changes. */
const keptRevisions = 1_000;

export type AdminOperationKind = Exclude<keyof typeof t.operations, 'revoke-lease'>;

/** The chosen operation, and the member that it concerns. */
export interface SelectedAdminOperation {
  readonly what: AdminOperationKind;
  readonly member?: MemberOverview | undefined;
}

const dangerous: ReadonlySet<string> = new Set(['remove-member', 'compact', 'free-space', 'disarm-corrupt']);

export function AdminOperationDialog({
  chosen,
  revision,
  isFull,
  onClose,
}: {
  chosen: SelectedAdminOperation;
  revision: number;
  /** Whether space must be freed. Recently deleted keys then have to be compacted too. */
  isFull: boolean;
  onClose: () => void;
}): JSX.Element {
  const { what, member } = chosen;
  const { label, about, done }: { label: string; about: string; done?: string } = t.operations[what];
  const proposed = isFull ? revision : revision - keptRevisions;
  // The proposal follows the cluster's revision until the user types.
  const [typed, setText] = useState<string>();
  const text = typed ?? (what === 'compact' && proposed > 0 ? String(proposed) : '');
  const [learner, setLearner] = useState(true);
  const id = member?.id ?? '';
  // No check that blocks the operation depends on the typed text.
  const { notices, isBlocked, force } = useOperationCheck(
    what === 'snapshot' ? undefined : buildOperation(what, id, { text: '', learner }),
  );
  const run = async (unmounted: AbortSignal): Promise<string | undefined> => {
    if (what !== 'snapshot')
      return (
        (await callConsoleApi('operate', { ...buildOperation(what, id, { text, learner }), force }, unmounted)).text ||
        done
      );
    await startDownload({ what, member: id });
    return undefined;
  };
  return (
    <ConfirmDialog
      title={member === undefined ? label : `${label}: ${member.name || member.id}`}
      about={about}
      button={label}
      danger={dangerous.has(what)}
      disabled={isBlocked}
      run={run}
      onClose={onClose}
    >
      {what === 'compact' && <p>{t.cluster.revision(revision)}</p>}
      {what === 'compact' && (
        <Field
          label={t.history.revision}
          type="number"
          required
          min={1}
          max={revision}
          value={text}
          onInput={setText}
        />
      )}
      {what === 'add-member' && (
        <>
          <Field
            label={t.cluster.peerUrl}
            class="mono"
            required
            placeholder="http://10.0.0.4:2380"
            value={text}
            onInput={setText}
          />
          <PeerUrlWarning text={text} />
          <Checkbox label={t.cluster.learner} checked={learner} onChange={setLearner} />
        </>
      )}
      {notices}
    </ConfirmDialog>
  );
}

/** Warns of peer URLs that nobody can connect to. A learner has no other checks, so these are asked for alone. */
function PeerUrlWarning({ text }: { text: string }): JSX.Element {
  const operation = buildOperation('add-member', '', { text, learner: true });
  const { value } = usePolling((signal) => callConsoleApi('checkOperation', operation, signal), 0, text);
  return <>{value?.warning !== undefined && <Notice>{t.warning(value.warning)}</Notice>}</>;
}

/** The contents of the dialog's fields, if it has any. */
interface FormValues {
  readonly text: string;
  readonly learner: boolean;
}

function buildOperation(
  what: Exclude<AdminOperationKind, 'snapshot'>,
  member: string,
  { text, learner }: FormValues,
): AdminOperation {
  switch (what) {
    case 'compact':
      return { what, revision: Number(text) };
    case 'free-space':
      return { what };
    case 'disarm':
      return { what, alarm: 'no-space' };
    case 'disarm-corrupt':
      return { what: 'disarm', alarm: 'corrupt' };
    case 'add-member':
      return { what, peerUrls: text.split(/[\s,]+/).filter((url) => url !== ''), learner };
    default:
      return { what, member };
  }
}
