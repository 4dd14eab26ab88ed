/** The whole page: the session, the open view, and the feed that all views share. */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import type { JsonBytes, CurrentUserInfo } from '../protocol.ts';
import { RecentChangeLog } from './change-log.ts';
import { ClusterBadge } from './views/cluster-health.tsx';
import { ClusterView } from './views/cluster-view.tsx';
import { ChangeFeedClient, type ChangeFeedProblem } from './feed.ts';
import { KeysView } from './views/keys-view.tsx';
import { LeasesView } from './views/leases-view.tsx';
import { LiveChangesView } from './views/live-view.tsx';
import { LoginPage } from './views/login.tsx';
import { usePageRoute, type ViewName, viewNames } from './route.ts';
import { callConsoleApi, clearPrefetchedRequests, logout } from './api-client.ts';
import { differsFromCurrentCluster } from './session.ts';
import { Dialog, Notice, usePolling, useShortcuts } from './components.tsx';
import { useListener } from './listeners.ts';
import { t } from './texts.ts';
import { toggleTheme } from './theme.ts';
import { RecentChangesView } from './batch/recent-view.tsx';
import { useUndoBars } from './batch/undo-bar.tsx';
import { UsersView } from './views/users-view.tsx';
import { forgetShownBatches } from './batch/batch.ts';
import { EditorHost } from './value/editor-host.tsx';
import { useVisitor, type Visitor } from './visitor.ts';
import { ConsoleRequestError } from './request-error.ts';

/** Interval for re-checking permissions while they are unknown or allow nothing, ms. */
const permissionsRetryMs = 5_000;
/** Interval for refreshing the permissions of a user who has some, ms. */
const permissionsRefreshMs = 30_000;
/** Polling intervals for cluster health, ms: in the cluster view, and for the header alone. */
const clusterPollMs = 2_000;
const healthPollMs = 5_000;

export function App(): JSX.Element {
  const visitor = useVisitor();
  const { me, problem, owners, clusters, losses } = visitor;
  return (
    <EditorHost key={owners} losses={losses} isLoggedOut={me === undefined && problem !== undefined}>
      {me === undefined ? <Entrance {...visitor} /> : <Views key={clusters} {...visitor} me={me} />}
    </EditorHost>
  );
}

/** What the page shows without a session. */
function Entrance({ problem, owner, refresh }: Visitor): JSX.Element {
  if (problem === undefined) return <p class="quiet centre">{t.loading}</p>;
  if (problem.reason === 'login') return <LoginPage hasEnded={owner !== undefined && owner !== ''} />;
  return (
    <main class="centre">
      <Notice kind="bad" action={{ label: t.again, run: () => void refresh() }}>
        {problem.away ? t.trouble.away : problem.message}
      </Notice>
    </main>
  );
}

function Views({ me, clusters, losses, refresh, leave }: Visitor & { readonly me: CurrentUserInfo }): JSX.Element {
  const [{ view, key, prefix, isOpenEnded }, go] = usePageRoute();
  const open = (next: ViewName): void => go({ view: next, key: undefined });
  const brief = view !== 'cluster';
  const cluster = usePolling(
    (signal) => callConsoleApi('cluster', { brief }, signal),
    brief ? healthPollMs : clusterPollMs,
    losses,
  );
  const [problem, setProblem] = useState<ChangeFeedProblem>();
  const [slowDiskCount, setSlowDiskCount] = useState(0);
  const [replaced, setReplaced] = useState(false);
  const [failure, setFailure] = useState(clusters > 0 ? new Error(t.otherCluster) : undefined);
  // Shows failures that no view handles, such as that of a download. Errors of the page itself go to the browser's console.
  useListener('unhandledrejection', (event: PromiseRejectionEvent) => {
    if (!(event.reason instanceof ConsoleRequestError)) return;
    event.preventDefault();
    setFailure(event.reason);
  });
  const [help, setHelp] = useState(false);
  const feed = useMemo(() => new ChangeFeedClient(me.roots), []);
  const undo = useUndoBars(feed, view, losses);
  const log = useMemo(() => new RecentChangeLog(feed), [feed]);
  // While rendering, so that the new views never see the changes of a lost range.
  useMemo(() => log.retain(me.roots), [losses]);
  useLayoutEffect(() => feed.setRanges(me.roots), [me]);
  useEffect(() => {
    feed.onProblem = (now) => setProblem((before) => (sameProblem(before, now) ? before : now));
    feed.onReplaced = () => setReplaced(true);
    feed.onCluster = (id) => {
      if (differsFromCurrentCluster(id)) void refresh();
    };
    feed.onFailure = refresh;
    feed.open();
    return () => feed.close();
  }, [feed]);
  useEffect(() => {
    clearPrefetchedRequests();
  }, []);
  useEffect(() => forgetShownBatches, [losses]);
  useEffect(() => {
    const isKnown = me.roots.length > 0 && me.unsure !== true;
    if (isKnown && me.admin && me.user === '') return undefined;
    // Poll the permissions, since an administrator may grant or revoke a role, or a leaderless cluster may elect a
    // leader and report them.
    const timer = setInterval(() => void refresh(), isKnown ? permissionsRefreshMs : permissionsRetryMs);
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
          slowDiskCount={slowDiskCount}
          onOpen={() => open('cluster')}
        />
        <SessionInfo me={me} undoing={undo.begun} onLeave={leave} onFailure={setFailure} />
        <button type="button" class="plain" aria-label={t.theme} title={t.theme} onClick={toggleTheme}>
          ◐
        </button>
      </header>
      {/* The banners are one child, so that adding or removing one does not remount the view and lose typed text. */}
      <>
        <ClusterProblemNotice trouble={problem} onCluster={view === 'cluster' ? undefined : () => open('cluster')} />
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
        {me.roots.length === 0 && (
          <Notice banner>{me.unsure === true ? t.unknownPermissions : t.noPermissions(me.user)}</Notice>
        )}
      </>
      {/* When a permission ends, the view starts afresh, without what it had loaded. */}
      <main key={losses} id="content" tabIndex={-1}>
        {/* The keys view needs no heading, since the selected key or prefix serves as one. */}
        {view !== 'keys' && <h1 class="unseen">{t.views[view]}</h1>}
        {view === 'keys' && (
          <KeysView
            me={me}
            feed={feed}
            chosen={key}
            prefix={prefix}
            isOpenEnded={isOpenEnded === true}
            onPrefix={(next) => go({ view, key: undefined, prefix: next })}
            onChoose={choose}
            onDeleted={undo.add}
            finishedRun={undo.finished}
          />
        )}
        {view === 'live' && <LiveChangesView feed={feed} log={log} onChoose={choose} />}
        {view === 'leases' && <LeasesView me={me} onChoose={choose} />}
        {view === 'cluster' && <ClusterView me={me} cluster={cluster} onSlowDisks={setSlowDiskCount} />}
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
