/** Every client command, in the order of the root's help. */
import { auth } from './access/auth.ts';
import { context } from './access/context.ts';
import { role } from './access/role.ts';
import { user } from './access/user.ts';
import { backup } from './backup/backup.ts';
import { cert } from './cert/cert.ts';
import { alarm } from './cluster/alarm.ts';
import { clusterWith } from './cluster/cluster.ts';
import { defrag } from './cluster/defrag.ts';
import { doctor } from './cluster/doctor.ts';
import { downgrade } from './cluster/downgrade.ts';
import { endpoint } from './cluster/endpoint.ts';
import { member } from './cluster/member.ts';
import { moveLeader } from './cluster/move-leader.ts';
import { snapshot } from './cluster/snapshot.ts';
import { top } from './cluster/top.ts';
import { elect } from './concurrency/elect.ts';
import { lock } from './concurrency/lock.ts';
import { apply } from './data/apply.ts';
import { copy, rename } from './data/copy.ts';
import { diff } from './data/diff.ts';
import { du } from './data/du.ts';
import { edit } from './data/edit.ts';
import { exportKeys } from './data/export.ts';
import { find } from './data/find.ts';
import { history } from './data/history.ts';
import { importKeys } from './data/import.ts';
import { rollback, undelete } from './data/rollback.ts';
import { dev } from './dev/dev.ts';
import { server, util } from './faces.ts';
import { rootOf } from './frequent-commands.ts';
import { compaction } from './kv/compaction.ts';
import { del } from './kv/del.ts';
import { get } from './kv/get.ts';
import { put } from './kv/put.ts';
import { txn } from './kv/txn.ts';
import { wait } from './kv/wait.ts';
import { watch } from './kv/watch.ts';
import { lease } from './lease/lease.ts';
import { check } from './tools/check.ts';
import { complete, completion } from './tools/completion.ts';
import { help, options } from './tools/help.ts';
import { makeMirror } from './tools/make-mirror.ts';
import { man } from './man-command.ts';
import { shell } from './tools/shell.ts';
import { tree } from './tools/tree-view.ts';
import { version } from './tools/version.ts';
import { gateway, grpcProxy } from './proxy/commands.ts';
import { ui } from './ui/ui.ts';
import { rescue } from './util/rescue.ts';

export const root = rootOf([
  apply,
  compaction,
  copy,
  del,
  diff,
  du,
  edit,
  exportKeys,
  find,
  get,
  history,
  importKeys,
  lease,
  put,
  rename,
  rollback,
  tree,
  txn,
  undelete,
  wait,
  watch,
  alarm,
  backup,
  clusterWith(rescue),
  defrag,
  doctor,
  downgrade,
  endpoint,
  member,
  moveLeader,
  snapshot,
  top,
  elect,
  lock,
  auth,
  role,
  user,
  cert,
  gateway,
  grpcProxy,
  check,
  completion,
  context,
  help,
  makeMirror,
  man,
  options,
  shell,
  ui,
  version,
  dev,
  server,
  util,
  complete,
]);
