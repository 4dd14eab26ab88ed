/** The table of calls that lacked a permission. Members report them only to administrators. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterOverview } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { formatSecondsAsDuration, toDisplayString } from '../bytes.ts';
import { ConfirmDialog, Notice } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';
import { type Column, DataTable } from '../table/data-table.tsx';

type Denial = NonNullable<ClusterOverview['denials']>[number];
type AdvisedGrant = NonNullable<Denial['grant']>;

const labels = t.cluster.denials;

const columns: readonly Column<Denial>[] = [
  ...(['user', 'call', 'needs'] as const).map((field): Column<Denial> => ({
    label: labels[field],
    sortKey: (d) => d[field],
    cell: (d) => <bdi class={field === 'needs' ? 'long' : undefined}>{d[field]}</bdi>,
  })),
  { label: labels.count, sortKey: (d) => d.count, cell: (d) => formatThousands(d.count) },
  { label: labels.age, sortKey: (d) => d.ageSeconds, cell: (d) => formatSecondsAsDuration(d.ageSeconds) },
];

const nameRow = ({ user, call, needs }: Denial): string => JSON.stringify([user, call, needs]);

export interface DeniedCallsProps extends Pick<ClusterOverview, 'denials'> {
  readonly mayGrant: boolean;
  readonly onChanged: () => void;
}

export function DeniedCalls({ denials = [], mayGrant, onChanged }: DeniedCallsProps): JSX.Element {
  const [chosen, setChosen] = useState<Denial>();
  // The preview follows its row, whose role changes when another user gets it.
  const previewed = chosen && (denials.find((denial) => nameRow(denial) === nameRow(chosen))?.grant ?? chosen.grant);
  const remedy: Column<Denial> = {
    label: labels.remedy,
    sortKey: ({ grant }) => grant?.role ?? '',
    cell(denial) {
      const { isAllowedNow, userExists, grant } = denial;
      if (isAllowedNow) return labels.allowed;
      if (grant === undefined) return userExists ? labels.noAdvice : labels.noUser;
      return (
        <button type="button" disabled={!mayGrant} onClick={() => setChosen(denial)}>
          {labels.grant}…
        </button>
      );
    },
  };
  return (
    <>
      {denials.length > 0 && (
        <DataTable
          title={labels.title}
          rows={denials}
          columns={[...columns, remedy]}
          initialOrder={{ column: labels.age, descending: false }}
          nameOf={nameRow}
          actions={undefined}
          empty=""
        />
      )}
      {previewed !== undefined && (
        <GrantDialog
          grant={previewed}
          onClose={() => {
            setChosen(undefined);
            onChanged();
          }}
        />
      )}
    </>
  );
}

/** Previews a grant, with everybody who gains access by it. */
function GrantDialog({ grant, onClose }: { grant: AdvisedGrant; onClose: () => void }): JSX.Element {
  const { user, role, isNewRole, key, rangeEnd, otherUsers } = grant;
  const [userName, roleName] = [toDisplayString(user), toDisplayString(role)];
  const run = async (unmounted: AbortSignal): Promise<undefined> => {
    const range = { start: { base64: key }, end: { base64: rangeEnd }, single: rangeEnd === '' };
    const permission = { type: grant.permission, range };
    const change = { name: user, role, isNewRole, isShared: otherUsers !== '', permission };
    await callConsoleApi('administer', { what: 'grant-to-user', ...change }, unmounted);
  };
  const access = labels.access(t.users.types[grant.permission], grant.range);
  return (
    <ConfirmDialog
      title={labels.grantTitle(userName)}
      about={isNewRole ? labels.newRole(roleName, access, userName) : labels.existingRole(roleName, access)}
      button={labels.grant}
      danger={otherUsers !== ''}
      run={run}
      onClose={onClose}
    >
      {otherUsers !== '' && <Notice kind="bad">{labels.shared(otherUsers, userName)}</Notice>}
      {otherUsers === '' && !isNewRole && <p>{labels.unshared(userName)}</p>}
    </ConfirmDialog>
  );
}
