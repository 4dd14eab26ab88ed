/**
 * The visitor's token. Each tab keeps its own; a new tab, one whose token has run out, or one that
 * asks for a login gets that of another tab of the same console. A tab whose user has logged in
 * takes no other user's token: its visitor would write under a name that the page does not show.
 * When no tab has a token for it, the page asks its visitor, and questions wait until then.
 */
import type { ConsoleRequestError } from './request-error.ts';

/** The path of the page, with a final slash. A proxy may serve several consoles under one name. */
export const pageBasePath = location.pathname.replace(/\/?$/, '/');
/** Matches the hash of an address with a token or an invitation. */
export const tokenUrlHashPattern = /^#(token|once)=([\w-]+)$/;
const tokenStorageKey = `console-token${pageBasePath.slice(1)}`;
/** Where a tab keeps the token that it had before its user logged in. */
const previousTokenStorageKey = `earlier-${tokenStorageKey}`;
const channelName = tokenStorageKey;
/** The event that is sent to the window when this tab has received another token. */
export const tokenChangedEvent = 'console-token';
/** The event that is sent to the window when somebody has logged in in another tab. */
const loginEvent = 'console-login';
/** Other tabs have this long to answer, ms: while a question waits, and while a login form is open. */
const otherTabsWaitMs = 250;
const otherTabsLongWaitMs = 5_000;

/** Refused tokens. Another tab may still offer them. */
const refusedTokens = new Set<string>();
/** After a logout, the user does not want to be logged in by another tab. */
let loggedOut = false;

/** The user that the page shows; empty without a login, undefined while it is unknown. */
let visitor: string | undefined;

/** Sets the user that this tab's token belongs to. */
export function setCurrentUser(user: string | undefined): void {
  visitor = user;
}

export const currentUser = (): string | undefined => visitor;

/** The id of the cluster that the page shows; empty while it is unknown. */
let cluster = '';
/** The newest proof of its store, which begins with its id; empty while there is none. */
let proof = '';

/**
 * Whether the console reaches another cluster than the page shows: another program may listen on the
 * same address now, or its endpoint leads elsewhere. The id is empty if the cluster does not answer.
 */
export const differsFromCurrentCluster = (id: string): boolean => id !== '' && cluster !== '' && id !== cluster;

/** Notes the cluster that the page shows from now on. Returns whether it is another one than before. */
export function setCurrentClusterId(id: string): boolean {
  const isOther = differsFromCurrentCluster(id);
  if (id !== '') cluster = id;
  if (isOther) proof = '';
  return isOther;
}

/** Notes what proves that the console still reaches the store that the page shows. */
export function setCurrentStoreProof(fresh: string): void {
  if (cluster === '' || fresh.startsWith(`${cluster}/`)) proof = fresh;
}

export const currentStoreProof = (): string | undefined => (proof === '' ? undefined : proof);

/** The cluster that the page shows, as questions name it. */
export const currentClusterIdentity = (): string => proof || cluster;

export const currentToken = (): string | null => sessionStorage.getItem(tokenStorageKey);
const earlierToken = (): string | null => sessionStorage.getItem(previousTokenStorageKey);

/** @param earlier  the token that was there before a login */
export function saveSessionToken(token: string, earlier?: string | null): void {
  sessionStorage.setItem(tokenStorageKey, token);
  if (typeof earlier === 'string') sessionStorage.setItem(previousTokenStorageKey, earlier);
  else sessionStorage.removeItem(previousTokenStorageKey);
  visitor = undefined;
  loggedOut = false;
  dispatchEvent(new Event(tokenChangedEvent));
}

/**
 * Keeps the token of a login. The one before may belong to the address that the program has printed:
 * it is the only one that counts when authentication is disabled again.
 */
export function saveLoginToken(token: string): void {
  saveSessionToken(token, earlierToken() ?? currentToken());
}

/** Returns to the token from before the login. Returns whether there is one. */
function restorePreviousToken(refused: string | null): boolean {
  const earlier = earlierToken();
  if (earlier === null || earlier === refused) return false;
  refusedTokens.delete(earlier);
  saveSessionToken(earlier);
  return true;
}

export function clearSessionToken(): void {
  const token = currentToken();
  if (token !== null) refusedTokens.add(token);
  sessionStorage.removeItem(tokenStorageKey);
  visitor = undefined;
  loggedOut = true;
}

let tabChannel: BroadcastChannel | undefined;

/** Answers other tabs that ask for a token. */
export function shareTokenWithTabs(): void {
  const channel = (tabChannel = new BroadcastChannel(channelName));
  channel.onmessage = ({ data }: MessageEvent<unknown>) => {
    const token = currentToken();
    if (data === 'wanted' && token !== null && !refusedTokens.has(token))
      channel.postMessage({ token, user: visitor, earlier: earlierToken() });
    else if (data === 'login') dispatchEvent(new Event(loginEvent));
  };
}

/** Tells other tabs, which may be waiting for a login, that this tab has one. */
export function announceLoginToTabs(user: string): void {
  visitor = user;
  tabChannel?.postMessage('login');
}

/**
 * Takes over another tab's login while this tab asks for one: what is there now, unless the user has
 * just logged out here, and what comes later. Returns a function that ends this.
 */
export function adoptLoginsFromTabs(): () => void {
  const find = (): void => void askOtherTabs(otherTabsLongWaitMs, ({ user = '' }) => user !== '');
  if (!loggedOut) find();
  addEventListener(loginEvent, find);
  return () => removeEventListener(loginEvent, find);
}

let asking: Promise<boolean> | undefined;

/**
 * Looks for a token other than the refused one. Resolves to whether there is one.
 * @param withoutUsers  it was refused since the cluster has no users
 */
export function findReplacementToken(refused: string | null, withoutUsers: boolean): Promise<boolean> {
  if (refused !== null) refusedTokens.add(refused);
  const current = currentToken();
  if (current !== null && !refusedTokens.has(current)) return Promise.resolve(true);
  if (withoutUsers && restorePreviousToken(refused)) return Promise.resolve(true);
  if (loggedOut) return Promise.resolve(false);
  asking ??= askOtherTabs(otherTabsWaitMs, () => true).finally(() => (asking = undefined));
  return asking;
}

interface Offer {
  readonly token?: string;
  readonly user?: string;
  /** The token that the other tab had before its user logged in. */
  readonly earlier?: string | null;
}

/** @param isWanted  selects the tokens to accept */
function askOtherTabs(patienceMs: number, isWanted: (offer: Offer) => boolean): Promise<boolean> {
  const channel = new BroadcastChannel(channelName);
  return new Promise((resolve) => {
    const finish = (found: boolean): void => {
      clearTimeout(timer);
      channel.close();
      resolve(found);
    };
    const timer = setTimeout(() => finish(false), patienceMs);
    channel.onmessage = ({ data }: MessageEvent<Offer>) => {
      if (data.token === undefined || refusedTokens.has(data.token) || !isWanted(data)) return;
      if (visitor !== undefined && visitor !== '' && data.user !== visitor) return;
      saveSessionToken(data.token, data.earlier);
      visitor = data.user;
      finish(true);
    };
    channel.postMessage('wanted');
  });
}

type SignIn = (refused: ConsoleRequestError, isChange: boolean) => Promise<void>;
let signIn: SignIn | undefined;

/**
 * Sets the handler that asks the user to log in when a token has expired; it resolves when there is
 * a new token. Without a handler, questions fail.
 */
export function onSessionExpired(handler: SignIn | undefined): void {
  signIn = handler;
}

/**
 * Resolves when the question can be repeated.
 * @param isChange  the user wants to change something, and waits for it
 * @throws ConsoleRequestError if nobody can log in
 */
export async function renewLoginSession(refused: ConsoleRequestError, isChange: boolean): Promise<void> {
  if (signIn === undefined) throw refused;
  const one = { isChange };
  waiting.add(one);
  await signIn(refused, isChange).finally(() => waiting.delete(one));
}

/** Questions that wait for a login. They have had no effect. */
const waiting = new Set<{ readonly isChange: boolean }>();

export const isRequestAwaitingLogin = (): boolean => waiting.size > 0;
export const isWriteAwaitingLogin = (): boolean => [...waiting].some(({ isChange }) => isChange);
