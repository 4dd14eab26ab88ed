/** Shows folders or search results on one side, and the chosen key or the table of a prefix on the other. */
import type { JSX } from 'preact';
import { useContext, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type {
  KeyBatchJobSummary,
  JsonBytes,
  CurrentUserInfo,
  SearchQuery,
  DisplayedKeyRevision,
} from '../../protocol.ts';
import type { BatchReport } from '../batch/batch.ts';
import { type KeyAction, KeyActionContext, parentKeyPrefix, useKeyActions } from '../batch/key-actions.tsx';
import { jsonBytesEqual, jsonBytesMapKey, jsonPrefixRange, spellPrefix, toDisplayString } from '../bytes.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { storedKeySeparator } from '../tree/separator.ts';
import { JumpToKeyDialog } from '../tree/jump-dialog.tsx';
import { KeyView } from '../value/key-view.tsx';
import { MenuButton } from '../menu.tsx';
import { clipRanges } from '../table/key-rows.ts';
import { KeyTable, type KeyTableProps } from '../table/key-table.tsx';
import { Breadcrumbs } from '../tree/breadcrumbs.tsx';
import { compileMatchPattern, MatchPattern } from '../value/highlight.tsx';
import { buildMenuItems, TreeRowMenu, type TreeRowMenuProps } from '../tree/row-menu.tsx';
import { SearchForm, SearchView } from './search-view.tsx';
import { SelectionBar } from '../tree/selection-bar.tsx';
import { useTreeSelection } from '../tree/selection.ts';
import { prefetchedResponse, callConsoleApi } from '../api-client.ts';
import { EscapedBytes, KeyLink, Notice, useShortcuts } from '../components.tsx';
import { t } from '../texts.ts';
import { KeyTreeModel, type KeyTreeDataSource } from '../tree/tree-model.ts';
import {
  createTreeNode,
  isKeyInAccessRanges,
  isKeyInJsonRange,
  treeNodeRange,
  type KeyTreeNode,
} from '../tree/tree-node.ts';
import { TreeView } from '../tree/tree-view.tsx';

export interface KeysViewProps {
  readonly me: CurrentUserInfo;
  readonly feed: ChangeFeedClient;
  readonly chosen: JsonBytes | undefined;
  readonly prefix: JsonBytes | undefined;
  /** See `PageRoute`. */
  readonly isOpenEnded: boolean;
  readonly onPrefix: (prefix: JsonBytes) => void;
  readonly onChoose: (key: JsonBytes | undefined) => void;
  readonly onDeleted: (job: KeyBatchJobSummary) => void;
  /** Changes when the user has undone or finished a batch. */
  readonly finishedRun: BatchReport | undefined;
}

export function KeysView({
  me,
  feed,
  chosen,
  prefix,
  isOpenEnded,
  onPrefix,
  onChoose,
  onDeleted,
  finishedRun,
}: KeysViewProps): JSX.Element {
  const tree = useTree(me, feed);
  const writes = me.writable.length > 0;
  const selection = useTreeSelection(tree.model);
  const [search, setSearch] = useState<{ readonly id: number; readonly query: SearchQuery }>();
  const [menu, setMenu] = useState<Pick<TreeRowMenuProps, 'node' | 'position'>>();
  const [jumping, setJumping] = useState<KeyTreeNode>();
  const startSearch = (query: SearchQuery): void => setSearch({ id: Date.now(), query });
  /** Counts the user's own batches. The table is reset after each one. */
  const [changes, setChanges] = useState(0);
  const onDone = (): void => {
    setChanges((n) => n + 1);
    selection.clear();
    // Repeat the search, since the batch may have deleted or renamed matching keys.
    if (search !== undefined) startSearch(search.query);
  };
  /** Leaves the destination of an undone rename or copy, to which the page went after that change. */
  const returnToSource = ({ batch, state }: KeyBatchJobSummary): void => {
    if (state !== 'undone' || (batch.what !== 'move' && batch.what !== 'copy')) return;
    const path = chosen ?? prefix ?? '';
    if (batch.one && jsonBytesEqual(chosen ?? '', batch.to)) onChoose(batch.from);
    if (!batch.one && batch.what === 'move' && isKeyInJsonRange(path, jsonPrefixRange(batch.to))) onPrefix(batch.from);
  };
  const seenRun = useRef(finishedRun);
  useLayoutEffect(() => {
    if (finishedRun === undefined || seenRun.current === finishedRun) return;
    seenRun.current = finishedRun;
    onDone();
    returnToSource(finishedRun.job);
  }, [finishedRun]);
  const shown = useRef<DisplayedKeyRevision>(undefined);
  const { start: begin, dialog } = useKeyActions({ chosen, onChoose, onPrefix, onDone, onDeleted });
  // Pass the displayed key's revision to every deletion, so that a newer value than the one the user sees is never
  // deleted.
  const start = (action: KeyAction): void =>
    begin(
      action.what === 'delete' && shown.current !== undefined
        ? { ...action, seen: [...(action.seen ?? []), shown.current] }
        : action,
    );
  const create = (): void => start({ what: 'create', prefix: parentKeyPrefix(chosen ?? prefix, tree.model.separator) });
  useShortcuts((event) => {
    if (event.key !== 'n' || !writes || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    create();
  });
  const pattern = useMemo(() => {
    const query = search?.query;
    return query && compileMatchPattern(query.text.includes('*') ? { ...query, kind: 'glob' } : query);
  }, [search]);
  const view = (
    <div class={`keys ${chosen !== undefined ? 'with-key' : prefix !== undefined ? 'with-prefix' : ''}`}>
      <div class="side">
        <SearchForm ranges={me.roots} current={search?.query} onSearch={startSearch} />
        {search !== undefined ? (
          <MatchPattern.Provider value={pattern}>
            <SearchView
              key={search.id}
              query={search.query}
              chosen={chosen}
              onChoose={onChoose}
              onSearch={startSearch}
              onBack={() => setSearch(undefined)}
            />
          </MatchPattern.Provider>
        ) : (
          <>
            <div class="bar">
              {selection.nodes.length === 0 ? (
                <TreeBar tree={tree} onCreate={!writes ? undefined : create} />
              ) : (
                <SelectionBar ranges={selection.nodes.map(treeNodeRange)} onClear={selection.clear} />
              )}
            </div>
            <TreeView
              model={tree.model}
              chosen={chosen}
              prefix={chosen === undefined ? (prefix ?? '') : undefined}
              onPrefix={onPrefix}
              selection={selection}
              onChoose={onChoose}
              onMenu={(node, position) => setMenu({ node, position })}
            />
          </>
        )}
      </div>
      <div class="main">
        <Breadcrumbs path={chosen ?? prefix ?? ''} separator={tree.model.separator} onPrefix={onPrefix} />
        {chosen === undefined ? (
          <ChosenPrefix
            key={changes}
            me={me}
            feed={feed}
            prefix={prefix ?? ''}
            isOpenEnded={isOpenEnded}
            onPrefix={onPrefix}
            onChoose={onChoose}
          />
        ) : (
          <MatchPattern.Provider value={search?.query.values === true ? pattern : undefined}>
            <button type="button" class="back" onClick={() => onChoose(undefined)}>
              ← {t.views.keys}
            </button>
            <KeyView
              key={jsonBytesMapKey(chosen)}
              name={chosen}
              readOnlyReason={explainReadOnly(me, chosen)}
              feed={feed}
              onShown={(seen) => (shown.current = seen)}
            />
          </MatchPattern.Provider>
        )}
      </div>
      {menu !== undefined && <TreeRowMenu {...menu} onJump={setJumping} onClose={() => setMenu(undefined)} />}
      {jumping !== undefined && (
        <JumpToKeyDialog
          prefix={tree.model.prefixOf(jumping)}
          onClose={(key) => {
            setJumping(undefined);
            if (key !== undefined) void tree.model.jump(jumping, key);
          }}
        />
      )}
      {dialog}
    </div>
  );
  return <KeyActionContext.Provider value={{ start, mayWrite: writes }}>{view}</KeyActionContext.Provider>;
}

function explainReadOnly(me: CurrentUserInfo, key: JsonBytes): string | undefined {
  if (isKeyInAccessRanges(key, me.writable)) return undefined;
  return me.readOnly ? t.key.readOnlyConsole : t.key.noWritePermission;
}

interface Tree {
  readonly model: KeyTreeModel;
  readonly reload: () => void;
  readonly setSeparator: (separator: string) => void;
}

const treeSource: KeyTreeDataSource = {
  folder: (question) => prefetchedResponse('folder', question) ?? callConsoleApi('folder', question),
  counts: (question) => callConsoleApi('counts', question),
  beforeDrawing: (step) => void requestAnimationFrame(step),
  now: () => performance.now(),
};

/** The tree of all keys that the user may read. It follows the changes in the store. */
function useTree(me: CurrentUserInfo, feed: ChangeFeedClient): Tree {
  const [separator, setSeparator] = useState(storedKeySeparator);
  const [round, setRound] = useState(0);
  const model = useMemo(
    () => new KeyTreeModel(me, separator, treeSource),
    [JSON.stringify(me.roots), separator, round],
  );
  // Subscribe before any other event can arrive: the model's pending responses do not include later changes.
  useLayoutEffect(() => feed.listen((line) => model.applyFeedMessage(line)), [model, feed]);
  return { model, reload: () => setRound((n) => n + 1), setSeparator };
}

function TreeBar({ tree, onCreate }: { tree: Tree; onCreate: (() => void) | undefined }): JSX.Element {
  return (
    <>
      {onCreate !== undefined && (
        <button type="button" onClick={onCreate}>
          {t.tree.create}
        </button>
      )}
      <button type="button" onClick={tree.reload}>
        {t.tree.reload}
      </button>
      <span class="space" />
      <label class="inline">
        {t.tree.separator}{' '}
        <input
          class="separator mono"
          value={tree.model.separator}
          maxLength={8}
          onChange={(event) => {
            const wanted = event.currentTarget.value === '' ? '/' : event.currentTarget.value;
            localStorage.setItem('separator', wanted);
            tree.setSeparator(wanted);
          }}
        />
      </label>
    </>
  );
}

type ChosenPrefixProps = Omit<KeyTableProps, 'ranges'> & Pick<KeysViewProps, 'me' | 'isOpenEnded' | 'onPrefix'>;

function ChosenPrefix({ me, isOpenEnded, onPrefix, ...props }: ChosenPrefixProps): JSX.Element {
  const { prefix } = props;
  const actions = useContext(KeyActionContext);
  const within = jsonPrefixRange(prefix);
  const ranges = clipRanges(me.roots, within);
  const node = createTreeNode({ key: prefix, folder: true, parent: undefined, within, depth: 0 });
  const scope = { ...actions, mayWrite: actions.mayWrite && !isOpenEnded };
  const items = buildMenuItems(node, scope, ranges);
  return (
    <KeyActionContext.Provider value={scope}>
      <div class="bar">
        <h1 class={prefix === '' ? 'space' : 'space mono'}>
          {prefix === '' ? t.tree.root : <EscapedBytes value={isOpenEnded ? prefix : spellPrefix(prefix)} />}
        </h1>
        {[t.import, t.restore, t.compare].map(({ menu, short }) => {
          const item = items.find(({ label }) => label === menu);
          return (
            item && (
              <button key={short} type="button" onClick={item.run}>
                {short}
              </button>
            )
          );
        })}
        {items.length > 0 && <MenuButton label={t.table.menu} items={items} />}
      </div>
      {isOpenEnded && actions.mayWrite && typeof prefix === 'string' && (
        <Notice>
          {t.table.openEnded(toDisplayString(prefix))}{' '}
          <KeyLink name={prefix + storedKeySeparator()} onChoose={onPrefix} />{' '}
          <KeyLink name={spellPrefix(prefix)} onChoose={() => onPrefix(prefix)} />
        </Notice>
      )}
      <KeyTable key={JSON.stringify([prefix, ranges])} ranges={ranges} {...props} />
    </KeyActionContext.Provider>
  );
}
