/** Keeps the open view and key in the page's address, for links, reloads, back and forward. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { JsonBytes } from '../protocol.ts';
import { encodeJsonBytes, toBase64, decodeJsonBytes } from './bytes.ts';
import { useLatest, useListener } from './listeners.ts';
import { tokenUrlHashPattern } from './session.ts';
import { t } from './texts.ts';

export type ViewName = keyof typeof t.views;
export const viewNames = Object.keys(t.views) as ViewName[];

export interface PageRoute {
  readonly view: ViewName;
  readonly key: JsonBytes | undefined;
  /** The prefix whose table is shown in place of a key. */
  readonly prefix?: JsonBytes | undefined;
}

/**
 * Parses a URL hash such as `#keys/config%2Fapp` or `#prefix/config%2F`. Binary keys follow a second slash, in base64.
 * Hand-written URLs may be unescaped.
 */
export function parseRouteHash(hash: string): PageRoute {
  const [, view = '', text = ''] = /^#([^/]*)\/?(.*)$/s.exec(hash) ?? [];
  const [, base64] = /^\/([^/]+)$/.exec(text) ?? [];
  const key = (base64 === undefined ? undefined : decodeBinaryKey(unescaped(base64))) ?? unescaped(text);
  if (view === 'prefix') return { view: 'keys', key: undefined, prefix: key };
  return {
    view: viewNames.includes(view as ViewName) ? (view as ViewName) : 'keys',
    key: key === '' ? undefined : key,
  };
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * Decodes base64. Returns undefined if the input is not base64 or decodes to text, since the URL would contain a text
 * key directly.
 */
function decodeBinaryKey(base64: string): JsonBytes | undefined {
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64) || base64.length % 4 !== 0) return undefined;
  const bytes = encodeJsonBytes(decodeJsonBytes({ base64 }));
  return typeof bytes === 'string' ? undefined : bytes;
}

export function formatRouteHash({ view, key, prefix }: PageRoute): string {
  const [name, bytes] = prefix === undefined ? [view, key] : ['prefix', prefix];
  if (bytes === undefined) return `#${name}`;
  return typeof bytes === 'string'
    ? `#${name}/${encodeURIComponent(bytes)}`
    : `#${name}//${encodeURIComponent(toBase64(decodeJsonBytes(bytes)))}`;
}

/** Removes the open view and key from the page's address. */
export function clearPageRoute(): void {
  history.replaceState(null, '', location.pathname);
}

/** Makes the browser ask for confirmation before closing the page, while `loses` reports unsaved work. */
export function useUnloadWarning(loses: () => boolean): void {
  useListener('beforeunload', (event) => {
    if (loses()) event.preventDefault();
  });
}

/** The open dialogs that may have to block back navigation. */
const navigationGuards = new Set<{ readonly current: () => boolean }>();

/**
 * Like `useUnloadWarning`, but also blocks back navigation.
 * @param mustStay  returns whether work would be lost, and notifies the user
 */
export function useNavigationGuard(mustStay: () => boolean): void {
  useUnloadWarning(mustStay);
  const latest = useLatest(mustStay);
  useLayoutEffect(() => {
    navigationGuards.add(latest);
    return () => void navigationGuards.delete(latest);
  }, []);
}

export function usePageRoute(): readonly [PageRoute, (route: PageRoute) => void] {
  const [route, setPosition] = useState(() => parseRouteHash(location.hash));
  const follow = (): void => {
    // A URL with a new token does not change the view, in which the user may be typing.
    if (tokenUrlHashPattern.test(location.hash)) return;
    const [next, shown] = [parseRouteHash(location.hash), formatRouteHash(route)];
    if (formatRouteHash(next) === shown) return;
    if ([...navigationGuards].some(({ current }) => current())) history.pushState(null, '', shown);
    else setPosition(next);
  };
  useListener('popstate', follow);
  useListener('hashchange', follow);
  const go = (next: PageRoute): void => {
    // A second click on the same key adds no history entry.
    if (formatRouteHash(next) !== location.hash) history.pushState(null, '', formatRouteHash(next));
    setPosition(next);
  };
  return [route, go];
}
