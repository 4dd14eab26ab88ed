import { expect, it } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { runStepsToCompletion } from '../../../../src/base/slicing/time-slices.ts';
import { ClientTable } from '../../../../src/server/observe/client-table.ts';
import { noopCallObserver } from '../../../../src/wire/server/observer.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

function startTable() {
  const clock = new FakeClock();
  const table = new ClientTable(clock);
  table.start();
  const observer = table.over(noopCallObserver).method(KV.put as never);
  const call = (address: string): void => observer.handled({ peer: { address }, requestBytes: [] } as never, 0, 0);
  return { clock, call, busiest: () => runStepsToCompletion(table.findBusiest()).clients };
}

it('ClientTable finds a client that keeps reconnecting among thousands of others', () => {
  const { call, busiest } = startTable();
  for (let i = 0; i < 5000; i++) for (const address of [`busy:${i}`, `quiet-${i}:1`]) call(address);
  expect(busiest()).toHaveLength(10);
  expect(busiest()[0]).toMatchObject({ address: 'busy', calls: 5000 });
});

it('ClientTable forgets a client after two periods', () => {
  const { clock, call, busiest } = startTable();
  call('a:1');
  clock.step();
  expect(busiest()).toHaveLength(1);
  clock.step();
  expect(busiest()).toEqual([]);
});
