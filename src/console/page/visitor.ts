/** Follows who uses the page and what they may see, and makes the page forget what they may no longer see. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { CurrentUserInfo } from '../protocol.ts';
import {
  abandonRequests,
  callConsoleApi,
  clearPrefetchedRequests,
  consumeTokenFromUrl,
  prefetchedResponse,
  setAccessListener,
} from './api-client.ts';
import { jsonPrefixRange } from './bytes.ts';
import { useListener } from './listeners.ts';
import { ConsoleRequestError } from './request-error.ts';
import { clearRevisionTimes } from './revision-times.ts';
import { clearForgottenRoute, forgetRoutes, type PageRoute } from './route.ts';
import {
  clearStoreProof,
  currentToken,
  differsFromCurrentCluster,
  refuseCurrentToken,
  setCurrentClusterId,
  setCurrentUser,
  shareTokenWithTabs,
  tokenChangedEvent,
} from './session.ts';
import { clipRanges } from './table/key-rows.ts';
import { t } from './texts.ts';
import { containsRanges, isKeyInAccessRanges } from './tree/tree-node.ts';
import { forgetLastProto } from './value/value-view.tsx';

/** Retry interval while an open dialog keeps the page from switching to a different cluster, ms. */
const heldMs = 1_000;

export interface VisitorState {
  /** Undefined while there is no session, or it is not known yet. */
  readonly me: CurrentUserInfo | undefined;
  /** Why the last request for the user failed. */
  readonly problem: ConsoleRequestError | undefined;
  /** The user whose page this is, even after their session has ended: empty for an anonymous visitor. */
  readonly owner: string | undefined;
  /** How often the page has changed to another owner, and to another cluster. */
  readonly owners: number;
  readonly clusters: number;
  /** How often the session or a permission has ended. */
  readonly losses: number;
}

export interface Visitor extends VisitorState {
  /** Asks the server for the user and the permissions. Resolves to whether it answered. */
  readonly refresh: () => Promise<boolean>;
  /** Forgets everything, after a logout. */
  readonly leave: () => void;
}

export function useVisitor(): Visitor {
  const [, redraw] = useState(0);
  // Not a state, since responses may arrive faster than the page renders.
  const state = useRef<VisitorState>(initialState);
  const held = useRef<ReturnType<typeof setTimeout>>(undefined);
  const update = (part: Partial<VisitorState>): void => {
    state.current = { ...state.current, ...part };
    redraw((n) => n + 1);
  };
  const forget = (keep?: (route: PageRoute) => PageRoute): void => {
    abandonRequests();
    forgetRoutes(keep);
    update({ losses: state.current.losses + 1 });
  };
  const dropOwner = (): void => {
    forget();
    clearStoreProof();
    clearRevisionTimes();
    forgetLastProto();
    update({ me: undefined, owner: undefined, owners: state.current.owners + 1 });
  };
  const end = (problem: ConsoleRequestError): void => {
    refuseCurrentToken();
    forget(({ view }) => ({ view, key: undefined }));
    update({ me: undefined, problem });
  };
  const accept = (found: CurrentUserInfo): void => {
    clearTimeout(held.current);
    if (found.needsLogin) return end(new ConsoleRequestError({ error: t.login.title, reason: 'login' }));
    if (!mayTakeOverPage(found, state.current.owner)) dropOwner();
    update({ owner: found.user, problem: undefined });
    if (differsFromCurrentCluster(found.clusterId) && document.querySelector('dialog') !== null) {
      // Postpone the switch while a dialog exists, since the user may be typing. Meanwhile the server refuses to write
      // that input to the new cluster.
      held.current = setTimeout(() => void refresh(), heldMs);
      return;
    }
    setCurrentUser(found.user);
    if (setCurrentClusterId(found.clusterId)) {
      clearRevisionTimes();
      update({ clusters: state.current.clusters + 1 });
    }
    const { me } = state.current;
    if (me !== undefined && hasLostAccess(me, found)) forget((route) => keepIfReadable(route, found));
    // Keep the previous object if nothing changed, since a new one would restart all views.
    if (JSON.stringify(me) !== JSON.stringify(found)) update({ me: found });
  };
  const refresh = async (): Promise<boolean> => {
    try {
      const token = currentToken();
      const found = await callConsoleApi('me', {});
      // The answer may be about the former token.
      if (token !== currentToken()) return await refresh();
      accept(found);
      return true;
    } catch (error) {
      const problem = error as ConsoleRequestError;
      // Keep the page on other failures, since the user may be typing.
      if (problem.sessionEnded) end(problem);
      else if (state.current.problem?.reason !== 'login') update({ problem });
      return false;
    }
  };
  useListener(tokenChangedEvent, () => {
    // Requests sent without the token were rejected.
    clearPrefetchedRequests();
    void refresh();
  });
  // Pasting a new address of the console into the same tab does not reload the page.
  useListener('hashchange', () => void consumeTokenFromUrl());
  useListener('popstate', clearForgottenRoute);
  useLayoutEffect(() => {
    setAccessListener({ refresh, end });
    shareTokenWithTabs();
    const me = prefetchedResponse('me', {});
    if (me === undefined) void refresh();
    else accept(me);
  }, []);
  const leave = (): void => {
    dropOwner();
    void refresh();
  };
  return { ...state.current, refresh, leave };
}

const initialState: VisitorState = {
  me: undefined,
  problem: undefined,
  owner: undefined,
  owners: 0,
  clusters: 0,
  losses: 0,
};

/** Whether this user may see what the page has kept. Turning authentication on or off keeps it for an administrator. */
const mayTakeOverPage = ({ user, admin }: CurrentUserInfo, owner: string | undefined): boolean =>
  owner === undefined || owner === user || ((owner === '' || user === '') && admin);

const hasLostAccess = (before: CurrentUserInfo, now: CurrentUserInfo): boolean =>
  (before.admin && !now.admin) || !containsRanges(now.roots, before.roots);

function keepIfReadable(route: PageRoute, { roots }: CurrentUserInfo): PageRoute {
  const { view, key, prefix = '' } = route;
  const isReadable =
    key === undefined ? clipRanges(roots, jsonPrefixRange(prefix)).length > 0 : isKeyInAccessRanges(key, roots);
  return isReadable ? route : { view, key: undefined };
}
