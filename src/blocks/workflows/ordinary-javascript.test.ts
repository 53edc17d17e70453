import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { simulate, sleep as pause } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const crashing = { crashes: true }
type Body = (w: WorkflowContext) => Promise<unknown>

describe("a helper's own error", () => {
  const checkStock = async (w: WorkflowContext) => {
    await w.step('stock', () => 0)
    throw reject('sold out')
  }
  const later =
    (helper: Body, use: (checked: Promise<unknown>, w: WorkflowContext) => unknown): Body =>
    async (w) => {
      const checked = helper(w)
      await w.sleep('payment', '1d')
      return await use(checked, w)
    }
  const atOnce = () => Promise.reject(reject('sold out'))
  const failure = /rolled back: .*sold out/

  test.each<[string, Body, RegExp]>([
    ['fails the run once it is awaited', later(checkStock, (checked) => checked), failure],
    ['can be caught later', later(checkStock, (checked) => checked.catch(() => 'caught')), /^caught/],
    ['may come before the first step', later(atOnce, (checked) => checked.catch(() => 'caught')), /^caught/],
    ['fails the run if it is never awaited', later(checkStock, () => 'done'), failure],
    ['fails the run if it comes in the last turn', async () => void atOnce(), failure],
    ['stops continueAsNew', later(checkStock, (_, w) => w.continueAsNew()), failure],
    [
      'may come just after the point of no return',
      async (w) => {
        await w.pointOfNoReturn()
        return await later(atOnce, (checked) => checked.catch(() => 'caught'))(w)
      },
      /^caught/,
    ],
  ])('%s', (_, body, outcome) =>
    testWorkflow(async ({ althing }) => {
      const run = althing.workflows.open('order', body).run(null)
      expect(await run.catch(({ message }: Error) => message)).toMatch(outcome)
    }, crashing),
  )
})

describe('an abandoned wait', () => {
  const names = ['done', 'error']
  const named = async (w: WorkflowContext, name: string) => (await w.waitFor(name), name)
  const forms: Record<string, Body> = {
    'with callbacks': (w) => Promise.race(names.map((name) => w.waitFor(name).then(() => name))),
    'in async functions': (w) => Promise.race(names.map((name) => named(w, name))),
    'in Promise.any': (w) => Promise.any(names.map((name) => named(w, name))),
    'that an async function returns': (w) =>
      Promise.race(names.map(async (name) => w.waitFor(name).then(() => name))),
    'that has lost to an async function': (w) =>
      Promise.race([w.waitFor('done').then(() => 'done'), named(w, 'error')]),
  }
  const moments = ['during the step', 'during the next wait']

  test.each(Object.keys(forms).flatMap((form) => moments.map((moment) => [form, moment])))(
    '%s leaves a signal that comes %s',
    (form, moment) =>
      testWorkflow(async ({ althing, sleep }) => {
        const done = () => convert.signal('a', 'done', null, { key: 'once' })
        const convert = althing.workflows.open('convert', async (w): Promise<number> => {
          for (let round = 1; ; round++) {
            await w.step('submit', async () => void (round === 2 && moment === moments[0] && (await done())))
            await w.step('record', () => {})
            if ((await forms[form]?.(w)) === 'done') return round
          }
        })
        await convert.start(null, { id: 'a' })
        await convert.signal('a', 'error')
        await sleep('1h')
        await done()
        expect(await convert.result('a')).toBe(2)
      }, crashing),
  )

  const paid = async (w: WorkflowContext) => await w.waitFor<number>('paid')

  /** Each gets the signals 1 and 2 on its second day. */
  test.each<[string, Body, unknown]>([
    [
      'is no branch of Promise.all',
      (w) => Promise.all([paid(w), w.sleep('rest', '1d').then(() => paid(w))]),
      [1, 2],
    ],
    [
      'is no helper that is awaited later',
      async (w) => {
        const first = paid(w)
        await w.sleep('rest', '1d')
        return [await paid(w), await first]
      },
      [2, 1],
    ],
    [
      'is no member of an undecided race',
      (w) =>
        Promise.all([
          Promise.race([paid(w), w.sleep('limit', '9d')]),
          w.sleep('rest', '1d').then(() => paid(w)),
        ]),
      [1, 2],
    ],
    [
      'can join another race',
      async (w) => {
        const first = paid(w)
        while (!(await Promise.race([first, w.sleep('limit', '1d')]))) await w.step('remind', () => {})
        return [await first, await paid(w)]
      },
      [1, 2],
    ],
    [
      'still times out',
      async (w) => {
        const never = (async () => await w.waitFor('never', { timeout: '2d' }))()
        await Promise.race([never, w.sleep('limit', '1d')])
        return await never.catch(({ code }) => code)
      },
      'timeout',
    ],
  ])('%s', (_, body, result) =>
    testWorkflow(async ({ althing, sleep }) => {
      const flow = althing.workflows.open('flow', body)
      await flow.start(null, { id: 'a' })
      await sleep('36h')
      for (const value of [1, 2]) await flow.signal('a', 'paid', value)
      expect(await flow.result('a')).toEqual(result)
    }, crashing),
  )

  test.each([
    ['a flag', false, 7],
    ['a race with each step', true, 2],
  ])('still stops a loop of steps by %s', (_, isRaced, maxPages) =>
    simulate(async (app) => {
      const service = new TransactionService(app)
      const flow = service.open('flow', async (w) => {
        let [isStopped, pages] = [false, 0]
        const stopped = (async () => void (await w.waitFor('stop'), (isStopped = true)))()
        await Promise.race([stopped, w.sleep('grace', '1s')])
        for (; !isStopped && pages < 20; pages++) {
          const page = w.step('page', () => pause(app.world, 10_000))
          await (isRaced ? Promise.race([stopped, page]) : page)
        }
        return pages
      })
      await flow.start(null, { id: 'a' })
      await pause(app.world, 15_000)
      await flow.signal('a', 'stop')
      expect(await flow.result('a')).toBe(maxPages)
    }),
  )
})

// One for all reruns: before Node.js 24, each storage slows every promise.
const tenants = new AsyncLocalStorage<string>()

test('steps and their compensations see the async context of their call, also after a replay', () =>
  testWorkflow(async ({ althing }) => {
    const seen = new Set<string>()
    const see = (what: string) => () => void seen.add(`${what} ${tenants.getStore()}`)
    const child = althing.workflows.open('child', async () => 0)
    const order = althing.workflows.open('order', async (w) => {
      const branch = (name: string, rest: number) =>
        tenants.run(name, async () => {
          for (const ms of [rest, rest]) await w.sleep(`rest ${name}`, ms)
          // Its retry comes in a replay, which holds the step back until the other branch has caught up.
          const charge = ({ attempt = 0 }) =>
            attempt === 1 ? Promise.reject(new Error('busy')) : see(`charge ${name}`)()
          await w.step(`charge ${name}`, charge, { compensate: see(`refund ${name}`) })
          await w.child(`child ${name}`, child, null, { compensate: see(`undo ${name}`) })
        })
      await Promise.all([branch('a', 10), branch('b', 10)])
      await w.sleep('packing', '1d')
      throw reject('no such address')
    })
    await expect(order.run(null)).rejects.toThrow('no such address')
    const expected = ['charge', 'refund', 'undo'].flatMap((what) => [`${what} a a`, `${what} b b`])
    expect([...seen].sort()).toEqual(expected)
  }, crashing))

describe('a child with a used id', () => {
  type Test = Parameters<Parameters<typeof testWorkflow>[0]>[0]

  function scene({ althing }: Test) {
    const [written, undone, broken] = [new Set<string>(), new Set<string>(), new Set<string>()]
    const index = althing.workflows.open('index', async (w, name: string) => {
      await w.step('write', ({ key }) => void written.add(key), { compensate: () => undone.add(name) })
      await w.sleep('merge', '1h')
      return await w.step('check', () => (broken.has(name) ? Promise.reject(reject('unreadable')) : name))
    })
    const imports = althing.workflows.open('import', (w, names: string[]) =>
      Promise.all(
        names.map((id) =>
          w.child('index', index, id, { id, compensate: () => undone.add(`${id} of ${w.id}`) }),
        ),
      ),
    )
    return { written, undone, broken, index, imports }
  }

  test('joins a sibling, a running run and a completed one', () =>
    testWorkflow(async (context) => {
      const { index, imports, written } = scene(context)
      await index.run('old', { id: 'old' })
      await index.start('busy', { id: 'busy' })
      const [names, startMs] = [['a', 'old', 'a', 'busy'], context.now()]
      expect(await imports.run(names)).toEqual(names)
      expect(written.size).toBe(3)
      expect(context.now() - startMs).toBeLessThan(62 * 60_000)
    }))

  test('is neither cancelled nor compensated with the parent that joined it', () =>
    testWorkflow(
      async (context) => {
        const { index, imports, undone } = scene(context)
        await index.run('old', { id: 'old' })
        await index.start('busy', { id: 'busy' })
        await imports.start(['old', 'busy', 'own'], { id: '1' })
        await context.sleep('1s')
        await imports.cancel('1')
        await expect(imports.result('1')).rejects.toThrow('cancelled')
        expect([await index.result('busy'), [...undone]]).toEqual(['busy', ['own']])
        expect((await imports.status('1'))?.unresolved ?? []).toEqual([])
      },
      { crashes: effort(false, true) },
    ))

  test('gets the failure of that run, and its result after a resume', () =>
    testWorkflow(async (context) => {
      const { imports, broken } = scene(context)
      broken.add('a')
      await expect(imports.run(['a', 'a'], { id: '1' })).rejects.toThrow('unreadable')
      await expect(imports.run(['a'])).rejects.toThrow(/index a was rolled back: .*unreadable/)
      broken.clear()
      await imports.resume('1', { keep: ['*'] })
      expect(await imports.result('1')).toEqual(['a', 'a'])
    }))

  test('does not wait for its own ancestor', () =>
    testWorkflow(async ({ althing }) => {
      const walk = althing.workflows.open(
        'walk',
        (w): Promise<unknown> => w.child('next', walk, null, { id: w.id === 'a' ? 'b' : 'a' }),
      )
      await expect(walk.run(null, { id: 'a' })).rejects.toThrow('the id a is taken')
    }))
})
