/** Dialogs for changes of users, roles and permissions. Each says whom the change affects. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { AuthChangeRequest, ConsolePermission, AccessRange } from '../../protocol.ts';
import { jsonPrefixRange } from '../bytes.ts';
import { callConsoleApi } from '../api-client.ts';
import { ConfirmDialog, Notice } from '../components.tsx';
import { Checkbox, Field, Select } from '../controls.tsx';
import { t } from '../texts.ts';
import { storedKeySeparator } from '../tree/separator.ts';
import { checkPermissionText } from '../../permission-text.ts';

/** What a dialog changes. Its fields supply the rest. */
export type AuthDialogAction =
  | { readonly what: 'add-user' | 'add-role' }
  | { readonly what: 'set-password'; readonly name: string }
  /** `hasOwnRole`: the user has a role of the same name that no other user has, like those that the console creates. */
  | { readonly what: 'delete-user'; readonly name: string; readonly hasOwnRole: boolean }
  | { readonly what: 'give-role'; readonly name: string; readonly roles: readonly string[] }
  | { readonly what: 'take-role'; readonly name: string; readonly role: string }
  | { readonly what: 'delete-role'; readonly role: string }
  | { readonly what: 'grant'; readonly role: string }
  | { readonly what: 'revoke'; readonly role: string; readonly range: AccessRange; readonly text: string }
  | { readonly what: 'switch'; readonly on: boolean };

interface FormValues {
  readonly name: string;
  readonly password: string;
  readonly repeated: string;
  readonly role: string;
  readonly type: ConsolePermission['type'];
  readonly key: string;
  readonly withRole: boolean;
}

/** Parses a key, or a prefix if the text ends with `*`. */
export function parsePermissionRange(text: string): AccessRange {
  return text.endsWith('*') ? jsonPrefixRange(text.slice(0, -1)) : { start: text, single: true };
}

/** Warns about a key that was probably meant as a prefix or a glob. */
export function PermissionKeyWarning({ text }: { text: string }): JSX.Element | null {
  const mistake = checkPermissionText(text, storedKeySeparator());
  if (mistake === 'literalStar') return <Notice>{t.users.literalStar}</Notice>;
  return mistake === 'singleKey' ? <Notice>{t.users.singleKey(text)}</Notice> : null;
}

const dangerous: ReadonlySet<string> = new Set(['delete-user', 'delete-role', 'take-role', 'revoke']);

export function AuthChangeDialog({ change, onClose }: { change: AuthDialogAction; onClose: () => void }): JSX.Element {
  const [filled, setFilled] = useState<FormValues>({
    name: '',
    password: '',
    repeated: '',
    role: change.what === 'give-role' ? (change.roles[0] ?? '') : '',
    type: 'read',
    key: '',
    withRole: change.what === 'delete-user' && change.hasOwnRole,
  });
  const fill = (part: Partial<FormValues>): void => setFilled((before) => ({ ...before, ...part }));
  return (
    <ConfirmDialog
      {...dialogTexts(change)}
      danger={dangerous.has(change.what) || (change.what === 'switch' && !change.on)}
      run={async (removed) => {
        if (filled.password !== filled.repeated) throw new Error(t.users.passwordsDiffer);
        await callConsoleApi('administer', buildAuthRequest(change, filled), removed);
        return undefined;
      }}
      onClose={onClose}
    >
      <div class="fields">
        <Fields change={change} filled={filled} onFill={fill} />
      </div>
    </ConfirmDialog>
  );
}

interface FieldsProps {
  readonly change: AuthDialogAction;
  readonly filled: FormValues;
  readonly onFill: (part: Partial<FormValues>) => void;
}

function Fields({ change, filled, onFill }: FieldsProps): JSX.Element {
  const { what } = change;
  const permits = what === 'add-user' || what === 'add-role' || what === 'grant';
  return (
    <>
      {(what === 'add-user' || what === 'add-role') && (
        <Field
          label={what === 'add-user' ? t.users.user : t.users.role}
          autoFocus
          required
          value={filled.name}
          onInput={(name) => onFill({ name })}
        />
      )}
      {(what === 'add-user' || what === 'set-password') && (
        <>
          <Field
            label={t.login.password}
            type="password"
            required
            autocomplete="new-password"
            value={filled.password}
            onInput={(password) => onFill({ password })}
          />
          <Field
            label={t.users.repeatPassword}
            type="password"
            required
            autocomplete="new-password"
            value={filled.repeated}
            onInput={(repeated) => onFill({ repeated })}
          />
        </>
      )}
      {what === 'give-role' && (
        <Select label={t.users.role} options={change.roles} value={filled.role} onChange={(role) => onFill({ role })} />
      )}
      {what === 'delete-user' && change.hasOwnRole && (
        <Checkbox
          label={t.users.withRole(change.name)}
          checked={filled.withRole}
          onChange={(withRole) => onFill({ withRole })}
        />
      )}
      {permits && (
        <>
          <Select
            label={t.users.may}
            options={t.users.types}
            value={filled.type}
            onChange={(type) => onFill({ type })}
          />
          <Field
            label={t.users.key}
            class="mono"
            placeholder="config/app/*"
            value={filled.key}
            onInput={(key) => onFill({ key })}
          />
          <PermissionKeyWarning text={filled.key} />
        </>
      )}
    </>
  );
}

function dialogTexts(change: AuthDialogAction): Readonly<Record<'title' | 'about' | 'button', string>> {
  const { changes } = t.users;
  switch (change.what) {
    case 'take-role':
      return changes[change.what](change.name, change.role);
    case 'revoke':
      return changes[change.what](change.role, change.text);
    case 'switch':
      return change.on ? changes.on : changes.off;
    case 'add-user':
    case 'add-role':
      return changes[change.what];
    case 'grant':
    case 'delete-role':
      return changes[change.what](change.role);
    default:
      return changes[change.what](change.name);
  }
}

function buildAuthRequest(
  change: AuthDialogAction,
  { name, password, role, type, key, withRole }: FormValues,
): AuthChangeRequest {
  const permission = key === '' ? undefined : { type, range: parsePermissionRange(key) };
  switch (change.what) {
    case 'add-user':
      return { what: 'add-user', name, password, permission };
    case 'add-role':
      return { what: 'add-role', role: name, permission };
    case 'delete-user':
      return { what: 'delete-user', name: change.name, withRole };
    case 'set-password':
      return { ...change, password };
    case 'give-role':
      return { what: 'give-role', name: change.name, role };
    case 'grant':
      if (permission === undefined) throw new Error(t.users.noKey);
      return { ...change, permission };
    case 'revoke':
      return { what: 'revoke', role: change.role, range: change.range };
    default:
      return change;
  }
}
