import { type CommandSpec, defineCommand } from '../cli/spec.ts';
import { clusterInitCommand } from './init.ts';
import { clusterReplaceCommand } from './replace.ts';

/** @param rescue  the subcommand for data directories, which belongs to the offline tools */
export const createClusterCommand = (rescue: CommandSpec): CommandSpec =>
  defineCommand({
    name: 'cluster',
    group: 'Cluster maintenance commands',
    tsetcdOnly: true,
    summary: 'Set up a cluster, replace a member, or recover from quorum loss',
    permission: 'root',
    about: [
      'Multi-step maintenance procedures. Each step checks the current state first, so an interrupted command can be run again.',
    ],
    commands: [clusterInitCommand, clusterReplaceCommand, rescue],
  });
