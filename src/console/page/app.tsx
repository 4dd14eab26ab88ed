/** The whole page: the session, the open view, and the feed that all views share. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { JsonBytes, CurrentUserInfo } from '../protocol.ts';
import { RecentChangeLog } from './change-log.ts';
import { ClusterBadge } from './views/cluster-health.tsx';
import { ClusterView } from './views/cluster-view.tsx';
import { ChangeFeedClient, type ChangeFeedProblem } from './feed.ts';
import { KeysView } from './views/keys-view.tsx';
import { LeasesView } from './views/leases-view.tsx';
import { LiveChangesView } from './views/live-view.tsx';
import { LoginPage, LoginForm } from './views/login.tsx';
import { clearPageRoute, usePageRoute, type ViewName, viewNames } from './route.ts';
import {
  prefetchedResponse,
  callConsoleApi,
  callInBackground,
  clearPrefetchedRequests,
  logout,
  onPermissionsChange,
  consumeTokenFromUrl,
} from './api-client.ts';
import {
  currentUser,
  differsFromCurrentCluster,
  setCurrentClusterId,
  setCurrentUser,
  onSessionExpired,
  shareTokenWithTabs,
  tokenChangedEvent,
} from './session.ts';
import { clearRevisionTimes } from './revision-times.ts';
import { Dialog, Notice, usePolling, useShortcuts } from './components.tsx';
import { useListener } from './listeners.ts';
import { t } from './texts.ts';
import { toggleTheme } from './theme.ts';
import { RecentChangesView } from './batch/recent-view.tsx';
import { useUndoBars } from './batch/undo-bar.tsx';
import { UsersView } from './views/users-view.tsx';
import { forgetLastProto } from './value/value-view.tsx';
import { ConsoleRequestError } from './request-error.ts';

/** Interval for re-checking permissions while they are unknown or allow nothing, ms. */
const permissionsRetryMs = 5_000;
/** Interval for refreshing the permissions of a user who has some, ms. */
const permissionsRefreshMs = 30_000;
/** Retry interval while an open dialog keeps the page from switching to a different cluster, ms. */
const heldMs = 1_000;
/** Polling intervals for cluster health, ms: in the cluster view, and for the header alone. */
const clusterPollMs = 2_000;
const healthPollMs = 5_000;

export function App(): JSX.Element {
  const [me, setMe] = useState(() => prefetchedResponse('me', {}));
  const [problem, setProblem] = useState<ConsoleRequestError>();
  /** Incremented whenever the page switches to a different cluster. */
  const [round, setRound] = useState(0);
  const held = useRef<ReturnType<typeof setTimeout>>(undefined);
  /** The user whose data the page holds: empty for an anonymous visitor, undefined if it holds none. */
  const owner = useRef(me?.needsLogin === true ? undefined : me?.user);
  /** Incremented whenever the page drops a user's data. */
  const [tenancy, setTenancy] = useState(0);
  const dropUserData = (): void => {
    owner.current = undefined;
    clearPageRoute();
    clearRevisionTimes();
    forgetLastProto();
    setMe(undefined);
    setTenancy((n) => n + 1);
  };
  const load = (): void => {
    // After a login at this tab, do not wait for the server.
    if (owner.current && (currentUser() ?? owner.current) !== owner.current) dropUserData();
    callConsoleApi('me', {}).then(
      (found) => {
        setProblem(undefined);
        clearTimeout(held.current);
        if (found.needsLogin !== true) {
          if (!mayTakeOverPage(found, owner.current)) dropUserData();
          owner.current = found.user;
        }
        if (differsFromCurrentCluster(found.clusterId) && document.querySelector('dialog[open]') !== null) {
          // Postpone the switch while a dialog is open, since the user may be typing. Meanwhile the server refuses to
          // write that input to the new cluster.
          held.current = setTimeout(load, heldMs);
          return;
        }
        setCurrentUser(found.user);
        if (setCurrentClusterId(found.clusterId)) {
          // The console is now connected to a different cluster, so discard everything that the page shows.
          clearRevisionTimes();
          setRound((n) => n + 1);
        }
        // Keep the previous object if nothing changed, since a new one would restart all views. Also keep it if a login
        // is needed, since a dialog asks for that.
        setMe((before) =>
          before !== undefined && (found.needsLogin || JSON.stringify(before) === JSON.stringify(found))
            ? before
            : found,
        );
      },
      (error: ConsoleRequestError) => {
        // Keep the page on other failures, since the user may be typing.
        if (error.sessionEnded) setMe(undefined);
        setProblem(error);
      },
    );
  };
  const leave = (): void => {
    dropUserData();
    load();
  };
  useListener(tokenChangedEvent, () => {
    if (problem === undefined && me?.needsLogin !== true) return;
    // Requests sent without the token were rejected.
    clearPrefetchedRequests();
    load();
  });
  useEffect(() => {
    shareTokenWithTabs();
    if (me === undefined) load();
    else {
      setCurrentUser(me.user);
      setCurrentClusterId(me.clusterId);
    }
  }, []);
  // Pasting a new address of the console into the same tab does not reload the page.
  useListener('hashchange', () => void consumeTokenFromUrl());
  if (me?.needsLogin === true || problem?.reason === 'login') return <LoginPage onDone={load} />;
  if (problem !== undefined && me === undefined)
    return (
      <main class="centre">
        <Notice kind="bad" action={{ label: t.again, run: load }}>
          {problem.away ? t.trouble.away : problem.message}
        </Notice>
      </main>
    );
  return me === undefined ? (
    <p class="quiet centre">{t.loading}</p>
  ) : (
    <Views key={`${round} ${tenancy}`} me={me} isOther={round > 0} onPermissions={load} onLeave={leave} />
  );
}

/** Whether this user may see what the page has loaded. An administrator may see whatever an anonymous visitor saw. */
const mayTakeOverPage = ({ user, admin }: CurrentUserInfo, owner: string | undefined): boolean =>
  owner === undefined || owner === user || (owner === '' && admin);

interface ViewsProps {
  readonly me: CurrentUserInfo;
  /** The page showed another cluster before. */
  readonly isOther: boolean;
  /** Called when the user's permissions may have changed. */
  readonly onPermissions: () => void;
  readonly onLeave: () => void;
}

function Views({ me, isOther, onPermissions, onLeave }: ViewsProps): JSX.Element {
  const [{ view, key, prefix }, go] = usePageRoute();
  const open = (next: ViewName): void => go({ view: next, key: undefined });
  const brief = view !== 'cluster';
  const cluster = usePolling(
    (signal) => (brief ? callInBackground : callConsoleApi)('cluster', { brief }, signal),
    brief ? healthPollMs : clusterPollMs,
  );
  const [problem, setProblem] = useState<ChangeFeedProblem>();
  const [replaced, setReplaced] = useState(false);
  const ended = useSessionEnd(onPermissions);
  const [failure, setFailure] = useState(isOther ? new Error(t.otherCluster) : undefined);
  // Shows failures that no view handles, such as that of a download. Errors of the page itself go to the browser's console.
  useListener('unhandledrejection', (event: PromiseRejectionEvent) => {
    if (!(event.reason instanceof ConsoleRequestError)) return;
    event.preventDefault();
    setFailure(event.reason);
  });
  const [help, setHelp] = useState(false);
  const feed = useMemo(() => new ChangeFeedClient(me.roots), [JSON.stringify(me.roots)]);
  const undo = useUndoBars(feed, view);
  const log = useMemo(() => new RecentChangeLog(feed), [feed]);
  useEffect(() => {
    feed.onProblem = (now) => setProblem((before) => (sameProblem(before, now) ? before : now));
    feed.onReplaced = () => setReplaced(true);
    feed.onCluster = (id) => {
      if (differsFromCurrentCluster(id)) onPermissions();
    };
    feed.open();
    return () => feed.close();
  }, [feed]);
  useEffect(() => {
    onPermissionsChange(onPermissions);
    clearPrefetchedRequests();
  }, []);
  useEffect(() => {
    const isKnown = me.roots.length > 0 && me.unsure !== true;
    if (isKnown && me.admin) return undefined;
    // Poll the permissions, since an administrator may grant a role, or a leaderless cluster may elect a leader and
    // report them.
    const timer = setInterval(onPermissions, isKnown ? permissionsRefreshMs : permissionsRetryMs);
    return () => clearInterval(timer);
  }, [me]);
  useShortcuts((event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const wanted = viewNames[Number(event.key) - 1];
    if (event.key === '?') setHelp(true);
    else if (wanted !== undefined) open(wanted);
  });
  const choose = (chosen: JsonBytes | undefined): void => go({ view: 'keys', key: chosen });
  return (
    <>
      <SkipLink />
      <header class={`top ${me.context?.protected === true ? 'protected' : ''}`}>
        <strong class="brand">{me.program}</strong>
        <ViewLinks current={view} onOpen={open} />
        <span class="space" />
        <ClusterBadge
          me={me}
          state={cluster.error === undefined ? cluster.value : undefined}
          trouble={problem}
          onOpen={() => open('cluster')}
        />
        <SessionInfo me={me} undoing={undo.begun} onLeave={onLeave} onFailure={setFailure} />
        <button type="button" class="plain" aria-label={t.theme} title={t.theme} onClick={toggleTheme}>
          ◐
        </button>
      </header>
      {/* The banners are one child, so that adding or removing one does not remount the view and lose typed text. */}
      <>
        {ended ?? (
          <ClusterProblemNotice trouble={problem} onCluster={view === 'cluster' ? undefined : () => open('cluster')} />
        )}
        {replaced && (
          <Notice banner kind="bad" action={{ label: t.reload, run: () => location.reload() }}>
            {t.replaced}
          </Notice>
        )}
        {failure !== undefined && (
          <Notice banner kind="bad" action={{ label: t.close, run: () => setFailure(undefined) }}>
            {failure.message}
          </Notice>
        )}
        {me.roots.length === 0 && <Notice banner>{t.noRights(me.user)}</Notice>}
      </>
      <main id="content" tabIndex={-1}>
        {/* The keys view needs no heading, since the selected key or prefix serves as one. */}
        {view !== 'keys' && <h1 class="unseen">{t.views[view]}</h1>}
        {view === 'keys' && (
          <KeysView
            me={me}
            feed={feed}
            chosen={key}
            prefix={prefix}
            onPrefix={(next) => go({ view, key: undefined, prefix: next })}
            onChoose={choose}
            onDeleted={undo.add}
            undoCount={undo.finished}
          />
        )}
        {view === 'live' && <LiveChangesView feed={feed} log={log} onChoose={choose} />}
        {view === 'leases' && <LeasesView me={me} onChoose={choose} />}
        {view === 'cluster' && <ClusterView me={me} cluster={cluster} />}
        {view === 'changes' && <RecentChangesView undo={undo} />}
        {view === 'users' && <UsersView me={me} />}
      </main>
      {undo.bars}
      {help && <KeyboardHelp onClose={() => setHelp(false)} />}
    </>
  );
}

const sameProblem = (a: ChangeFeedProblem | undefined, b: ChangeFeedProblem | undefined): boolean =>
  a?.kind === b?.kind && a?.detail === b?.detail;

/** Shows a problem that affects all views. */
function ClusterProblemNotice(props: {
  trouble: ChangeFeedProblem | undefined;
  onCluster: (() => void) | undefined;
}): JSX.Element | null {
  if (props.trouble === undefined) return null;
  const { kind, detail } = props.trouble;
  const run = kind === 'away' ? undefined : props.onCluster;
  return (
    <Notice banner kind="bad" action={run && { label: t.trouble.look, run }}>
      {t.trouble[kind]} {detail !== undefined && <bdi>({detail})</bdi>}
    </Notice>
  );
}

/**
 * Reports that the session has expired, and shows a login dialog. The page keeps its state, including unsaved text;
 * requests wait for the login.
 */
function useSessionEnd(onDone: () => void): JSX.Element | undefined {
  const [ended, setEnded] = useState<ConsoleRequestError>();
  const [asking, setAsking] = useState(true);
  const waiting = useRef<(() => void)[]>([]);
  useEffect(() => {
    onSessionExpired((refused, isChange) => {
      setEnded(refused);
      // For a write, reopen the login dialog immediately, since another dialog may cover the button that opens it.
      if (isChange) setAsking(true);
      return new Promise((resolve) => waiting.current.push(resolve));
    });
    return () => onSessionExpired(undefined);
  }, []);
  const goOn = (): void => {
    setEnded(undefined);
    setAsking(true);
    for (const resolve of waiting.current.splice(0)) resolve();
    onDone();
  };
  useListener(tokenChangedEvent, () => ended !== undefined && goOn());
  if (ended === undefined) return undefined;
  if (ended.reason !== 'login')
    return (
      <Notice banner kind="bad" action={{ label: t.again, run: goOn }}>
        {ended.message}
      </Notice>
    );
  return (
    <>
      <Notice banner kind="bad" action={{ label: t.login.button, run: () => setAsking(true) }}>
        {t.login.ended}
      </Notice>
      {asking && (
        <Dialog title={t.login.title} onClose={() => setAsking(false)}>
          <LoginForm onDone={goOn} />
        </Dialog>
      )}
    </>
  );
}

/** A "skip to content" link. It does not navigate, since the URL hash identifies the open view. */
function SkipLink(): JSX.Element {
  return (
    <a
      class="skip"
      href="#content"
      onClick={(event) => {
        event.preventDefault();
        document.getElementById('content')?.focus();
      }}
    >
      {t.skip}
    </a>
  );
}

function ViewLinks({ current, onOpen }: { current: ViewName; onOpen: (view: ViewName) => void }): JSX.Element {
  return (
    <nav aria-label={t.title}>
      {viewNames.map((one) => (
        <a
          key={one}
          href={`#${one}`}
          aria-current={one === current ? 'page' : undefined}
          onClick={(event) => {
            if (event.ctrlKey || event.metaKey) return;
            event.preventDefault();
            onOpen(one);
          }}
        >
          {t.views[one]}
        </a>
      ))}
    </nav>
  );
}

interface SessionInfoProps {
  readonly me: CurrentUserInfo;
  /** Whether an undo is running, which a logout would interrupt. */
  readonly undoing: boolean;
  readonly onFailure: (error: Error) => void;
  readonly onLeave: () => void;
}

/** Shows the user, and whether the console is read-only. */
function SessionInfo({ me, undoing, onLeave, onFailure }: SessionInfoProps): JSX.Element {
  return (
    <>
      {me.readOnly && <span class="badge">{t.readOnly}</span>}
      {me.user !== '' && (
        <>
          <bdi>{me.user}</bdi>
          <button
            type="button"
            class="plain"
            disabled={undoing}
            title={undoing ? t.remove.first : undefined}
            onClick={() =>
              void logout().then(onLeave, ({ message }: Error) => onFailure(new Error(t.logoutFailed(message))))
            }
          >
            {t.logout}
          </button>
        </>
      )}
    </>
  );
}

function KeyboardHelp({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <Dialog title={t.keyboard.title} onClose={onClose}>
      <table>
        <tbody>
          {t.keyboard.rows.map(([keys, what]) => (
            <tr key={keys}>
              <td>
                <kbd>{keys}</kbd>
              </td>
              <td>{what}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Dialog>
  );
}
