// Transcript commands for quorum calculations. `_` stands for a voter that has not responded.
// - commit (1 2 3) [(outgoing)]: prints the index that a majority, or both joint majorities, have reached.
// - vote (y n _) [(outgoing)]: prints the result of the election.
import { jointCommittedIndex, jointVoteResult } from '../../../src/raft/quorum/joint.ts';
import type { Stage } from '../stage.ts';
import type { Command } from '../transcript.ts';

export function commit(stage: Stage, { words }: Command): void {
  const [incoming, outgoing] = [0, 1].map((i) => (words[i] ?? '').split(/\s+/).filter((w) => w !== ''));
  const numbersIn = (list: readonly string[] = []): number[] => list.map((w) => (w === '_' ? 0 : Number(w)));
  stage.say(String(jointCommittedIndex(numbersIn(incoming), numbersIn(outgoing))));
}

export function vote(stage: Stage, { words }: Command): void {
  const [incoming, outgoing] = [0, 1].map((i) => (words[i] ?? '').split(/\s+/).filter((w) => w !== ''));
  const votesIn = (list: readonly string[] = []): (boolean | undefined)[] =>
    list.map((w) => (w === '_' ? undefined : w === 'y'));
  stage.say(jointVoteResult(votesIn(incoming), votesIn(outgoing)));
}
