/** Shows users, roles and their permissions. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { ConsoleResponse, CurrentUserInfo, AccessRange } from '../../protocol.ts';
import { toDisplayString } from '../bytes.ts';
import { callConsoleApi } from '../api-client.ts';
import type { MenuItem } from '../menu.tsx';
import { type Column, DataTable } from '../table/data-table.tsx';
import { ErrorNotice, Notice, Pending, usePolling } from '../components.tsx';
import { Field, Form, Select } from '../controls.tsx';
import { t } from '../texts.ts';
import { containsRanges, isWholeKeyspace, isPrefixJsonRange } from '../tree/tree-node.ts';
import {
  type AuthDialogAction,
  AuthChangeDialog,
  parsePermissionRange,
  PermissionKeyWarning,
} from './users-dialogs.tsx';

function rangeText(range: AccessRange): string {
  if (range.single === true) return toDisplayString(range.start);
  if (isWholeKeyspace(range)) return t.users.all;
  if (isPrefixJsonRange(range)) return t.users.below(toDisplayString(range.start));
  return range.end === undefined
    ? t.users.from(toDisplayString(range.start))
    : t.users.between(toDisplayString(range.start), toDisplayString(range.end));
}

type UsersResponse = ConsoleResponse<'users'>;

/** The polling interval. It grows with the number of users and roles, since each one costs a call. */
const pauseMs = (found: UsersResponse | undefined): number =>
  Math.max(5_000, 50 * ((found?.users.length ?? 0) + (found?.roles.length ?? 0)));

type OnChange = ((change: AuthDialogAction) => void) | undefined;

export function UsersView({ me }: { me: CurrentUserInfo }): JSX.Element {
  const mayList = me.admin || (me.unsure === true && containsRanges(me.roots, [{ start: '' }]));
  return mayList ? <UsersAndRoles me={me} /> : <Notice>{t.users.denied}</Notice>;
}

function UsersAndRoles({ me }: { me: CurrentUserInfo }): JSX.Element {
  const { value, error, reload } = usePolling((signal) => callConsoleApi('users', {}, signal), pauseMs);
  const [change, setChange] = useState<AuthDialogAction>();
  const failure = { error, denied: t.users.denied, onAgain: reload };
  if (value === undefined) return <Pending {...failure} />;
  const onChange = me.admin && !me.readOnly ? setChange : undefined;
  return (
    <div class="page">
      <ErrorNotice {...failure} />
      {!value.enabled && <Notice>{t.users.off}</Notice>}
      <Users found={value} onChange={onChange} />
      <Roles found={value} onChange={onChange} />
      {value.users.length > 0 && <PermissionCheckForm users={value.users} change={change} />}
      {change !== undefined && (
        <AuthChangeDialog
          change={change}
          onClose={() => {
            setChange(undefined);
            // Reload after a failure, too: the change may have been made, and only its answer lost.
            reload();
          }}
        />
      )}
    </div>
  );
}

function Users({ found, onChange }: { found: UsersResponse; onChange: OnChange }): JSX.Element {
  const { enabled, users, roles } = found;
  type User = UsersResponse['users'][number];
  const roleBadges = ({ name, roles: own }: User): JSX.Element[] =>
    own.map((role) => (
      <span key={role} class="badge">
        <bdi>{role}</bdi>
        {onChange !== undefined && (
          <RevokeButton
            label={t.users.changes['take-role'](name, role).title}
            onClick={() => onChange({ what: 'take-role', name, role })}
          />
        )}
      </span>
    ));
  const actions = ({ name, roles: own }: User): readonly MenuItem[] => {
    const grantable = grantableRoles(own, roles);
    const hasOwnRole = name !== 'root' && own.includes(name) && holdersOf(name, users).length === 1;
    return [
      ...(grantable.length === 0
        ? []
        : [{ label: t.users.giveRole, run: () => onChange?.({ what: 'give-role', name, roles: grantable }) }]),
      { label: t.users.setPassword, run: () => onChange?.({ what: 'set-password', name }) },
      { label: t.tree.delete, danger: true, run: () => onChange?.({ what: 'delete-user', name, hasOwnRole }) },
    ];
  };
  return (
    <DataTable
      title={t.users.users}
      rows={users}
      columns={[nameColumn, { label: t.users.roles, sortKey: (user) => user.roles.join(' '), cell: roleBadges }]}
      nameOf={({ name }) => name}
      actions={onChange && actions}
      empty={t.users.noUsers}
    >
      {onChange !== undefined && (
        <>
          <button type="button" onClick={() => onChange({ what: 'switch', on: !enabled })}>
            {enabled ? t.users.changes.off.title : t.users.changes.on.title}
          </button>
          <button type="button" onClick={() => onChange({ what: 'add-user' })}>
            {t.users.changes['add-user'].title}
          </button>
        </>
      )}
    </DataTable>
  );
}

const nameColumn: Column<{ readonly name: string }> = {
  label: t.cluster.columns.name,
  sortKey: ({ name }) => name,
  cell: ({ name }) => (
    <strong>
      <bdi>{name}</bdi>
    </strong>
  ),
};

const holdersOf = (role: string, users: UsersResponse['users']): readonly string[] =>
  users.filter(({ roles }) => roles.includes(role)).map(({ name }) => name);

/** Returns the roles that a user does not have yet. `root` comes last, so that it is not preselected. */
function grantableRoles(own: readonly string[], roles: UsersResponse['roles']): readonly string[] {
  const others = roles.map(({ name }) => name).filter((name) => name !== 'root');
  return [...others, 'root'].filter((name) => !own.includes(name));
}

function RevokeButton({ label, onClick }: { label: string; onClick: () => void }): JSX.Element {
  return (
    <button type="button" class="plain take" aria-label={label} title={label} onClick={onClick}>
      ✕
    </button>
  );
}

function Roles({ found: { roles, users }, onChange }: { found: UsersResponse; onChange: OnChange }): JSX.Element {
  type Role = UsersResponse['roles'][number];
  const permissionLines = ({ name: role, permissions }: Role): JSX.Element[] =>
    permissions.map(({ type, range }, i) => (
      <div key={i}>
        <span class="badge">{t.users.types[type]}</span> <bdi class="mono long">{rangeText(range)}</bdi>
        {onChange !== undefined && (
          <RevokeButton
            label={t.users.changes.revoke(role, rangeText(range)).title}
            onClick={() => onChange({ what: 'revoke', role, range, text: rangeText(range) })}
          />
        )}
      </div>
    ));
  const holders = ({ name }: Role): string => holdersOf(name, users).join(', ');
  const actions = ({ name: role }: Role): readonly MenuItem[] => [
    ...(role === 'root' ? [] : [{ label: t.users.allow, run: () => onChange?.({ what: 'grant', role }) }]),
    { label: t.tree.delete, danger: true, run: () => onChange?.({ what: 'delete-role', role }) },
  ];
  return (
    <DataTable<Role>
      title={t.users.roles}
      rows={roles}
      columns={[
        nameColumn,
        {
          label: t.users.permissions,
          sortKey: (role) => role.permissions.map(({ range }) => rangeText(range)).join(' '),
          cell: (role) => (role.name === 'root' ? t.users.all : permissionLines(role)),
        },
        { label: t.users.users, sortKey: holders, cell: (role) => <bdi>{holders(role)}</bdi> },
      ]}
      nameOf={({ name }) => name}
      actions={onChange && actions}
      empty={t.users.noRoles}
    >
      {onChange !== undefined && (
        <button type="button" onClick={() => onChange({ what: 'add-role' })}>
          {t.users.changes['add-role'].title}
        </button>
      )}
    </DataTable>
  );
}

/** @param props.change  the open dialog, whose change may affect the result */
function PermissionCheckForm({
  users,
  change,
}: {
  users: UsersResponse['users'];
  change: AuthDialogAction | undefined;
}): JSX.Element {
  const [chosen, setUser] = useState('');
  // The chosen user may have been deleted.
  const user = (users.find(({ name }) => name === chosen) ?? users[0])?.name ?? '';
  const [access, setAccess] = useState<keyof typeof t.users.accesses>('read');
  const write = access === 'write';
  const [key, setKey] = useState('');
  // A new request object is created whenever the result may differ, so that a stale result is not shown.
  const question = useMemo(() => ({ user, range: parsePermissionRange(key), write }), [user, key, write, change]);
  const [answer, setAnswer] = useState<{ readonly to: object; readonly kind: 'good' | 'bad'; readonly text: string }>();
  const submit = async (): Promise<void> => {
    const to = question;
    try {
      const { may, roles } = await callConsoleApi('may', question);
      setAnswer(
        may ? { to, kind: 'good', text: t.users.yes(roles.join(', ')) } : { to, kind: 'bad', text: t.users.no },
      );
    } catch (problem) {
      setAnswer({ to, kind: 'bad', text: (problem as Error).message });
    }
  };
  return (
    <Form class="may panel" onSubmit={submit}>
      <h2>{t.users.question}</h2>
      <div class="bar">
        <Select label={t.users.user} options={users.map(({ name }) => name)} value={user} onChange={setUser} />
        <Select label={t.users.what} options={t.users.accesses} value={access} onChange={setAccess} />
        <Field label={t.users.key} class="mono" required value={key} onInput={setKey} />
        <button type="submit" class="primary">
          {t.users.ask}
        </button>
      </div>
      <PermissionKeyWarning text={key} />
      {answer?.to === question && <Notice kind={answer.kind}>{answer.text}</Notice>}
    </Form>
  );
}
