import type { Althing } from 'althing'
import type { WorkflowContext, SqlDatabase } from 'althing/transactions'
import { expect } from 'vitest'
import { fileSplits } from '../../src/blocks/compute/map-reduce/job-input.ts'
import { AlthingError } from '../../src/core/contracts/errors.ts'
import { pause } from '../../src/core/contracts/waiting.ts'
import { clientIn, inMemory, simulated } from './fixtures.test-support.ts'
import {
  atOnce,
  type Fixture,
  inTurn,
  invalid,
  json,
  KiB,
  limit,
  MiB,
  names,
  never,
  overloaded,
  record,
  refused,
  table,
  text,
  tooLarge,
} from './limit.test-support.ts'

const tasks = table(simulated, [
  limit("bytes of a task's input", { max: 512 * KiB }, tooLarge('input'), async ({ compute }, n) => {
    await compute.work({ tasks: { echo: (input: string) => input } })
    expect(await compute.run('echo', json(n))).toHaveLength(n - 2)
  }),
  limit(
    "bytes of a task's result",
    { max: 512 * KiB },
    refused('failed', 'at most 524288'),
    async ({ compute }, n) => {
      await compute.work({ tasks: { json } })
      await compute.run('json', n, { attempts: 1 })
    },
  ),
  limit('bytes of a checkpoint', { max: 512 * KiB }, tooLarge('524288'), async ({ compute }, n) =>
    (await compute.checkpoint('a')).save(json(n)),
  ),
  limit('tasks of a pool', { max: 100_000, isCostly: true }, overloaded('100000 tasks'), ({ compute }, n) =>
    inTurn(n, () => compute.submit('a'), 1_000),
  ),
  limit('instances of a service', { max: 1_000 }, invalid('instances'), ({ compute }, n) =>
    compute.deploy('web', 'serve', { instances: n }),
  ),
  limit("bytes of a service's input", { max: 64 * KiB }, tooLarge('input'), ({ compute }, n) =>
    compute.deploy('web', 'serve', { instances: 1, input: json(n) }),
  ),
  limit('reduce tasks', { max: 256 }, invalid('partitions'), ({ compute }, n) =>
    compute.mapReduce('a', { input: [], partitions: n }),
  ),
  limit("bytes of a job's params", { max: 64 * KiB }, tooLarge('params'), ({ compute }, n) =>
    compute.mapReduce('a', { input: [], params: json(n) }),
  ),
  limit('map tasks', { max: 2_000 }, invalid('splitSize'), async (_, n) => {
    const files = { list: async (path: string) => [{ path, bytes: n }], async *read() {} }
    expect(await fileSplits(files, ['a'], 1)).toHaveLength(n)
  }),
])

const commands = table(inMemory, [
  limit(
    "characters of a command's stderr",
    { max: 32_768, isCostly: true },
    'cut',
    async ({ compute }, n) => {
      await compute.work({ commands: [process.execPath] })
      const command = [process.execPath, '-e', `process.stderr.write('x'.repeat(${n}))`]
      return (await compute.run<{ stderr: string }>({ command })).stderr.length
    },
  ),
])

const notesOf = ({ actors }: Althing) =>
  actors.open('notes', {
    state: { note: '' },
    partitions: 1,
    methods: {
      take: (_self, _input: string) => {},
      fill: (self, size: number) => self.set('note', json(size)),
      spread(self, count: number) {
        for (const name of names(count)) self.tell('b', 'take', name)
      },
    },
  })

const hosted: Fixture<ReturnType<typeof notesOf>> = (use) =>
  simulated(async (app) => {
    await notesOf(clientIn(app.world)).host()
    await use(notesOf(app))
  })

const actorCalls = table(hosted, [
  limit("tells of an actor's call", { max: 20_000, isCostly: true }, tooLarge('20000'), (notes, n) =>
    notes.call('a', 'spread', n),
  ),
  limit("bytes of an actor's part", { max: MiB }, tooLarge('note'), (notes, n) => notes.call('a', 'fill', n)),
  limit("bytes of an actor's input", { max: 16 * MiB }, tooLarge('input'), (notes, n) =>
    notes.call('a', 'take', json(n)),
  ),
  limit("timeout of an actor's call", { max: 60_000 }, invalid('timeout'), (notes, n) =>
    notes.call('a', 'take', '', { timeout: n }),
  ),
  limit(
    'actor calls of a process',
    { max: 100_000, isCostly: true },
    overloaded('100000 actor calls'),
    (notes, n) => atOnce(n, (i) => notes.call(`${i % 100}`, 'take', '')),
  ),
])

const actorKinds = table(simulated, [
  limit('parts of an actor', { max: 32 }, invalid('parts'), ({ actors }, n) =>
    actors.open('a', { state: record(n, 0), methods: {} }),
  ),
  limit('partitions of actors', { max: 1_024 }, invalid('partitions'), ({ actors }, n) =>
    actors.open('a', { state: { a: 0 }, methods: {}, partitions: n }),
  ),
])

/** A saga is parked at its limits. This turns the reason into an error. */
async function runUnlessParked({ transactions, world }: Althing) {
  const flow = transactions.open('a')
  const { id } = await flow.start(null)
  for (;;) {
    const [{ endMs, parked } = {}] = (await transactions.search()).runs
    if (parked !== undefined) throw new AlthingError('failed', `parked: ${parked}`)
    if (endMs !== undefined) return await flow.result(id)
    await pause(world, 50)
  }
}
const runSaga = (
  app: Althing,
  count: number,
  each: (saga: WorkflowContext, name: string) => Promise<unknown>,
) => {
  app.transactions.open('a', async (saga) => void (await atOnce(count, (i) => each(saga, `n${i}`))))
  return runUnlessParked(app)
}
const runSteps = (app: Althing, count: number, result: unknown) =>
  runSaga(app, count, (saga, name) => saga.step(name, () => result))

/** Accepts every statement. The outbox checks a message before the database sees it. */
const database: SqlDatabase<object> = {
  dialect: 'sqlite',
  query: async () => ({ rows: [], changed: 1 }),
  borrow: (work) => work({}),
  transaction: async (work) => work({}),
}

const transactions = table(simulated, [
  limit(
    'steps of a saga',
    { max: 20_000, isCostly: true },
    refused('failed', 'at most 20000 steps'),
    (app, n) => runSteps(app, n, 1),
  ),
  limit('locks of a saga', { max: 64 }, refused('failed', 'at most 64 locks'), (app, n) =>
    runSaga(app, n, (saga, name) => saga.lock(name)),
  ),
  limit(
    "bytes of a saga's input",
    { max: 16 * MiB, isCostly: true },
    tooLarge('at most 16777216'),
    ({ transactions }, n) => transactions.open('a').start(json(n)),
  ),
  limit(
    "bytes of a step's result",
    { max: 16 * MiB, isCostly: true },
    refused('failed', 'at most 16777216'),
    (app, n) => runSteps(app, 1, json(n)),
  ),
  limit(
    'MiB of all results',
    { max: 32, isCostly: true },
    refused('failed', 'parked: the step results'),
    (app, n) => runSteps(app, 16 * n, json(64 * KiB)),
  ),
  limit('patches of a saga', { max: 100 }, refused('failed', 'at most 100 patches'), (app, n) =>
    runSaga(app, n, async (saga, name) => saga.patched(name)),
  ),
  limit(
    "bytes of a saga's state",
    { max: 256 * KiB },
    tooLarge('at most 262144'),
    async ({ transactions }, n) => {
      const flow = transactions.open('a', async (saga) => saga.setState(json(n)))
      await flow.run(null, { id: '1' })
      return await flow.state('1')
    },
  ),
  limit(
    'signals that a saga has not taken',
    { max: 1_000, isCostly: true },
    refused('overloaded', '1000 unread signals'),
    ({ transactions }, n) => inTurn(n, () => transactions.open('a').signalWithStart('one', 'item', 1)),
  ),
  limit(
    'starts of an interrupted step',
    { max: 5, isCostly: true },
    refused('failed', 'its process died 5 times'),
    (app, n) => {
      const { simulation } = app
      const startWorker = (i: number): void => {
        const worker = simulation.process(`worker${i}`, async (world) => {
          const die = () => {
            world.timers.after(100, () => {
              startWorker(i + 1)
              worker.crash()
            })
            return never()
          }
          clientIn(world).transactions.open('a', (saga) => saga.step('a', async () => (i < n ? die() : 1)))
        })
      }
      startWorker(1)
      return runUnlessParked(app)
    },
  ),
  limit(
    'bytes of an idempotent answer',
    { max: 384 * KiB },
    tooLarge('the work is done'),
    ({ transactions }, n) => transactions.once('a', { key: 'k' }, () => json(n)),
  ),
  limit('parties of a commit', { max: 64 }, invalid('1 to 64 participants'), ({ transactions }, n) =>
    transactions.coordinator('a', record(n, transactions.storeParticipant({ commit: () => {} }))),
  ),
  // The id and the topic count too.
  limit('bytes of an outbox message', { max: 512 * KiB, step: 100 }, tooLarge('524288'), async (app, n) =>
    (await app.transactions.outbox('a', database)).add({}, { topic: 'a', data: text(n - 100) }),
  ),
])

export const compute = [tasks, commands, actorCalls, actorKinds, transactions]
