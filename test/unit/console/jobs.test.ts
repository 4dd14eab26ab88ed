import { expect, it } from 'vitest';
import { planWrite } from '../../../src/bulk/planned-change.ts';
import { type Job, JobStore } from '../../../src/console/jobs.ts';

const add = (jobs: JobStore, id: string, user = ''): Job =>
  jobs.add({
    id,
    user,
    plan: id,
    cluster: '',
    batch: { what: 'delete', ranges: [] },
    revision: 1,
    time: 0,
    ranges: [],
  });

it('JobStore caps the jobs per user, and evicts running or offered jobs last', () => {
  const jobs = new JobStore();
  add(jobs, 'theirs', 'ann');
  add(jobs, 'running').state = 'running';
  add(jobs, 'offered').isOffered = true;
  for (let i = 0; i < 300; i++) add(jobs, String(i));
  expect(jobs.of('')).toHaveLength(200);
  expect(jobs.all.slice(0, 4).map(({ spec }) => spec.id)).toEqual(['theirs', 'running', 'offered', '102']);
});

it('JobStore limits the memory used by recorded changes', () => {
  const jobs = new JobStore();
  const large = [planWrite(new Uint8Array([1]), undefined, { value: new Uint8Array(40 * 1024 * 1024) })];
  const [one, two, three] = [add(jobs, 'one'), add(jobs, 'two'), add(jobs, 'three')];
  for (const job of [one, one, two]) jobs.record(job, large);
  expect([one.recorded?.size, two.recorded]).toEqual([1, undefined]);
  one.dismiss();
  jobs.record(three, large);
  expect(three.recorded?.size).toBe(1);
});
