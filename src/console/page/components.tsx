/** Components and hooks that every view uses. */
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JsonBytes } from '../protocol.ts';
import { toDisplaySegments } from './bytes.ts';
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

export function Notice({
  kind = 'info',
  children,
}: {
  kind?: 'info' | 'good' | 'bad';
  children: ComponentChildren;
}): JSX.Element {
  return (
    <p class={`notice ${kind}`} role={kind === 'bad' ? 'alert' : 'status'}>
      {children}
    </p>
  );
}

/** Explains why something cannot be shown. If the user lacks a permission, `denied` names it. */
export function ErrorNotice(props: {
  error: Error & { readonly reason?: string | undefined };
  denied: string;
  onAgain: () => void;
}): JSX.Element {
  const { error, denied, onAgain } = props;
  if (error.reason === 'denied') return <Notice>{denied}</Notice>;
  return (
    <Notice kind="bad">
      {error.message}{' '}
      <button type="button" onClick={onAgain}>
        {t.again}
      </button>
    </Notice>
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

/** Selects the buttons that make a change, or lead to such a button. */
const actingButtons = '.primary, .danger';

/**
 * A native modal dialog, which traps the focus. Escape calls `onClose`, which may ask for confirmation. One gesture
 * presses only one button, so that neither a double click nor a held Enter key confirms something unread.
 */
export function Dialog(props: {
  title: string;
  wide?: boolean;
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
        if (!isOver.current) props.onClose();
      }}
      onCancel={(event) => {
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
        // The browser would close the dialog at the second Escape, even if the first was declined.
        if (event.key !== 'Escape' || event.defaultPrevented) return;
        event.preventDefault();
        props.onClose();
      }}
    >
      <Opener dialog={element} />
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
function Opener({ dialog }: { dialog: RefObject<HTMLDialogElement | null> }): null {
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return null;
}

/**
 * Returns a signal that is aborted when the component unmounts, so that a request waiting for a login is not sent after
 * its dialog was closed.
 */
export function useUnmountSignal(): AbortSignal {
  const [gone] = useState(() => new AbortController());
  useEffect(() => () => gone.abort(), []);
  return gone.signal;
}

/** Asks for confirmation, runs the action, and shows its result. */
export function ConfirmDialog(props: {
  title: string;
  about: string;
  button: string;
  danger?: boolean;
  children?: ComponentChildren;
  /** Returns a text to show afterwards; without one, the dialog closes. */
  run: (gone: AbortSignal) => Promise<string | undefined>;
  onClose: (done: boolean) => void;
}): JSX.Element {
  const [state, setState] = useState<{ busy?: boolean; error?: string; told?: string }>({});
  const gone = useUnmountSignal();
  const run = async (): Promise<void> => {
    setState({ busy: true });
    try {
      const told = await props.run(gone);
      if (told === undefined || told === '') props.onClose(true);
      else setState({ told });
    } catch (error) {
      setState({ error: (error as Error).message });
    }
  };
  const done = state.told !== undefined;
  return (
    <Dialog title={props.title} onClose={() => props.onClose(done)}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void run();
        }}
      >
        <p>{props.about}</p>
        {!done && props.children}
        {state.error !== undefined && <Notice kind="bad">{state.error}</Notice>}
        {done && <pre class="told">{state.told}</pre>}
        <footer>
          <button type="button" onClick={() => props.onClose(done)}>
            {/* Closing the dialog does not cancel an action that has started. */}
            {done || state.busy === true ? t.close : t.cancel}
          </button>
          {!done && (
            <button type="submit" class={props.danger === true ? 'danger' : 'primary'} disabled={state.busy}>
              {state.busy === true ? t.loading : props.button}
            </button>
          )}
        </footer>
      </form>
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
  const latest = useRef(load);
  latest.current = load;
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
 * Calls `onKey` for keys that are pressed outside text fields and dialogs. While a dialog is open, a
 * key may still reach the page behind it: a disabled button loses the focus.
 */
export function useShortcuts(onKey: (event: KeyboardEvent) => void): void {
  const latest = useRef(onKey);
  latest.current = onKey;
  useEffect(() => {
    const listen = (event: KeyboardEvent): void => {
      const typing = event.target instanceof HTMLElement && event.target.matches('input, textarea, select');
      if (!typing && document.querySelector('dialog[open]') === null) latest.current(event);
    };
    document.addEventListener('keydown', listen);
    return () => document.removeEventListener('keydown', listen);
  }, []);
}
