/** Lists the reference model of each recipe. Each key of the table names the library exports that its model tests. */
import { barrierModel, doubleBarrierModel } from './barriers.ts';
import { counterModel, serviceModel } from './data.ts';
import { electionModel, jobModel, lockModel } from './locks.ts';
import { queueModel, topicModel } from './messages.ts';
import type { Model, Run } from './run.ts';

const mutexMethods = ['lock', 'lock', 'tryLock'];

export const recipeModels: Readonly<Record<string, (run: Run) => Model>> = {
  'Mutex, Session': lockModel({
    limit: 1,
    methods: mutexMethods,
    create: ({ lib, session }, name) => new lib.Mutex(session, name),
  }),
  Semaphore: lockModel({
    limit: 2,
    methods: mutexMethods,
    create: ({ lib, session }, name) => new lib.Semaphore(session, name, 2),
  }),
  RWMutex: lockModel({
    limit: 1,
    methods: ['lock', 'readLock'],
    create: ({ lib, session }, name) => new lib.RWMutex(session, name),
  }),
  'Election, observe': electionModel,
  withLock: jobModel(1, ({ lib, client }, name, signal, job) =>
    lib.withLock(client, name, (lock) => job(lock.revision), { signal }),
  ),
  runAsLeader: jobModel(1, ({ lib, client }, name, signal, job) =>
    lib.runAsLeader(client, name, (_, token) => job(token), { signal }),
  ),
  runPeriodically: jobModel(1, ({ lib, client }, name, signal, job) =>
    lib.runPeriodically(client, name, { everyMs: 1, signal }, ({ due }) => job(due.getTime())),
  ),
  Barrier: barrierModel,
  DoubleBarrier: doubleBarrierModel,
  'Queue, TakenItem': queueModel('Queue'),
  PriorityQueue: queueModel('PriorityQueue'),
  'Topic, Message': topicModel,
  stm: counterModel,
  'registerService, listService, discoverService, watchService': serviceModel,
};
