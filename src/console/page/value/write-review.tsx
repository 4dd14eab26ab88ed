/**
 * Shows what a write will change, then performs it. If the key was modified concurrently, shows that change first, so
 * that users never overwrite a value they have not seen.
 */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ConsoleParams, JsonBytes, JsonKeyValue } from '../../protocol.ts';
import { jsonBytesEqual } from '../bytes.ts';
import { DiffView } from './diff-view.tsx';
import { detectLineEndings } from './editable-text.ts';
import { findJsonSyntaxError, languageByName } from './value-layout.ts';
import { callConsoleApi } from '../api-client.ts';
import { ErrorNotice, EscapedBytes, Notice, useAction, useUnmountSignal } from '../components.tsx';
import { t } from '../texts.ts';
import { ConsoleRequestError, isLeaseTakenError } from '../request-error.ts';

export interface WriteReviewProps {
  readonly name: JsonBytes;
  /** The key-value pair that the user saw; undefined if the key did not exist. */
  readonly seen: JsonKeyValue | undefined;
  readonly value: JsonBytes;
  /** The TTL or lease to set. Applies even if another client has created the key meanwhile. */
  readonly life?: Pick<ConsoleParams<'save'>, 'ttl' | 'lease'> | undefined;
  /** Set if the page may show an outdated value, so that the current one is read first. */
  readonly stale?: boolean;
  readonly onBack?: (hadConflict: boolean) => void;
  /** Offers to merge with a text that somebody else has written. */
  readonly onMerge?: ((theirs: JsonKeyValue) => void) | undefined;
  /** Called with true once the value may have been stored, and with false when it definitely was not. */
  readonly onSent?: (mayBeStored: boolean) => void;
  /** Called when finished. The outcome `theirs` means that the user chose to keep the other client's value. */
  readonly onDone: (outcome: 'saved' | 'theirs') => void;
}

/** The current key-value pair, after a concurrent write. */
interface ConflictingWrite {
  readonly pair: JsonKeyValue | undefined;
}

export function WriteReview({
  name,
  seen,
  value,
  life,
  stale = false,
  onBack,
  onMerge,
  onSent,
  onDone,
}: WriteReviewProps): JSX.Element {
  const [theirs, setTheirs] = useState<ConflictingWrite>();
  const { isBusy, error, attempt } = useAction();
  const unmounted = useUnmountSignal();
  const there = theirs === undefined ? seen : theirs.pair;
  // A layout effect, so that the old value is never shown as the current one.
  useLayoutEffect(() => {
    if (!stale) return;
    attempt(async () => {
      const { pair } = await callConsoleApi('key', { key: name });
      if (pair?.modRevision !== seen?.modRevision) setTheirs({ pair });
    });
  }, []);
  const saveButton = useRef<HTMLButtonElement>(null);
  const diff = useRef<HTMLDivElement>(null);
  // `autoFocus` has no effect in a dialog that is already open. After a conflict, a second Enter must not overwrite.
  useLayoutEffect(() => {
    if (!isBusy) (theirs === undefined ? saveButton : diff).current?.focus({ preventScroll: true });
  }, [isBusy, theirs]);
  const save = async (shareLease = false): Promise<void> => {
    onSent?.(true);
    const question = { key: name, value, expected: there?.modRevision ?? 0, ...life, shareLease };
    const { saved, pair } = await callConsoleApi('save', question, unmounted).catch((problem: unknown) => {
      if (!(problem instanceof ConsoleRequestError) || !problem.mayBeDone) onSent?.(false);
      throw problem;
    });
    // Treat it as success if the value is already stored: another client wrote the same value, or the response to an
    // earlier attempt was lost.
    const isKept = life === undefined || (life.ttl === undefined && (pair?.lease || '0') === life.lease);
    const isThere = isKept && pair !== undefined && jsonBytesEqual(pair.value, value);
    if (saved || isThere) onDone('saved');
    else {
      onSent?.(false);
      setTheirs({ pair });
    }
  };
  const lease = life?.ttl !== undefined ? 'new' : life?.lease === '0' ? '' : life?.lease;
  const leases = there && { before: there.lease, after: lease ?? there.lease };
  const other = theirs?.pair;
  const isMergeable =
    onMerge !== undefined && typeof other?.value === 'string' && detectLineEndings(other.value) !== 'mixed';
  const isBrokenJson =
    typeof value === 'string' && languageByName(name) === 'json' && findJsonSyntaxError(value) !== undefined;
  return (
    <>
      {seen === undefined && (
        <p>
          {t.edit.name}:{' '}
          <code>
            <EscapedBytes value={name} />
          </code>
        </p>
      )}
      {seen === undefined && typeof name === 'string' && name !== name.trim() && (
        <Notice kind="bad">{t.edit.blankInName}</Notice>
      )}
      {isBrokenJson && <Notice kind="bad">{t.edit.brokenJson}</Notice>}
      {theirs !== undefined && <Notice kind="bad">{conflictText(seen, theirs)}</Notice>}
      <div ref={diff} tabIndex={-1}>
        {!(stale && isBusy) && <DiffView name={name} before={there?.value ?? ''} after={value} leases={leases} />}
      </div>
      <ErrorNotice error={error} />
      <footer>
        {theirs !== undefined && (
          <button type="button" onClick={() => onDone('theirs')}>
            {t.edit.takeTheirs}
          </button>
        )}
        {onBack !== undefined && (
          <button type="button" onClick={() => onBack(theirs !== undefined)}>
            {t.edit.back}
          </button>
        )}
        {isLeaseTakenError(error) && (
          <button type="button" class="danger" disabled={isBusy} onClick={() => attempt(() => save(true))}>
            {t.life.share}
          </button>
        )}
        {isMergeable && (
          <button type="button" class="primary" onClick={() => onMerge(other)}>
            {t.edit.merge}
          </button>
        )}
        <button
          type="button"
          ref={saveButton}
          class={theirs === undefined ? 'primary' : 'danger'}
          disabled={isBusy}
          onClick={() => attempt(() => save())}
        >
          {saveText(theirs)}
        </button>
      </footer>
    </>
  );
}

function conflictText(seen: JsonKeyValue | undefined, theirs: ConflictingWrite): string {
  if (theirs.pair === undefined) return (seen?.lease ?? '') === '' ? t.edit.deleted : t.edit.expired;
  return seen === undefined ? t.edit.exists : t.edit.conflict(theirs.pair.modRevision);
}

function saveText(theirs: ConflictingWrite | undefined): string {
  if (theirs === undefined) return t.edit.save;
  return theirs.pair === undefined ? t.edit.create : t.edit.overwrite;
}
