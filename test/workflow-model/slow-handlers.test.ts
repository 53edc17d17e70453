// Generates a workflow whose branches charge on a schedule, and messages whose handlers are quick, slow or failing.
import { expect, test } from 'vitest'
import { deployBed } from '../../src/blocks/workflows/deploy-bed.test-support.ts'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { type App, simulate } from '../../src/core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../src/programs/testing/workflows/index.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { effort } from '../levels/level.ts'

const id = '1'
/** For each of a program's messages, the function may wait for ten attempts, and for a check of a child. */
const maxLateMs = 4 * 85_000
const outageMs = 400_000
const retries = { backoff: { first: '5s', max: '5s' } } as const

function programOf(seed: number) {
  const random = new SeededRandom(seed)
  const pick = <T>(...items: T[]): T => items[random.integer(0, items.length - 1)] as T
  const some = <T>(max: number, make: () => T): T[] => Array.from({ length: random.integer(1, max) }, make)
  return {
    branches: some(2, () => some(3, () => ({ ms: pick(0, 5_000, 30_000), isRace: pick(true, false) }))),
    messages: some(4, () => {
      const how = pick('fails', 'hangs', 'child')
      const slowMs = pick(0, 1_000, 10_000, how === 'hangs' ? 60_000 : outageMs)
      return { afterMs: pick(0, 1_000, 5_000, 25_000), slowMs, how }
    }),
    ending: pick('return', 'continue', 'cancel'),
  }
}

/** Resolves with whether the function has charged while a handler was halfway through. */
async function check(
  app: App,
  { branches, messages, ending }: ReturnType<typeof programOf>,
): Promise<boolean> {
  const { runs, service, deploy, settle } = deployBed(app)
  const nowMs = (): number => app.world.clock.wallMs()
  const firstAttempts = new Map<number, number>()
  const [booked, lateMs, charged] = [new Set<number>(), [0], [] as string[]]
  const book = async (n: number): Promise<void> => {
    const { slowMs = 0, how } = messages[n] ?? {}
    if (how === 'hangs') await settle(slowMs)
    else if (nowMs() < firstAttempts.getOrInsert(n, nowMs()) + slowMs) throw new Error('down')
    booked.add(n)
  }
  const books = service.open('book', (workflow, n: number) => workflow.step('book', () => book(n), retries))
  const body = async (workflow: WorkflowContext, carried: string[] | null): Promise<string[]> => {
    if (carried !== null) return carried
    const seen: string[] = []
    workflow.onSignal<number>('add', async (n) => {
      seen.push(`began ${n}`)
      await (messages[n]?.how === 'child'
        ? workflow.child('book', books, n)
        : workflow.step('book', () => book(n), retries))
      seen.push(`booked ${n}`)
    })
    const pay = async (months: (typeof branches)[number]): Promise<void> => {
      for (const { ms, isRace } of months) {
        const dueMs = workflow.now() + ms
        const month = workflow.sleep('month', ms)
        await (isRace ? workflow.race({ month, early: workflow.waitFor('early') }) : month)
        const args = seen.join()
        seen.push('due')
        await workflow.step('charge', () => void (lateMs.push(nowMs() - dueMs), charged.push(args)), { args })
      }
    }
    await Promise.all(branches.map(pay))
    return ending === 'continue' ? await workflow.continueAsNew(seen) : seen
  }
  await deploy(body).start(null, { id })
  for (const [n, { afterMs }] of messages.entries())
    await settle(afterMs).then(() => runs.signal(id, 'add', n))
  await replayWorkflow(body, JSON.parse(JSON.stringify(await runs.history(id))))
  const isCancelled = ending === 'cancel' && (await runs.cancel(id))
  await runs.result(id).catch(() => {})
  expect((await runs.status(id)).runState).toBe(isCancelled ? 'cancelled' : 'completed')
  expect(Math.max(...lateMs), 'no outage holds up a charge').toBeLessThan(maxLateMs)
  if (isCancelled) return false
  const seen = (await runs.result(id)) as string[]
  const handled = seen.filter((event) => event !== 'due')
  expect(handled, 'handlers run one at a time, and the result has all their changes').toEqual(
    [...booked].flatMap((n) => [`began ${n}`, `booked ${n}`]),
  )
  const atCharges = seen.flatMap((event, i) => (event === 'due' ? seen.slice(0, i).join() : []))
  expect(charged.toSorted(), 'every replay sees what the charges saw').toEqual(atCharges.toSorted())
  const overtaken = charged.flatMap((args) => /began (\d)(,due)*$/.exec(args)?.[1] ?? [])
  for (const n of overtaken) expect(messages[Number(n)]?.slowMs, 'only an outage is overtaken').toBe(outageMs)
  return overtaken.length > 0
}

test('a charge overtakes only a handler in an outage, which changes no replay, and is in the result', async () => {
  let overlaps = 0
  for (let seed = 1; seed <= effort(20, 400); seed++) {
    const program = programOf(seed)
    const hasOverlap = await simulate((app) => check(app, program), seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}: ${JSON.stringify(program)}`, { cause })
    })
    if (hasOverlap) overlaps += 1
  }
  expect(overlaps).toBeGreaterThan(2)
})
