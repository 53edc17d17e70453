// Every block that runs failed code again takes the same options and errors, and has the defaults of the manual.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import type { SqlDatabase } from '../../src/blocks/workflows/sql/sql-database.ts'
import type { OutboxOwners } from '../../src/blocks/transactions/sql/outbox-owners.ts'
import { Relay } from '../../src/blocks/transactions/sql/relay.ts'
import { SqlTable } from '../../src/blocks/workflows/sql/sql-table.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { durationArgument } from '../../src/core/contracts/duration-argument.ts'
import { reject, retryAfter } from '../../src/core/retries/retry-errors.ts'
import type { BackoffOption } from '../../src/core/retries/retry-policy.ts'

interface Options {
  readonly attempts?: number
  readonly backoff?: BackoffOption
}

/** An outbox table with one message. No real database runs in virtual time. */
function oneMessage(): SqlDatabase<null> {
  const row = { seq: 1, lane: '', message: '{}', failures: 0, dueMs: 0 }
  return {
    dialect: 'sqlite',
    borrow: (work) => work(null),
    transaction: async (work) => await work(null),
    async query(_, sql, [first, dueMs] = []) {
      if (sql.startsWith('update')) Object.assign(row, { failures: first, dueMs })
      return { rows: (row.dueMs <= Number(first) ? [{ ...row }] : []) as never[], changed: 0 }
    },
  }
}

const kinds: Record<string, (althing: Althing, options: Options, run: () => void) => unknown> = {
  job({ queues }, options, run) {
    const queue = queues.open('work', options)
    queue.process(run)
    return queue.add(null)
  },
  step: ({ workflows }, options, run) =>
    workflows.open('work', (saga) => saga.step('only', run, options)).start(null),
  async actor({ actors }, options, run) {
    const type = actors.open('work', { state: {}, partitions: 1, ...options, methods: { run } })
    await type.host()
    await type.tell('ada', 'run')
  },
  async task({ compute }, options, run) {
    await compute.work({ cpu: 1, memory: '1GiB', tasks: { run } })
    await compute.submit('run', null, options)
  },
  async cron({ cron }, options, run) {
    await cron.schedule({ name: 'work', every: '365d', run, ...options })
    await cron.runNow('work')
  },
  relay({ world, raw: store }, options, send) {
    const owners = { register() {}, lacksRelay: () => false } as unknown as OutboxOwners
    const table = new SqlTable(world, oneMessage(), 'outbox')
    void new Relay({ store, table, owners, sink: { send } }, options).run(
      new AbortController().signal,
      () => true,
    )
  },
}

const manual = readFileSync(new URL('../../docs/reference/retries.md', import.meta.url), 'utf8').split('\n')
/** For storing a failure, and finding the work again. */
const slackMs = 700

describe.each(Object.entries(kinds))('a failing %s', (kind, start) => {
  const row = manual.find((line) => line.startsWith(`| [${kind}]`)) ?? ''
  const [attempts, first = '', max = '', jitter] = row.split(' | ').slice(2)

  const expectDelays = (options: Options, delaysMs: number[], errorOf = (_run: number) => new Error('no')) =>
    simulate(async ({ store, world }) => {
      const times: number[] = []
      await start(new Althing(store, world), options, () => {
        throw errorOf(times.push(world.clock.monotonicMs()))
      })
      await sleep(
        world,
        delaysMs.reduce((sum, ms) => sum + ms, 20_000),
      )
      expect(times).toHaveLength(delaysMs.length + 1)
      for (const [i, delayMs] of delaysMs.entries()) {
        const waitedMs = Number(times[i + 1]) - Number(times[i])
        expect(waitedMs).toBeGreaterThan(delayMs * (jitter === 'yes' ? 0.45 : 0.9))
        expect(waitedMs).toBeLessThan(delayMs + slackMs)
      }
    })

  if (kind !== 'step')
    test('has the defaults of the manual', () => {
      const delayMs = (_: unknown, i: number) =>
        Math.min(durationArgument('max', max), durationArgument('first', first) * 2 ** i)
      return expectDelays({}, Array.from({ length: Number(attempts) - 1 }, delayMs))
    })

  if (kind === 'step') {
    const delaysMs = (count: number, maxMs: number) =>
      Array.from({ length: count }, (_, i) => Math.min(maxMs, durationArgument('first', first) * 2 ** i))
    test('has no limit, and the pauses of the manual', () => {
      const errorOf = (run: number) => (run <= 10 ? new Error('no') : reject('enough'))
      return expectDelays({}, delaysMs(10, durationArgument('max', max.split(',')[0] ?? '')), errorOf)
    })
  }

  test('follows attempts and backoff', () =>
    expectDelays({ attempts: 4, backoff: { first: '4s', max: '7s' } }, [4_000, 7_000, 7_000]))

  test('ends at reject', () => expectDelays({ attempts: 4 }, [], () => reject('never')))

  test('follows retryAfter', () =>
    expectDelays({ attempts: 2 }, [6_000, 6_000], (run) => retryAfter('6s', 'busy', { counts: run > 1 })))
})
