// The repeats of queues and workflows handle missed occurrences as cron does.
import { describe, expect, test } from 'vitest'
import { Althing } from '../src/blocks/althing.ts'
import type { RepeatOption } from '../src/blocks/queues/repeats.ts'
import { type App, simulate, sleep } from '../src/core/block/test-bed.test-support.ts'
import { testWorkflow } from '../src/programs/testing/workflows/index.ts'

const everyMs = 120_000

const kinds = {
  queue: {
    repeat: ({ queues }: Althing, options: RepeatOption) => queues.open('bills').repeat('ada', 1, options),
    work: ({ queues }: Althing, ran: (id: string) => void) =>
      queues.open('bills').process(({ id }) => ran(id)),
  },
  workflow: {
    repeat: ({ workflows }: Althing, options: RepeatOption) =>
      workflows.open('bills').repeat('ada', 1, options),
    work: ({ workflows }: Althing, ran: (id: string) => void) =>
      workflows.open('bills', (workflow) => workflow.step('charge', () => ran(workflow.id))),
  },
}
type Kind = keyof typeof kinds

/** Four occurrences pass without a worker, the last one `lateMs` ago. Two workers then run until the fifth. */
async function afterDowntime(
  { store, world }: App,
  kind: Kind,
  options: RepeatOption,
  lateMs: number,
): Promise<number[]> {
  const start = () => new Althing(store, world)
  const { repeat, work } = kinds[kind]
  const zero = Math.floor(world.clock.wallMs() / everyMs)
  const ran: number[] = []
  await repeat(start(), { cron: '*/2 * * * *', ...options })
  await sleep(world, (zero + 4) * everyMs + lateMs - world.clock.wallMs())
  for (const althing of [start(), start()]) {
    await repeat(althing, { cron: '*/2 * * * *', ...options })
    work(althing, (id) => void ran.push(Number(id.split('@')[1]) / everyMs - zero))
  }
  await sleep(world, everyMs - lateMs + 5_000)
  return ran.sort((a, b) => a - b)
}

const all = [1, 2, 3, 4, 5]

describe.each(['queue', 'workflow'] as const)("a %s's repeat", (kind) => {
  test.each<[RepeatOption, number, number[]]>([
    [{}, 90_000, [4, 5]],
    [{ missed: 'run-once' }, 90_000, [4, 5]],
    [{ missed: 'skip' }, 90_000, [5]],
    [{ missed: 'skip' }, 30_000, [4, 5]],
    [{ missed: 'run-all' }, 90_000, all],
    [{ missed: 'run-all', standalone: true, maxMissed: 2 }, 90_000, [3, 4, 5]],
    [{ missed: 'run-all', maxMissed: 2 }, 30_000, [2, 3, 4, 5]],
  ])('with %j, %i ms late, runs %j', (options, lateMs, expected) =>
    simulate(async (app) => {
      expect(await afterDowntime(app, kind, options, lateMs)).toEqual(expected)
    }),
  )

  test.each([{ missed: 'all' as never }, { maxMissed: 0 }, { maxMissed: 501 }])('refuses %j', (wrong) =>
    simulate(async ({ store, world }) => {
      const althing = new Althing(store, world)
      await expect(kinds[kind].repeat(althing, { every: '1m', ...wrong })).rejects.toMatchObject({
        code: 'invalid-argument',
        message: expect.stringContaining(Object.keys(wrong).join()),
      })
    }),
  )
})

test("a workflow test's clock catches up too", () =>
  testWorkflow(async ({ althing, sleep: skip }) => {
    const ran = new Set<string>()
    await althing.workflows.open('bills').repeat('ada', 1, { every: '1h', missed: 'run-all' })
    await skip('12h')
    althing.workflows.open('bills', (workflow) => workflow.step('charge', () => void ran.add(workflow.id)))
    await skip('1h')
    expect(ran.size).toBe(13)
  }))
