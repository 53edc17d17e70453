// Every block gets every real client's failures, on virtual time, and must follow docs/reference/retries.md.
import { beforeAll, describe, expect, test } from 'vitest'
import { errorJson, errorOfWire } from '../../src/blocks/actors/wire.ts'
import { Althing } from '../../src/blocks/althing.ts'
import type { OutboxOwners } from '../../src/blocks/transactions/sql/outbox-owners.ts'
import { failureIn, Relay } from '../../src/blocks/transactions/sql/relay.ts'
import type { SqlDatabase } from '../../src/blocks/workflows/sql/sql-database.ts'
import { SqlTable } from '../../src/blocks/workflows/sql/sql-table.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { judgeFailure } from '../../src/core/retries/judge-failure.ts'
import { reject, retryAfter, retryHintOf } from '../../src/core/retries/retry-errors.ts'
import { storedError } from '../../src/core/retries/stored-error.ts'
import {
  askedMs,
  askModel,
  type ClientFailure,
  clients,
  collectFailures,
  type Trouble,
  withTrouble,
} from './client-failures.ts'

let failures: ClientFailure[]
beforeAll(async () => void (failures = await collectFailures()), 120_000)

const retries = { attempts: 2, backoff: { first: '1s', max: '1s' } } as const
const minute = 60_000
const failureOf = (client: string, trouble: Trouble) =>
  failures.find((each) => each.client === client && each.trouble === trouble) as ClientFailure
const replay = ({ isThrown, value }: ClientFailure) =>
  isThrown ? Promise.reject(value) : Promise.resolve(value)
const causeOf = (outcome: Promise<unknown>) => outcome.catch((error: Error) => error.cause)

/** Starts the work with this id, and returns how to read its stored error. */
type Start = (id: string) => Promise<() => unknown>
type Block = (althing: Althing, run: (id: string) => unknown) => Start | Promise<Start>

async function actorsOf({ actors }: Althing, run: (id: string) => unknown, method: 'run' | 'arm') {
  const type = actors.open('work', {
    state: {},
    partitions: 1,
    ...retries,
    methods: { run: (self) => run(self.id), arm: (self) => self.timers.set('run', { after: 1 }) },
  })
  await type.host()
  return async (id: string) => {
    await type.tell(id, method)
    return async () => (await type.deadLetters({ prefix: id }))[0]?.cause
  }
}

const blocks: Record<string, Block> = {
  job({ queues }, run) {
    const queue = queues.open<string>('work', retries)
    queue.process(({ data }) => run(data), { concurrency: 100 })
    return async (id) => {
      const job = await queue.add(id)
      return () => causeOf(job.result())
    }
  },
  step({ workflows }, run) {
    const flow = workflows.open('work', (workflow, id: string) =>
      workflow.step('call', () => run(id), retries),
    )
    return async (id) => {
      await flow.start(id, { id })
      return async () => ((await flow.status(id)).parked ? 'parked' : await causeOf(flow.result(id)))
    }
  },
  tell: (althing, run) => actorsOf(althing, run, 'run'),
  timer: (althing, run) => actorsOf(althing, run, 'arm'),
  async task({ compute }, run) {
    await compute.work({ cpu: 100, memory: '100GiB', tasks: { run } })
    return async (id) => {
      const task = await compute.submit('run', id, retries)
      return () => causeOf(task.result())
    }
  },
  cron:
    ({ cron }, run) =>
    async (name) => {
      await cron.schedule({ name, every: '365d', run: () => run(name), ...retries })
      await cron.runNow(name)
      return async () => (await cron.history(name))[0]?.cause
    },
  relay:
    ({ world, raw: store }, run) =>
    async (id) => {
      // No real database runs in virtual time.
      const row = { seq: 1, tag: '', lane: '', message: '{}', failures: 0, dueMs: 0, error: '' }
      const database: SqlDatabase<null> = {
        dialect: 'sqlite',
        borrow: (work) => work(null),
        transaction: async (work) => await work(null),
        async query(_, sql, [first, dueMs, error] = []) {
          if (sql.startsWith('update')) Object.assign(row, { failures: first, dueMs, error })
          if (sql.startsWith('delete')) row.dueMs = Infinity
          return { rows: (row.dueMs <= Number(first) ? [{ ...row }] : []) as never[], changed: 0 }
        },
      }
      const owners = {
        register() {},
        lacksRelay: () => false,
      } as unknown as OutboxOwners
      const table = new SqlTable(world, database, 'outbox')
      const relay = new Relay(
        { store, table, owners, sink: { send: () => run(id) } },
        { ...retries, every: '1s' },
      )
      void relay.run(new AbortController().signal, () => true)
      return () => failureIn(row).cause
    },
  policy:
    ({ resilience }, run) =>
    async (id) => {
      resilience
        .policy(id, retries)
        .run(() => run(id))
        .catch(() => {})
      return () => undefined
    },
}

/** Runs one piece of work for each failure, which meets it in every attempt. */
function observe(block: string, given: readonly ClientFailure[]) {
  return simulate(async ({ store, world }) => {
    const times = given.map((): number[] => [])
    const start = await (blocks[block] as Block)(new Althing(store, world), (id) => {
      const index = Number.parseInt(id, 10)
      times[index]?.push(world.clock.monotonicMs())
      return replay(given[index] as ClientFailure)
    })
    const readers = await Promise.all(given.map((_, index) => start(`${index}th`)))
    await sleep(world, 3 * askedMs)
    const causes = await Promise.all(readers.map((read) => read()))
    return times.map(({ length, 0: first = 0, 1: second = 0 }, index) => ({
      calls: length > 2 ? 'many' : length,
      obeysRetryAfter: second - first >= askedMs - 10,
      cause: causes[index],
    }))
  })
}

function expectedOf(block: string, { trouble, isThrown, value }: ClientFailure): object {
  const isOutage = [429, 503, 'timeout', 'refused'].includes(trouble)
  const isFinal = trouble === 400 || trouble === 404 || (trouble === 401 && block === 'policy')
  const calls = isFinal ? 1 : isOutage && block === 'relay' ? 'many' : 2
  const { name, constructor: type } = (isThrown ? value : new Error()) as Error
  const copy = {
    name: name === 'Error' ? type.name : name,
    ...(typeof trouble === 'number' && { status: trouble }),
  }
  const cause = block === 'step' && trouble === 401 ? 'parked' : expect.objectContaining(copy)
  return {
    calls,
    obeysRetryAfter: trouble === 429 || trouble === 503,
    cause: block === 'policy' ? undefined : cause,
  }
}

test.each(Object.keys(blocks))("a %s follows the rule for every client's failures", async (block) => {
  const seen = await observe(block, failures)
  expect(seen).toHaveLength(96)
  for (const [index, failure] of failures.entries())
    expect.soft(seen[index], `${failure.client}, ${failure.trouble}`).toEqual(expectedOf(block, failure))
})

test("an actor's error gets the same verdict in another process", () => {
  for (const { client, trouble, value } of failures.filter(({ isThrown }) => isThrown)) {
    const copy = errorOfWire(JSON.parse(errorJson(value)))
    expect(judgeFailure(copy), `${client}, ${trouble}`).toEqual(judgeFailure(value))
    expect(copy.name).toBe(storedError(value)['name'])
  }
})

test.each([
  ['stripe', 400, { headers: { 'stripe-should-retry': 'true' } }, { action: 'retry' }],
  ['stripe', 500, { headers: { 'stripe-should-retry': 'false' } }, { action: 'fail' }],
  ['stripe', 402, {}, { action: 'fail' }],
  ['openai', 409, { headers: { 'x-should-retry': 'false' } }, { action: 'fail' }],
  ['openai', 429, { headers: { 'retry-after-ms': '250', 'retry-after': '1' } }, { retryAfterMs: 250 }],
  ['openai', 429, { code: 'insufficient_quota' }, { action: 'repair' }],
  ['anthropic', 401, { headers: { 'x-should-retry': 'false' } }, { action: 'repair' }],
  ['aws', 400, { code: 'ThrottlingException' }, { action: 'retry', isOutage: true }],
  ['aws', 400, { code: 'ExpiredToken' }, { action: 'repair' }],
  ['fetch', 403, {}, { action: 'repair' }],
] as const)("%s's %i with %j is judged %j", async (client, status, reply, verdict) => {
  const failure = await withTrouble(status, reply, (...server) =>
    clients[client](...server).catch((error) => error),
  )
  expect(judgeFailure(failure)).toMatchObject(verdict)
  if (client === 'fetch') return
  expect(judgeFailure(new Error('could not charge', { cause: failure }))).toMatchObject(verdict)
})

test("the AI SDK's last error decides after its own retries", async () => {
  const reply = { headers: { 'retry-after-ms': '1' } }
  const failure = await withTrouble(429, reply, (url, ms) => askModel(url, ms, 1).catch((error) => error))
  expect(judgeFailure(failure)).toMatchObject({ action: 'retry', status: 429, retryAfterMs: 1 })
  expect(storedError(failure)).toMatchObject({ name: 'AI_RetryError', cause: { status: 429 } })
})

test('a stored error keeps the code of a refused connection, and no credentials', () => {
  for (const { client, trouble, value } of failures.filter(({ isThrown }) => isThrown)) {
    const text = JSON.stringify(storedError(value))
    expect(text, client).not.toMatch(/sk_test|authorization/i)
    if (trouble === 'refused') expect(text, client).toContain('"code":"ECONNREFUSED"')
  }
})

test('retryAfter takes headers as a plain object', () => {
  const { headers } = failureOf('stripe', 429).value as { headers: Record<string, string> }
  expect(retryHintOf(retryAfter(headers)).delayMs).toBe(askedMs)
  expect(() => retryAfter({ minutes: 5 })).toThrow('delay')
})

describe('an order', () => {
  const withOrder = (options: object, body: (shop: Awaited<ReturnType<typeof openShop>>) => Promise<void>) =>
    simulate(async ({ store, world }) => body(await openShop(new Althing(store, world), options)))

  async function openShop({ workflows, world }: Althing, options: object) {
    const provider = { charge: (): unknown => 'paid', refund: (): unknown => null }
    const calls: string[] = []
    const call = (name: 'charge' | 'refund') => () => calls.push(name) && provider[name]()
    const flow = workflows.open('order', async (workflow) => {
      await workflow.step('reserve', () => 1, { compensate: () => void calls.push('release') })
      await workflow.step('charge', call('charge'), { ...options, compensate: call('refund') })
    })
    const after = async (ms: number) => sleep(world, ms).then(() => flow.status('1'))
    await flow.start(null, { id: '1', delay: '1s' })
    return { provider, calls, flow, after }
  }

  test.each(['stripe', 'fetch'])("parks at %s's 401, and completes once the key is fixed", (client) =>
    withOrder({}, async ({ provider, calls, after }) => {
      provider.charge = () => replay(failureOf(client, 401))
      expect(await after(25 * minute)).toMatchObject({ state: 'running', parked: expect.any(String) })
      provider.charge = () => 'paid'
      expect(await after(6 * minute)).toMatchObject({ state: 'completed', parked: undefined })
      expect(new Set(calls)).toEqual(new Set(['charge']))
    }),
  )

  test.each([
    [1, 'retry', 'completed'],
    [1, 'cancel', 'aborted'],
    [2, 'retry', 'completed'],
    [2, 'cancel', 'aborted'],
  ] as const)("that has parked after %i attempts obeys an operator's %s", (attempts, action, state) =>
    withOrder({ attempts }, async ({ provider, calls, flow, after }) => {
      provider.charge = () => replay(failureOf('openai', 401))
      expect((await after(attempts === 1 ? 20 * minute : minute)).parked).toContain('401')
      expect(calls).toHaveLength(attempts)
      provider.charge = () => 'paid'
      await flow[action]('1')
      expect(await after(5_000)).toMatchObject({ state, parked: undefined })
    }),
  )

  test('rolls back if its code rejects a 401', () =>
    withOrder({}, async ({ provider, calls, after }) => {
      provider.charge = () => Promise.reject(reject(Object.assign(new Error('no'), { status: 401 })))
      expect((await after(minute)).state).toBe('aborted')
      expect(calls).toEqual(['charge', 'release'])
    }))

  test('compensates a step that threw a 400, and accepts that there is nothing to refund', () =>
    withOrder({}, async ({ provider, calls, after }) => {
      provider.charge = () => replay(failureOf('stripe', 400))
      provider.refund = () => replay(failureOf('stripe', 404))
      expect((await after(minute)).state).toBe('aborted')
      expect(calls).toEqual(['charge', 'refund', 'release'])
    }))
})
