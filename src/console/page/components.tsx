/** Components and hooks that every view uses. */
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JsonBytes } from '../protocol.ts';
import { toDisplaySegments } from './bytes.ts';
import { isCompactedError } from './request-error.ts';
import { Form, FormFooter } from './controls.tsx';
import { useLatest, useListener } from './listeners.ts';
import { t } from './texts.ts';

const copyResultMs = 1_500;

/** Shows bytes as text, escaping characters that could hide or reverse the surrounding text. */
export function EscapedBytes({ value, lines }: { value: JsonBytes; lines?: boolean }): JSX.Element {
  return (
    <bdi>
      {toDisplaySegments(value, lines).map((part, i) =>
        part.escape ? (
          <span key={i} class="escape">
            {part.text}
          </span>
        ) : (
          part.text
        ),
      )}
    </bdi>
  );
}

export interface NoticeProps {
  readonly kind?: 'info' | 'good' | 'bad';
  /** The notice concerns all views, and spans the window. */
  readonly banner?: boolean;
  /** A button after the text. */
  readonly action?: { readonly label: string; readonly run: () => void } | undefined;
  readonly children: ComponentChildren;
}

export function Notice({ kind = 'info', banner = false, action, children }: NoticeProps): JSX.Element {
  return (
    <p class={`notice ${kind} ${banner ? 'banner' : ''}`} role={kind === 'bad' ? 'alert' : 'status'}>
      {children}{' '}
      {action !== undefined && (
        <button type="button" onClick={action.run}>
          {action.label}
        </button>
      )}
    </p>
  );
}

export interface ErrorNoticeProps {
  readonly error: (Error & { readonly reason?: string | undefined }) | undefined;
  /** The texts to show if the user lacks a permission, or if the needed revision is compacted. */
  readonly denied?: string;
  readonly compacted?: string;
  readonly onAgain?: () => void;
}

/** Explains why something failed, if it did. */
export function ErrorNotice({ error, denied, compacted, onAgain }: ErrorNoticeProps): JSX.Element | null {
  if (error === undefined) return null;
  if (error.reason === 'denied' && denied !== undefined) return <Notice>{denied}</Notice>;
  return (
    <Notice kind="bad" action={onAgain && { label: t.again, run: onAgain }}>
      {(isCompactedError(error) ? compacted : undefined) ?? error.message}
    </Notice>
  );
}

/** Stands in for something that is still loading, or has failed to load. */
export function Pending(props: ErrorNoticeProps): JSX.Element {
  return props.error === undefined ? <p class="quiet">{t.loading}</p> : <ErrorNotice {...props} />;
}

/** Loads a value once, and shows it. To load another one, remount with a different `key`. */
export function Loaded<T>(props: {
  load: (signal: AbortSignal) => Promise<T>;
  children: (value: T) => JSX.Element;
}): JSX.Element {
  const { value, error } = usePolling(props.load, 0);
  return value === undefined ? <Pending error={error} /> : props.children(value);
}

export function KeyLink({ name, onChoose }: { name: JsonBytes; onChoose: (key: JsonBytes) => void }): JSX.Element {
  return (
    <button type="button" class="link mono" onClick={() => onChoose(name)}>
      <EscapedBytes value={name} />
    </button>
  );
}

/** Copies a text. Browsers allow that only on pages with TLS or on the same machine. */
export function CopyButton({ label, text }: { label: string; text: () => string }): JSX.Element {
  const [result, setResult] = useState<string>();
  const copy = async (): Promise<void> => navigator.clipboard.writeText(text());
  const show = (outcome: string): void => {
    setResult(outcome);
    setTimeout(() => setResult(undefined), copyResultMs);
  };
  return (
    <button
      type="button"
      class="plain copy"
      onClick={() =>
        void copy().then(
          () => show(t.copied),
          () => show(t.notCopied),
        )
      }
    >
      {result ?? label}
    </button>
  );
}

export function dropFocus(): void {
  if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
}

/** CSS selector for buttons that make a change, or that open a dialog with such a button. */
const actingButtons = '.primary, .danger';

/**
 * A native modal dialog, which traps the focus. Escape calls `onClose`, which may ask for confirmation. One gesture
 * presses only one button, so that neither a double click nor a held Enter key confirms something unread.
 */
export function Dialog(props: {
  title: string;
  wide?: boolean;
  /** Closes the dialog for the time being. Its content keeps its state. */
  hidden?: boolean;
  onClose: () => void;
  children: ComponentChildren;
}): JSX.Element {
  const element = useRef<HTMLDialogElement>(null);
  const isOver = useRef(false);
  const titleId = useId();
  // A layout effect, since a normal effect's cleanup runs after the dialog has been removed from the DOM.
  useLayoutEffect(() => {
    const dialog = element.current;
    return () => {
      isOver.current = true;
      // Closing restores the previous focus.
      dialog?.close();
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={props.wide === true ? 'wide' : ''}
      aria-labelledby={titleId}
      onClose={() => {
        if (!isOver.current && props.hidden !== true && element.current?.open !== true) props.onClose();
      }}
      onCancel={(event) => {
        // A file input's event of the same name bubbles.
        if (event.target !== event.currentTarget) return;
        event.preventDefault();
        props.onClose();
      }}
      onClickCapture={(event) => {
        if (event.detail < 2 || !(event.target instanceof Element) || event.target.closest(actingButtons) === null)
          return;
        event.preventDefault();
        event.stopPropagation();
      }}
      onKeyDown={(event) => {
        event.stopPropagation();
        if (
          event.key === 'Enter' &&
          event.repeat &&
          event.target instanceof Element &&
          event.target.matches('input, button')
        )
          event.preventDefault();
        // Handle Escape here, since the browser would close the dialog on a second Escape even if the first one was
        // declined.
        if (event.key !== 'Escape' || event.defaultPrevented) return;
        event.preventDefault();
        props.onClose();
      }}
    >
      <Opener dialog={element} hidden={props.hidden === true} />
      <header>
        <h2 id={titleId}>{props.title}</h2>
        <button type="button" class="plain" aria-label={t.close} onClick={props.onClose}>
          ✕
        </button>
      </header>
      {props.children}
    </dialog>
  );
}

/**
 * Opens the dialog before its content sets the focus. Otherwise the browser would focus the first
 * button.
 */
function Opener({ dialog, hidden }: { dialog: RefObject<HTMLDialogElement | null>; hidden: boolean }): null {
  useLayoutEffect(() => (hidden ? dialog.current?.close() : dialog.current?.showModal()), [hidden]);
  return null;
}

/**
 * Returns a signal that is aborted when the component unmounts, so that a request is not repeated with a new token
 * after its dialog was closed.
 */
export function useUnmountSignal(): AbortSignal {
  const [unmounted] = useState(() => new AbortController());
  useEffect(() => () => unmounted.abort(), []);
  return unmounted.signal;
}

export interface ActionState {
  readonly isBusy: boolean;
  /** Why the last step failed. */
  readonly error: Error | undefined;
  readonly attempt: (step: () => Promise<unknown>) => void;
}

/** Tracks the requests that a user starts, one at a time. */
export function useAction(): ActionState {
  const [state, setState] = useState<Omit<ActionState, 'attempt'>>({ isBusy: false, error: undefined });
  const attempt: ActionState['attempt'] = (step) => {
    setState({ isBusy: true, error: undefined });
    step().then(
      () => setState({ isBusy: false, error: undefined }),
      (error: Error) => setState({ isBusy: false, error }),
    );
  };
  return { ...state, attempt };
}

/** Asks for confirmation, runs the action, and shows its result. */
export function ConfirmDialog(props: {
  title: string;
  about: string;
  button: string;
  danger?: boolean;
  disabled?: boolean;
  children?: ComponentChildren;
  /** Returns a text to show afterwards; without one, the dialog closes. */
  run: (unmounted: AbortSignal) => Promise<string | undefined>;
  onClose: () => void;
}): JSX.Element {
  const { isBusy, error, attempt } = useAction();
  const [result, setResult] = useState<string>();
  const unmounted = useUnmountSignal();
  const run = async (): Promise<void> => {
    const text = await props.run(unmounted);
    if (text === undefined || text === '') props.onClose();
    else setResult(text);
  };
  const done = result !== undefined;
  return (
    <Dialog title={props.title} onClose={props.onClose}>
      <Form onSubmit={() => attempt(run)}>
        <p>{props.about}</p>
        {done ? <pre class="told">{result}</pre> : props.children}
        <ErrorNotice error={error} />
        <FormFooter
          // Closing the dialog does not cancel an action that has started.
          close={done || isBusy ? t.close : t.cancel}
          onClose={props.onClose}
          submit={done ? undefined : isBusy ? t.loading : props.button}
          danger={props.danger}
          disabled={isBusy || props.disabled === true}
        />
      </Form>
    </Dialog>
  );
}

export interface Polled<T> {
  readonly value: T | undefined;
  readonly error: Error | undefined;
  readonly reload: () => void;
}

/**
 * Polls while the view is open. The last response stays on the page until the next one arrives.
 * @param every  ms from a response to the next request, 0 for never; or a function of the response
 * @param about  when this value changes, the request is repeated immediately
 */
export function usePolling<T>(
  load: (signal: AbortSignal) => Promise<T>,
  every: number | ((value: T | undefined) => number),
  about?: string | number,
): Polled<T> {
  const [value, setValue] = useState<T>();
  const [error, setError] = useState<Error>();
  const [round, setRound] = useState(0);
  const latest = useLatest(load);
  useEffect(() => {
    const stop = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const next = async (): Promise<void> => {
      let found: T | undefined;
      try {
        found = await latest.current(stop.signal);
        if (stop.signal.aborted) return;
        setValue(() => found);
        setError(undefined);
      } catch (problem) {
        if (stop.signal.aborted) return;
        setError(problem as Error);
      }
      const everyMs = typeof every === 'number' ? every : every(found);
      if (everyMs > 0) timer = setTimeout(() => void next(), everyMs);
    };
    void next();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [typeof every === 'number' ? every : 'as long as it takes', about, round]);
  return { value, error, reload: () => setRound((r) => r + 1) };
}

/** Returns the time in seconds, updated each second, for countdowns. */
export function useClockSeconds(): number {
  const [now, setNow] = useState(() => performance.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(performance.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return now / 1000;
}

/**
 * Calls `onKey` for keystrokes outside text fields, unless a dialog is open. Keystrokes can reach the page behind an
 * open dialog when its focused button becomes disabled.
 */
export function useShortcuts(onKey: (event: KeyboardEvent) => void): void {
  useListener('keydown', (event: KeyboardEvent) => {
    const typing = event.target instanceof HTMLElement && event.target.matches('input, textarea, select');
    if (!typing && document.querySelector('dialog[open]') === null) onKey(event);
  });
}
