/** Shows the members, their problems and remedies, and an administrator's operations. */
import type { JSX } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type {
  ClusterOverview,
  HealthFinding,
  CurrentUserInfo,
  MemberOverview,
  MemberStatus,
  MemberMetricsSample,
} from '../../protocol.ts';
import { formatNewMemberFlags } from '../../start-flags.ts';
import { formatByteSize } from '../bytes.ts';
import { type AdminOperationKind, type SelectedAdminOperation, AdminOperationDialog } from './operation-dialog.tsx';
import { MetricsPlots, findSlowDisks, useMetricsHistory } from './plots.tsx';
import { type Column, DataTable } from '../table/data-table.tsx';
import { countVotersUp, isOutage } from './cluster-health.tsx';
import { ErrorNotice, Notice, Pending, type Polled, Loaded } from '../components.tsx';
import { t } from '../texts.ts';
import { BusiestClients } from './busiest-clients.tsx';
import { DeniedCalls } from './denied-calls.tsx';
import { callConsoleApi } from '../api-client.ts';

const isAboutSpace = ({ kind }: HealthFinding): boolean => kind === 'no-space' || kind === 'quota-near';

export interface ClusterViewProps {
  readonly me: CurrentUserInfo;
  readonly cluster: Polled<ClusterOverview>;
  /** Reports how many warnings of slow disks the view shows. */
  readonly onSlowDisks: (count: number) => void;
}

export function ClusterView({ me, cluster, onSlowDisks }: ClusterViewProps): JSX.Element {
  const { value: state, error, reload } = cluster;
  const metrics = useMetricsHistory();
  const slow = findSlowDisks(metrics.points);
  useLayoutEffect(() => {
    onSlowDisks(slow.length);
    return () => onSlowDisks(0);
  }, [slow.length]);
  const [chosen, setChosen] = useState<SelectedAdminOperation>();
  if (state === undefined) return <Pending error={error} />;
  const isFull = state.findings.some(isAboutSpace);
  const mayAct = me.admin && !me.readOnly;
  return (
    <div class="page">
      <ErrorNotice error={error} />
      {state.findings.length + slow.length === 0 ? (
        error === undefined && <Notice kind="good">{t.cluster.healthy}</Notice>
      ) : (
        <ul class="findings">
          {state.findings.map((finding) => (
            <FindingLine
              key={`${finding.kind}/${finding.member ?? ''}`}
              finding={finding}
              member={state.members.find((m) => m.id === finding.member)}
              members={state.members}
              onAct={mayAct ? setChosen : undefined}
            />
          ))}
          {slow.map(({ name, ms }) => (
            <li key={`slow-disk/${name}`} data-kind="slow-disk">
              <strong>
                <bdi>{name}: </bdi>
                {t.cluster.slowDisk(Math.round(ms))}
              </strong>
              <div>{t.cluster.slowDiskRemedy}</div>
            </li>
          ))}
        </ul>
      )}
      {isFull && (
        <Loaded load={(signal) => callConsoleApi('largestPrefixes', {}, signal)}>
          {({ text }) => (
            <Notice
              action={mayAct ? { label: t.cluster.freeSpace, run: () => setChosen({ what: 'free-space' }) } : undefined}
            >
              {text}.
            </Notice>
          )}
        </Loaded>
      )}
      <DataTable
        title={t.cluster.members}
        rows={state.members}
        columns={memberColumns(state, metrics.points.at(-1) ?? [])}
        nameOf={({ name, id }) =>
          name === '' || state.members.some((m) => m.name === name && m.id !== id) ? id : name
        }
        actions={
          !mayAct
            ? undefined
            : (member) =>
                actionsOn(member, state.leader).map((what) => ({
                  label: t.operations[what].label,
                  danger: what === 'remove-member',
                  run: () => setChosen({ what, member }),
                }))
        }
        empty={t.loading}
      >
        {mayAct && (
          <>
            <button type="button" onClick={() => setChosen({ what: 'compact' })}>
              {t.cluster.compact}
            </button>
            <button type="button" onClick={() => setChosen({ what: 'add-member' })}>
              {t.cluster.add}
            </button>
          </>
        )}
      </DataTable>
      <DeniedCalls denials={state.denials} mayGrant={mayAct} onChanged={reload} />
      <BusiestClients clients={state.clients} />
      <h2>{t.cluster.plots}</h2>
      <p class="quiet">{t.cluster.plotAbout(state.revision)}</p>
      <MetricsPlots {...metrics} />
      {chosen !== undefined && (
        <AdminOperationDialog
          chosen={chosen}
          revision={state.revision}
          isFull={isFull}
          onClose={() => {
            setChosen(undefined);
            reload();
          }}
        />
      )}
    </div>
  );
}

/**
 * Describes a problem. For an unresponsive member, the text depends on the cause: only a member that is down should be
 * replaced.
 */
function describeFinding(
  kind: HealthFinding['kind'],
  member: MemberOverview | undefined,
): { readonly text: string; readonly remedy: string } {
  const presence = kind === 'unreachable' ? member?.presence : undefined;
  return presence === undefined || presence === 'serves' || presence === 'unstarted'
    ? t.findings[kind]
    : t.presence[presence];
}

interface FindingLineProps {
  readonly finding: HealthFinding;
  readonly member: MemberOverview | undefined;
  readonly members: readonly MemberOverview[];
  readonly onAct: ((chosen: SelectedAdminOperation) => void) | undefined;
}

function FindingLine({ finding, member, members, onAct }: FindingLineProps): JSX.Element {
  const { text, remedy } = describeFinding(finding.kind, member);
  const name = member === undefined ? '' : member.name || member.id;
  const act = finding.kind === 'no-space' ? 'disarm' : finding.kind === 'corrupt' ? 'disarm-corrupt' : undefined;
  return (
    <li class={isOutage(finding) ? 'severe' : ''} data-kind={finding.kind}>
      <strong>
        {name !== '' && <bdi>{name}: </bdi>}
        {finding.kind === 'quorum-at-risk' && `${t.cluster.membersUp(...countVotersUp(members))} `}
        {text}
      </strong>{' '}
      {finding.detail !== undefined && <bdi class="quiet">{finding.detail}</bdi>}
      <div>{remedy}</div>
      {finding.kind === 'unstarted' && member !== undefined && (
        <pre class="told">{formatNewMemberFlags(member, members)}</pre>
      )}
      {act !== undefined && onAct !== undefined && (
        <button type="button" onClick={() => onAct({ what: act })}>
          {t.operations[act].label}
        </button>
      )}
    </li>
  );
}

function roleOf(member: MemberOverview, leader: string): string {
  if (member.clientUrls.length === 0) return t.cluster.unstarted;
  if (member.presence !== undefined && member.presence !== 'serves') return t.presence[member.presence].label;
  if (member.status === undefined) return t.cluster.away;
  if (member.learner) return t.cluster.learner;
  return member.id === leader ? t.cluster.leader : t.cluster.follower;
}

function memberColumns(
  { members, leader }: ClusterOverview,
  samples: readonly MemberMetricsSample[],
): readonly Column<MemberOverview>[] {
  const { columns } = t.cluster;
  const newestIndex = Math.max(0, ...members.map((m) => m.status?.raftIndex ?? 0));
  const formatVersion = ({ id, status }: MemberOverview): string => {
    const release = samples.find((sample) => sample.id === id)?.release;
    if (status === undefined) return '';
    return release === undefined ? status.version : `tsetcd ${release} (etcd ${status.version})`;
  };
  const lagOf = ({ status }: MemberOverview): number => Math.max(0, newestIndex - (status?.appliedIndex ?? 0));
  return [
    {
      label: columns.name,
      sortKey: ({ name, id }) => `${name} ${id}`,
      cell: ({ name, id }) => (
        <>
          <strong>
            <bdi>{name || '–'}</bdi>
          </strong>{' '}
          <code class="quiet second">{id}</code>
        </>
      ),
    },
    {
      label: columns.role,
      sortKey: (m) => roleOf(m, leader),
      cell: (m) => (
        <span class={`badge ${m.status === undefined ? 'down' : m.id === leader ? 'leader' : ''}`}>
          {roleOf(m, leader)}
        </span>
      ),
    },
    { label: columns.version, sortKey: formatVersion, cell: formatVersion },
    {
      label: columns.size,
      sortKey: (m) => m.status?.dbSize ?? 0,
      cell: ({ status }) => status && <DatabaseSize {...status} />,
    },
    { label: columns.lag, sortKey: lagOf, cell: (m) => m.status && t.cluster.entries(lagOf(m)) },
    {
      label: columns.address,
      sortKey: (m) => m.clientUrls.join(' '),
      cell: (m) =>
        m.clientUrls.map((url) => (
          <bdi key={url} class="mono line">
            {url}
          </bdi>
        )),
    },
  ];
}

/** Shows the database size, and the quota if known. etcd reports its quota only since 3.6. */
function DatabaseSize({ dbSize, dbSizeInUse, quota }: MemberStatus): JSX.Element {
  return (
    <>
      {formatByteSize(dbSize)} {quota > 0 && <meter aria-hidden="true" value={dbSize / quota} high={0.8} optimum={0} />}
      <span class="quiet second">
        {t.cluster.inUse(formatByteSize(dbSizeInUse))}
        {quota > 0 && `, ${t.cluster.quota(formatByteSize(quota))}`}
      </span>
    </>
  );
}

function actionsOn({ id, learner, status }: MemberOverview, leader: string): readonly AdminOperationKind[] {
  // A learner refuses to be defragmented.
  const own: readonly AdminOperationKind[] =
    status === undefined ? [] : learner ? ['snapshot'] : ['snapshot', 'defragment'];
  // A member that is partitioned from the others must not get the leadership: writes would stall.
  const mayLead = id !== leader && (status?.leader ?? '') !== '';
  return [
    ...own,
    ...(learner ? (['promote-member'] as const) : mayLead ? (['move-leader'] as const) : []),
    'remove-member',
  ];
}
