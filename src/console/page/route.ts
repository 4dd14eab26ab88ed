/** Keeps the open view and key in the page's address, for links, reloads, back and forward. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { formatPrefix, hasOpenEnd, parsePrefix } from '../../base/text/prefix.ts';
import type { JsonBytes } from '../protocol.ts';
import { encodeJsonBytes, toBase64, decodeJsonBytes } from './bytes.ts';
import { useLatest, useListener } from './listeners.ts';
import { pageBasePath, tokenUrlHashPattern } from './session.ts';
import { t } from './texts.ts';

export type ViewName = keyof typeof t.views;
export const viewNames = Object.keys(t.views) as ViewName[];

export interface PageRoute {
  readonly view: ViewName;
  readonly key: JsonBytes | undefined;
  /** The prefix whose table is shown in place of a key. */
  readonly prefix?: JsonBytes | undefined;
  /** Set if the prefix was typed with neither a separator nor a star at its end. As in the commands, it is only read. */
  readonly isOpenEnded?: boolean | undefined;
}

/**
 * Parses a URL hash such as `#keys/config%2Fapp` or `#prefix/config%2F`. Binary keys follow a second slash, in base64.
 * Hand-written URLs may be unescaped.
 */
export function parseRouteHash(hash: string): PageRoute {
  const [, view = '', text = ''] = /^#([^/]*)\/?(.*)$/s.exec(hash) ?? [];
  const [, base64] = /^\/([^/]+)$/.exec(text) ?? [];
  const key = (base64 === undefined ? undefined : decodeBinaryKey(unescaped(base64))) ?? unescaped(text);
  if (view === 'prefix') {
    if (typeof key !== 'string' || key === '') return { view: 'keys', key: undefined, prefix: key };
    const prefix = parsePrefix(key, { allowsOpenEnd: true });
    return { view: 'keys', key: undefined, prefix, isOpenEnded: hasOpenEnd(key) || undefined };
  }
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

export function formatRouteHash({ view, key, prefix, isOpenEnded = false }: PageRoute): string {
  const spelled = typeof prefix === 'string' && prefix !== '' && !isOpenEnded ? formatPrefix(prefix) : prefix;
  const [name, bytes] = spelled === undefined ? [view, key] : ['prefix', spelled];
  if (bytes === undefined) return `#${name}`;
  return typeof bytes === 'string'
    ? `#${name}/${encodeURIComponent(bytes)}`
    : `#${name}//${encodeURIComponent(toBase64(decodeJsonBytes(bytes)))}`;
}

/**
 * A page cannot delete entries of the browser's history. So each entry that it shows records the current visit, and the
 * address of an earlier visit's entry is cleared when the user returns to it.
 */
const visitStorageKey = `console-visit${pageBasePath.slice(1)}`;
const currentVisit = (): string => sessionStorage.getItem(visitStorageKey) ?? '0';
/** The event dispatched on the window when the address was replaced. */
const routeReplacedEvent = 'console-route';

/** Returns the route of the current history entry, and marks that entry as shown. */
function enterRoute(): PageRoute {
  const isForgotten = history.state !== null && history.state !== currentVisit();
  history.replaceState(currentVisit(), '', isForgotten ? location.pathname : location.href);
  return parseRouteHash(location.hash);
}

/**
 * Clears the addresses that the page has shown. A link that it has not shown yet stays, to be opened after the login.
 * @param keep  returns what remains of the current route
 */
export function forgetRoutes(keep?: (route: PageRoute) => PageRoute): void {
  const isCurrent = history.state === currentVisit();
  sessionStorage.setItem(visitStorageKey, String(Number(currentVisit()) + 1));
  if (history.state === null) return;
  const hash = isCurrent && keep !== undefined ? formatRouteHash(keep(parseRouteHash(location.hash))) : '';
  history.replaceState(currentVisit(), '', location.pathname + hash);
  dispatchEvent(new Event(routeReplacedEvent));
}

/** Navigates from outside the views. */
export function openRoute(route: PageRoute): void {
  history.pushState(currentVisit(), '', formatRouteHash(route));
  dispatchEvent(new Event(routeReplacedEvent));
}

/** While no view is shown, clears the address if the user goes back to a forgotten one. */
export function clearForgottenRoute(): void {
  if (history.state !== null) enterRoute();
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
  const [route, setPosition] = useState(enterRoute);
  const follow = (): void => {
    // A URL with a new token does not change the view, in which the user may be typing.
    if (tokenUrlHashPattern.test(location.hash)) return;
    const [next, shown] = [enterRoute(), formatRouteHash(route)];
    if (formatRouteHash(next) === shown) return;
    if ([...navigationGuards].some(({ current }) => current())) history.pushState(currentVisit(), '', shown);
    else setPosition(next);
  };
  useListener('popstate', follow);
  useListener('hashchange', follow);
  useListener(routeReplacedEvent, () => setPosition(enterRoute()));
  const go = (next: PageRoute): void => {
    // A second click on the same key adds no history entry.
    if (formatRouteHash(next) !== location.hash) history.pushState(currentVisit(), '', formatRouteHash(next));
    setPosition(next);
  };
  return [route, go];
}
