import type { CommandSpec } from '../cli/spec.ts';
import { clusterReplaceCommand } from './replace.ts';

/** @param rescue  the subcommand for data directories, which belongs to the offline tools */
export const createClusterCommand = (rescue: CommandSpec): CommandSpec => ({
  name: 'cluster',
  group: 'Cluster maintenance commands',
  tsetcdOnly: true,
  summary: 'Replace a member, or save what a lost majority left',
  about: [
    'What takes several steps in the right order, each looking first at what there is: an interrupted command is simply given again.',
  ],
  commands: [clusterReplaceCommand, rescue],
});
