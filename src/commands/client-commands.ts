/** Every client command, in the order of the root's help. */
import { authCommand } from './access/auth.ts';
import { contextCommand } from './access/context.ts';
import { roleCommand } from './access/role.ts';
import { userCommand } from './access/user.ts';
import { backupCommand } from './backup/backup.ts';
import { certCommand } from './cert/cert.ts';
import { alarmCommand } from './cluster/alarm.ts';
import { createClusterCommand } from './cluster/cluster.ts';
import { defragCommand } from './cluster/defrag.ts';
import { doctorCommand } from './cluster/doctor.ts';
import { downgradeCommand } from './cluster/downgrade.ts';
import { endpointCommand } from './cluster/endpoint.ts';
import { memberCommand } from './cluster/member.ts';
import { moveLeaderCommand } from './cluster/move-leader.ts';
import { snapshotCommand } from './cluster/snapshot.ts';
import { topCommand } from './cluster/top.ts';
import { electCommand } from './concurrency/elect.ts';
import { lockCommand } from './concurrency/lock.ts';
import { applyCommand } from './data/apply.ts';
import { copyCommand, renameCommand } from './data/copy.ts';
import { diffCommand } from './data/diff.ts';
import { duCommand } from './data/du.ts';
import { editCommand } from './data/edit.ts';
import { exportCommand } from './data/export.ts';
import { findKeysCommand } from './data/find.ts';
import { historyCommand } from './data/history.ts';
import { importCommand } from './data/import.ts';
import { rollbackCommand, undeleteCommand } from './data/rollback.ts';
import { devCommand } from './dev/dev.ts';
import { serverCommand, utilCommand } from './program-commands.ts';
import { createRootCommand } from './frequent-commands.ts';
import { compactionCommand } from './kv/compaction.ts';
import { delCommand } from './kv/del.ts';
import { getCommand } from './kv/get.ts';
import { putCommand } from './kv/put.ts';
import { txnCommand } from './kv/txn.ts';
import { waitCommand } from './kv/wait.ts';
import { watchCommand } from './kv/watch.ts';
import { leaseCommand } from './lease/lease.ts';
import { execCommand } from './sidecar/exec.ts';
import { registerCommand } from './sidecar/register.ts';
import { renderCommand } from './sidecar/render.ts';
import { checkCommand } from './tools/check.ts';
import { completeWordCommand, completionCommand } from './tools/completion.ts';
import { helpCommandSpec, optionsCommand } from './tools/help.ts';
import { makeMirrorCommand } from './tools/make-mirror.ts';
import { manCommand } from './man-command.ts';
import { shellCommand } from './tools/shell.ts';
import { treeCommand } from './tools/tree-view.ts';
import { versionCommand } from './tools/version.ts';
import { gatewayCommand, grpcProxyCommand } from './proxy/commands.ts';
import { uiCommand } from './ui/ui.ts';
import { rescueCommand } from './cluster/rescue.ts';

export const clientRootCommand = createRootCommand([
  serverCommand,
  devCommand,
  utilCommand,
  applyCommand,
  compactionCommand,
  copyCommand,
  delCommand,
  diffCommand,
  duCommand,
  editCommand,
  exportCommand,
  findKeysCommand,
  getCommand,
  historyCommand,
  importCommand,
  leaseCommand,
  putCommand,
  renameCommand,
  rollbackCommand,
  treeCommand,
  txnCommand,
  undeleteCommand,
  waitCommand,
  watchCommand,
  alarmCommand,
  backupCommand,
  createClusterCommand(rescueCommand),
  defragCommand,
  doctorCommand,
  downgradeCommand,
  endpointCommand,
  memberCommand,
  moveLeaderCommand,
  snapshotCommand,
  topCommand,
  electCommand,
  lockCommand,
  execCommand,
  registerCommand,
  renderCommand,
  authCommand,
  roleCommand,
  userCommand,
  certCommand,
  gatewayCommand,
  grpcProxyCommand,
  checkCommand,
  completionCommand,
  contextCommand,
  helpCommandSpec,
  makeMirrorCommand,
  manCommand,
  optionsCommand,
  shellCommand,
  uiCommand,
  versionCommand,
  completeWordCommand,
]);
