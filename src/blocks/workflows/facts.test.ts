// What has left a run is a fact, which no deploy may change unnoticed.
import { describe, expect, test } from 'vitest'
import { type App, simulate } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { replayWorkflow } from '../../programs/testing/workflows/index.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { ChildWorkflow, WorkflowContext } from './engine/workflow-context.ts'
import { changesOf, factText, publishedState } from './model/facts.ts'

const id = '1'

const ways = {
  state: {
    send: (workflow, cents) => workflow.setState({ cents }),
    text: 'cents in the published state from 200 to 300',
  },
  args: {
    send: (workflow, cents) => workflow.step('quote', () => {}, { args: { cents } }),
    text: 'cents in the args of step "quote" from 200 to 300',
  },
  child: {
    send: (workflow, cents, child) => workflow.child('invoice', child, { cents }),
    text: 'cents in the input of child "invoice" from 200 to 300',
  },
  reply: {
    send: async (workflow, cents) => (await workflow.waitForUpdate('quote')).reply(cents),
    text: 'the reply to "quote" from 200 to 300',
  },
} satisfies Record<
  string,
  {
    send(workflow: WorkflowContext, cents: number, child: ChildWorkflow<unknown, void>): unknown
    text: string
  }
>

describe.each(Object.entries(ways))('a price that has left as %s', (way, { send, text }) => {
  async function booked(app: App) {
    const bed = deployBed(app)
    const money: number[] = []
    const invoices = bed.service.open('invoice', async () => {})
    const priced = (cents: number) => async (workflow: WorkflowContext) => {
      await send(workflow, cents, invoices)
      await workflow.step('charge', () => void money.push(cents), {
        compensate: () => void money.push(-cents),
      })
      await workflow.waitFor('arrived')
      await workflow.step('bonus', () => void money.push(cents / 100))
    }
    await bed.deploy(priced(200)).start(null, { id })
    if (way === 'reply') await bed.runs.update(id, 'quote')
    await bed.settle()
    return { ...bed, money, priced }
  }

  test('parks the run when it changes, until the code is restored', () =>
    simulate(async (app) => {
      const { runs, deploy, settle, priced, money, lines } = await booked(app)
      deploy(priced(300))
      await runs.signal(id, 'arrived').then(() => settle())
      expect(await runs.status(id)).toMatchObject({
        parked: expect.stringContaining(text),
        actions: ['cancel', 'retry', 'accept'],
      })
      expect(money).toEqual([200])
      expect(lines.filter((line) => line.includes('computes other values'))).toHaveLength(1)
      expect(lines.join()).not.toContain('from 200')
      deploy(priced(200))
      await runs.result(id)
      expect(money).toEqual([200, 2])
    }))

  test('holds a rollback back, until an operator accepts the change', () =>
    simulate(async (app) => {
      const { runs, deploy, settle, priced, money, stateOf } = await booked(app)
      deploy(priced(300))
      await runs.cancel(id).then(() => settle())
      expect([money, await stateOf()]).toEqual([[200], 'parked'])
      expect((await runs.status(id)).parked).toContain(text)
      expect(await runs.accept(id)).toBe(true)
      await settle()
      expect([money, await stateOf(), await runs.accept(id)]).toEqual([[200, -300], 'cancelled', false])
    }))

  test('is found in a saved history', async () => {
    const { history, priced } = await simulate(async (app) => {
      const { runs, priced } = await booked(app)
      return { history: JSON.parse(JSON.stringify(await runs.history(id))), priced }
    })
    await replayWorkflow(priced(200), history)
    await expect(replayWorkflow(priced(300), history)).rejects.toThrow(text)
  })
})

test('a refused update is not granted by a higher limit', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const claim = (cover: number) => async (workflow: WorkflowContext) => {
      const update = await workflow.waitForUpdate<number>('amend')
      await (update.value > cover ? update.reject(new Error(`above ${cover}`)) : update.reply(update.value))
      await workflow.waitFor('approved')
      await workflow.waitFor('paid')
    }
    await deploy(claim(5_000)).start(null, { id })
    await expect(runs.update(id, 'amend', 9_000)).rejects.toThrow('above 5000')
    deploy(claim(6_000))
    await runs.signal(id, 'approved').then(() => settle())
    expect((await runs.status(id)).parked).toBeUndefined()
    deploy(claim(10_000))
    await runs.signal(id, 'paid').then(() => settle())
    expect((await runs.status(id)).parked).toContain('the reply to "amend" from (a refusal) to 9000')
  }))

test('a stricter rule does not roll back a run that has passed it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const order = (limit: number) => async (workflow: WorkflowContext, cents: number) => {
      if (cents > limit) throw reject('too much')
      await workflow.step('charge', () => {})
      await workflow.waitFor('go')
    }
    await deploy(order(900))
      .start(500, { id })
      .then(() => settle())
    deploy(order(100))
    await runs.signal(id, 'go').then(() => settle())
    expect(await runs.status(id)).toMatchObject({ state: 'running', runState: 'parked' })
    deploy(order(900))
    await runs.result(id)
  }))

test.each<[string, (workflow: WorkflowContext) => void, (workflow: WorkflowContext) => void]>([
  ['an added field', (workflow) => workflow.setState({ a: 1, b: 2 }), () => {}],
  ['a renamed field', (workflow) => workflow.setState({ b: 1 }), () => {}],
  ['a removed call', () => {}, () => {}],
  [
    'a state at a later point',
    (workflow) => workflow.setState({ a: 1 }),
    (workflow) => workflow.setState({ a: 2 }),
  ],
  [
    'an earlier state at the same point',
    (workflow) => [0, 1].forEach((a) => workflow.setState({ a })),
    () => {},
  ],
])('%s parks nothing', (_, first, second) =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (one: typeof first, two: typeof first) => async (workflow: WorkflowContext) => {
      await workflow.step('one', () => {})
      one(workflow)
      await workflow.step('two', () => {})
      two(workflow)
      await workflow.waitFor('go')
    }
    await deploy(
      code(
        (workflow) => workflow.setState({ a: 1 }),
        () => {},
      ),
    ).start(null, { id })
    await settle()
    deploy(code(first, second))
    await runs.signal(id, 'go')
    await runs.result(id, { timeout: '10s' })
  }),
)

test('an accepted change leaves later changes to be found', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (note: string, cents: number) => async (workflow: WorkflowContext) => {
      workflow.setState({ note })
      await workflow.step('charge', () => {}, { args: { note, cents } })
      for (;;) await workflow.waitFor('go')
    }
    const parkedUnder = async (note: string, cents: number) => {
      deploy(code(note, cents))
      await runs.signal(id, 'go').then(() => settle())
      return (await runs.status(id)).parked
    }
    await deploy(code('a', 1))
      .start(null, { id })
      .then(() => settle())
    expect(await parkedUnder('b', 1)).toContain(
      'note in the args of step "charge" from "a" to "b"; note in the published state',
    )
    expect(await runs.state(id)).toEqual({ note: 'a' })
    await runs.accept(id).then(() => settle())
    expect([await parkedUnder('b', 1), await runs.state(id)]).toEqual([undefined, { note: 'b' }])
    expect(await parkedUnder('b', 2)).toContain('cents in the args')
    expect(await parkedUnder('c', 1)).toContain('note in the published state from "b" to "c"')
  }))

test('accept covers only the values that the replay has computed, in all steps', () =>
  simulate(async (app) => {
    const { runs, deploy, settle, stateOf } = deployBed(app)
    const code = (prices: number[]) => async (workflow: WorkflowContext) => {
      for (const cents of prices) await workflow.step('charge', () => {}, { args: { cents } })
      for (;;) await workflow.waitFor('go')
    }
    const stateUnder = async (...prices: number[]) => {
      deploy(code(prices))
      await runs.signal(id, 'go').then(() => settle())
      return await stateOf()
    }
    await deploy(code([30, 40])).start(null, { id })
    await settle()
    expect([await stateUnder(31, 41), await runs.accept(id)]).toEqual(['parked', true])
    for (const [prices, state] of [
      [[31, 41], 'running'],
      [[31, 9_000], 'parked'],
      [[9_000, 41], 'parked'],
      [[30, 40], 'running'],
    ] as const)
      expect(await stateUnder(...prices)).toBe(state)
  }))

test('a change within a Map is found, and a refused upgrade parks the run for accept', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (cents: number) => async (workflow: WorkflowContext) => {
      await workflow.step('pay', () => {}, { args: { payees: new Map([['ada', cents]]) } })
      await workflow.waitFor('go')
    }
    await deploy(code(1)).start(null, { id })
    await settle()
    deploy(code(1))
    await runs.upgrade(id)
    deploy(code(2))
    await expect(runs.upgrade(id)).rejects.toThrow('payees in the args')
    await settle()
    expect(await runs.accept(id)).toBe(true)
  }))

describe('the comparison', () => {
  const nowMs = Date.UTC(2030, 0, 1)
  const subjects = (before: unknown, after: unknown) =>
    changesOf('it', factText(before), factText(after) && JSON.stringify(after), nowMs).map(
      ({ subject }) => subject,
    )
  const long = 'x'.repeat(10_000)

  test.each<[unknown, unknown, string[]]>([
    [{ a: 1, b: 2 }, { b: 2, a: 1, c: 3 }, []],
    [{ a: 1, b: 2 }, { a: 1 }, ['b in it']],
    [{ credit: 1 }, { debit: 1 }, ['credit in it']],
    [[1], [1, 2], ['it']],
    [[{ a: 1 }, { a: 2 }], [{ a: 3 }, { a: 4 }], ['*.a in it']],
    [{ text: long, cents: 1 }, { text: long, cents: 2, more: 0 }, ['cents in it']],
    [{ text: long }, { text: `${long}y` }, ['text in it']],
    [{ at: nowMs - 9e6 }, { at: nowMs }, []],
    [{ at: '2029-01-01T00:00:00Z' }, { at: new Date(nowMs).toISOString() }, []],
    [{ dueMs: nowMs + 9e6 }, { dueMs: nowMs + 9e7 }, ['dueMs in it']],
  ])('case %#', (before, after, expected) => expect(subjects(before, after)).toEqual(expected))

  test.each<[unknown, unknown, string[]]>([
    [{ rent: 9, fee: 2 }, { monthly: 9, late: 2 }, []],
    [{ all: [{ rent: 9 }] }, { flats: [{ monthly: 9 }] }, []],
    [{ rent: 9 }, { monthly: 8 }, ['rent']],
    [{ rent: 9, fee: 9 }, { monthly: 9 }, ['fee']],
    [{ rent: 9, fee: 9 }, { fee: 9 }, ['rent']],
    [{ rent: 9, fee: 2 }, { rent: 2, fee: 9 }, ['rent', 'fee']],
  ])('a state may rename a field only if it keeps the value, case %#', (before, after, fields) => {
    const changes = changesOf(publishedState, JSON.stringify(before), JSON.stringify(after), nowMs)
    expect(changes.map(({ subject }) => subject)).toEqual(
      fields.map((each) => `${each} in ${publishedState}`),
    )
  })

  test('stores little of a large value', () => {
    const wide = Object.fromEntries(Array.from({ length: 32 }, (_, i) => [`field${i}`, long]))
    for (const value of [long, wide, [wide]]) expect(factText(value).length).toBeLessThan(2_500)
  })
})

test("the stack of a step's failure is the same in a replay, so a run may publish it", () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const stacks: unknown[] = []
    const order = async (workflow: WorkflowContext) => {
      await workflow
        .step('charge', () => Promise.reject(reject('declined')))
        .catch((error: Error) => {
          stacks.push([error.stack, (error.cause as Error).stack])
          workflow.setState({ problem: error.stack })
        })
      await workflow.waitFor('new card')
    }
    await deploy(order).start(null, { id })
    await settle()
    deploy(order)
    await runs.signal(id, 'new card')
    await settle()
    expect((await runs.status(id)).runState).toBe('completed')
    expect(stacks[0]).toEqual(Array(2).fill(expect.stringMatching(/^.*declined\n +at step charge$/)))
    expect(stacks.at(-1)).toEqual(stacks[0])
  }))
