/** Shows the members, their problems and remedies, and an administrator's operations. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterOverview, HealthFinding, CurrentUserInfo, MemberOverview } from '../../protocol.ts';
import { formatNewMemberFlags } from '../../start-flags.ts';
import { formatByteSize } from '../bytes.ts';
import { type AdminOperationKind, type SelectedAdminOperation, AdminOperationDialog } from './operation-dialog.tsx';
import { Notice, usePolling } from '../components.tsx';
import { MetricsPlots, findSlowDisks, useMetricsHistory } from './plots.tsx';
import { callConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';

const pollMs = 2_000;

export function ClusterView({ me }: { me: CurrentUserInfo }): JSX.Element {
  const { value: state, error, reload } = usePolling((signal) => callConsoleApi('cluster', {}, signal), pollMs);
  const figures = useMetricsHistory();
  const slow = findSlowDisks(figures.points);
  const [chosen, setChosen] = useState<SelectedAdminOperation>();
  if (state === undefined)
    return error === undefined ? <p class="quiet">{t.loading}</p> : <Notice kind="bad">{error.message}</Notice>;
  const mayAct = me.admin && !me.readOnly;
  return (
    <div class="page">
      {error !== undefined && <Notice kind="bad">{error.message}</Notice>}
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
      <div class="bar">
        <h2>{t.cluster.members}</h2>
        <span class="quiet">{t.cluster.revision(state.revision)}</span>
        <span class="space" />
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
      </div>
      <Members state={state} mayAct={mayAct} onAct={setChosen} />
      <h2>{t.cluster.plots}</h2>
      <p class="quiet">{t.cluster.plotAbout}</p>
      <MetricsPlots {...figures} />
      {chosen !== undefined && (
        <AdminOperationDialog
          chosen={chosen}
          revision={state.revision}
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
 * The text for a problem. For a member that does not answer, it depends on why: only a member that
 * is gone may be replaced.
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

/** Returns how many voting members take part in the quorum, and how many there are. */
function countVotersUp(members: readonly MemberOverview[]): readonly [number, number] {
  const voters = members.filter((m) => !m.learner);
  const up = voters.filter((m) => (m.presence === undefined ? m.status !== undefined : m.takesPart !== false));
  return [up.length, voters.length];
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
    <li class={finding.severe ? 'severe' : ''} data-kind={finding.kind}>
      <strong>
        {name !== '' && <bdi>{name}: </bdi>}
        {finding.kind === 'quorum-at-risk' && `${t.cluster.membersUp(...countVotersUp(members))} `}
        {text}
      </strong>{' '}
      {finding.detail !== undefined && <bdi class="quiet">({finding.detail})</bdi>}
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

function Members(props: {
  state: ClusterOverview;
  mayAct: boolean;
  onAct: (chosen: SelectedAdminOperation) => void;
}): JSX.Element {
  const { state, mayAct, onAct } = props;
  const { columns } = t.cluster;
  const ahead = Math.max(0, ...state.members.map((m) => m.status?.raftIndex ?? 0));
  return (
    <div class="scroll">
      <table class="members">
        <thead>
          <tr>
            <th>{columns.name}</th>
            <th>{columns.role}</th>
            <th>{columns.version}</th>
            <th>{columns.size}</th>
            <th>{columns.lag}</th>
            <th>{columns.address}</th>
            {mayAct && <th>{columns.actions}</th>}
          </tr>
        </thead>
        <tbody>
          {state.members.map((m) => (
            <MemberRow key={m.id} member={m} leader={state.leader} ahead={ahead} onAct={mayAct ? onAct : undefined} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface MemberRowProps {
  readonly member: MemberOverview;
  readonly leader: string;
  /** The newest log index of any member. */
  readonly ahead: number;
  readonly onAct: ((chosen: SelectedAdminOperation) => void) | undefined;
}

function MemberRow({ member, leader, ahead, onAct }: MemberRowProps): JSX.Element {
  const { id, name, status, clientUrls } = member;
  const { columns } = t.cluster;
  return (
    <tr class={status === undefined ? 'away' : ''}>
      <td>
        <bdi>{name === '' ? '–' : name}</bdi> <code class="quiet">{id}</code>
      </td>
      <td>
        <span class={`badge ${id === leader ? 'leader' : ''}`}>{roleOf(member, leader)}</span>
      </td>
      <td data-column={columns.version}>{status?.version}</td>
      <td data-column={columns.size}>
        {status !== undefined && (
          <>
            {formatByteSize(status.dbSize)}{' '}
            <span class="quiet">{t.cluster.inUse(formatByteSize(status.dbSizeInUse))}</span>
          </>
        )}
      </td>
      <td data-column={columns.lag}>
        {status !== undefined && t.cluster.entries(Math.max(0, ahead - status.appliedIndex))}
      </td>
      <td class="mono wide">
        {clientUrls.map((url) => (
          <div key={url}>
            <bdi>{url}</bdi>
          </div>
        ))}
      </td>
      {onAct !== undefined && (
        <td class="acts">
          <ActionPicker name={name} actions={actionsOn(member, leader)} onPick={(what) => onAct({ what, member })} />
        </td>
      )}
    </tr>
  );
}

function actionsOn({ id, learner, status }: MemberOverview, leader: string): readonly AdminOperationKind[] {
  // A learner refuses to be defragmented.
  const own: readonly AdminOperationKind[] =
    status === undefined ? [] : learner ? ['snapshot'] : ['snapshot', 'defragment'];
  // Writes would wait in vain for a member that has lost the others.
  const mayLead = id !== leader && (status?.leader ?? '') !== '';
  return [
    ...own,
    ...(learner ? (['promote-member'] as const) : mayLead ? (['move-leader'] as const) : []),
    'remove-member',
  ];
}

/** A list of operations. Choosing one opens its dialog, and resets the list. */
function ActionPicker(props: {
  name: string;
  actions: readonly AdminOperationKind[];
  onPick: (action: AdminOperationKind) => void;
}): JSX.Element {
  return (
    <select
      aria-label={`${t.cluster.columns.actions}: ${props.name}`}
      value=""
      onChange={(event) => {
        const action = event.currentTarget.value as AdminOperationKind;
        event.currentTarget.value = '';
        props.onPick(action);
      }}
      onKeyDown={(event) => {
        // The arrows of a closed list would choose its first operation, and never reach another.
        if (event.altKey || (event.key !== 'ArrowDown' && event.key !== 'ArrowUp')) return;
        event.preventDefault();
        event.currentTarget.showPicker();
      }}
    >
      <option value="">…</option>
      {props.actions.map((action) => (
        <option key={action} value={action}>
          {t.operations[action].label}
        </option>
      ))}
    </select>
  );
}
