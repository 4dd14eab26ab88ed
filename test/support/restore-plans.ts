/** Asks the restore planner single questions about a catalog. */
import type { Catalogue, Entry } from '../../src/commands/backup/catalogue.ts';
import type { Stored } from '../../src/commands/backup/place.ts';
import { findFurther, findLostHistory } from '../../src/commands/backup/restore-advice.ts';
import { planRestore, RestoreGraph, type RestorePlan, type RestoreTarget } from '../../src/commands/backup/restore-planner.ts';

/** The base of the best plan. */
export const choose = ({ entries }: Catalogue, location: string, target: RestoreTarget & { nowMs?: number }, files: Stored[] = []): Entry =>
  planRestore(new RestoreGraph(entries, files, target.nowMs), target, location)[0].base;

const plansBeside = ({ entries }: Catalogue, base: Entry): RestorePlan[] =>
  planRestore(new RestoreGraph(entries, []), { clusterId: base.clusterId }, '').filter((plan) => plan.base !== base);

export const olderButFurther = (catalogue: Catalogue, base: Entry): Entry | undefined =>
  findFurther(new RestoreGraph(catalogue.entries, []), base, plansBeside(catalogue, base))?.base;

export const lastBefore = (catalogue: Catalogue, base: Entry): ReturnType<typeof findLostHistory> =>
  findLostHistory(base, plansBeside(catalogue, base));
