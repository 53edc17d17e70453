// Only a verdict ends or undoes a run, and a limit that the user has not set stops nothing.
import assert from 'node:assert'
import { createHash } from 'node:crypto'
import { describe, expect, test, vi } from 'vitest'
import { z } from 'zod'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import type { Althing } from '../althing.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { RunningStep, WorkflowContext } from './engine/workflow-context.ts'

const minuteMs = 60_000
const answer = (status: number) => new Response(null, { status })

function serviceOf(app: App) {
  const lines: string[] = []
  const logger = { log: (_: string, message: string) => void lines.push(message) }
  return { lines, service: new TransactionService({ ...app, world: { ...app.world, logger } }) }
}

describe('an error of the function', () => {
  test.each<[string, () => unknown]>([
    ['an assertion', () => assert.ok(false)],
    ['a schema', () => z.string().parse(1)],
    ['a check of its own', () => Promise.reject(new Error('no reference'))],
  ])('from %s waits for a fix, and undoes nothing', (_, check) =>
    testWorkflow(async ({ althing: { workflows }, sleep: pass }) => {
      const recall = vi.fn()
      const claim = (inspect: () => unknown) => async (workflow: WorkflowContext) => {
        await workflow.step('pay', () => {}, { compensate: recall })
        await inspect()
      }
      const claims = workflows.open('claim', claim(check))
      await claims.start(null, { id: '1' })
      await pass('2m')
      expect((await claims.status('1')).runState).toBe('parked')
      workflows.open('claim', claim(vi.fn()), { replace: true })
      await pass('2m')
      expect([(await claims.status('1')).runState, recall.mock.calls]).toEqual(['completed', []])
    }),
  )

  test.each<[string, (cause: unknown, workflow: WorkflowContext) => Promise<unknown>]>([
    ['at once', () => Promise.reject(new Error('no seat'))],
    [
      'as its cause',
      (cause, w) => w.sleep('later', 1).then(() => Promise.reject(new Error('no seat', { cause }))),
    ],
  ])("that passes a step's failure on %s rolls back", (_, handle) =>
    testWorkflow(async ({ althing }) => {
      const trips = althing.workflows.open('trip', (workflow) =>
        workflow.step('book', () => Promise.reject(reject('full'))).catch((error) => handle(error, workflow)),
      )
      await expect(trips.run(null)).rejects.toThrow('was rolled back: no seat')
    }),
  )
})

describe('a bare 404', () => {
  test.each([[[404, 404]], [[504, 404]]])(
    'among %j undoes nothing, wherever the worker crashes',
    (statuses) =>
      testWorkflow(
        async ({ althing }) => {
          const [left, compensate] = [[...statuses], vi.fn()]
          const claims = althing.workflows.open('claim', async (workflow) => {
            await workflow.step('book', () => {}, { compensate })
            return (await workflow.step('pay', () => answer(left.shift() ?? 201), { compensate })).status
          })
          expect([await claims.run(null), compensate.mock.calls]).toEqual([201, []])
        },
        { crashes: true },
      ),
  )

  test('parks the run if it lasts, and leaves the step its compensation', () =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const [compensate, pay] = [vi.fn(), vi.fn(() => answer(404))]
      const claims = althing.workflows.open('claim', (workflow) => workflow.step('pay', pay, { compensate }))
      await claims.start(null, { id: '1' })
      await pass('10s')
      expect((await claims.status('1')).runState).toBe('running')
      await pass('20m')
      expect((await claims.status('1')).parked).toContain('status 404')
      await claims.cancel('1')
      await expect(claims.result('1')).rejects.toThrow('cancelled')
      expect(compensate).toHaveBeenCalledOnce()
    }))

  test("can be caught at once, and the service's own is final", () =>
    testWorkflow(async ({ althing }) => {
      const [bare, own] = [vi.fn(() => answer(404)), vi.fn(() => Response.json({}, { status: 404 }))]
      const users = althing.workflows.open('user', async (workflow) => {
        await workflow.step('find', bare).catch(() => {})
        await workflow.step('invite', own)
      })
      await expect(users.run(null, { id: '1' })).rejects.toThrow('was rolled back: invite')
      expect([bare.mock.calls.length, own.mock.calls.length]).toEqual([1, 1])
      expect((await users.status('1')).unresolved).toBeUndefined()
    }))
})

describe('a final status', () => {
  type Lease = {
    age?: string
    mail: (step: RunningStep) => unknown
    compensate?: () => void
    attempts?: number
  }
  const thrown = (status: number) => Promise.reject(Object.assign(new Error('no'), { status }))
  const leasesOf = (
    { workflows }: Althing,
    { age = '30d', mail, compensate = () => {}, ...options }: Lease,
  ) =>
    workflows.open('lease', async (workflow) => {
      await workflow.step('deposit', () => {}, { compensate })
      await workflow.sleep('month', age)
      await workflow.step('mail', mail, options)
    })

  test.each([thrown, answer])('after a month parks the run until it passes, and undoes nothing', (refuse) =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const [compensate, mail] = [vi.fn(), vi.fn<Lease['mail']>(() => refuse(422))]
      const leases = leasesOf(althing, { mail, compensate })
      await leases.start(null, { id: '1' })
      await pass(30 * 1_440 * minuteMs + minuteMs)
      expect([(await leases.status('1')).runState, mail.mock.calls.length]).toEqual(['parked', 1])
      await pass('1h')
      mail.mockImplementation(() => {})
      await pass('6m')
      expect((await leases.status('1')).runState).toBe('completed')
      expect(compensate).not.toHaveBeenCalled()
      expect(new Set(mail.mock.calls.map(([step]) => step.key)).size).toBe(1)
    }),
  )

  test.each([
    ['in a young run', { age: '23h', mail: () => thrown(422) }],
    ['if it is a 402', { mail: () => answer(402) }],
    ['with reject', { mail: () => thrown(422).catch((error) => Promise.reject(reject(error))) }],
    ['with attempts', { mail: () => thrown(422), attempts: 3 }],
  ])('%s rolls the run back', (_, options) =>
    testWorkflow(async ({ althing }) => {
      await expect(leasesOf(althing, options).run(null)).rejects.toThrow('was rolled back: mail')
    }),
  )

  test.each([
    ['a young run', '1s', {}, ['completed', 3]],
    ['an old run', '30d', {}, ['completed', 3]],
    ['a run with attempts', '1s', { attempts: 1 }, ['completed', 3]],
    ['a run with parkAfter', '1s', { parkAfter: 1 }, ['parked', 1]],
  ])('past the point of no return of %s is retried, unless parkAfter is set', (_, age, options, expected) =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const pay = vi.fn((): unknown => pay.mock.calls.length > 2 || thrown(400))
      const body = async (workflow: WorkflowContext) => {
        await workflow.sleep('age', age)
        await workflow.pointOfNoReturn()
        await workflow.step('pay', pay)
      }
      const rents = althing.workflows.open('rent', body, options)
      await rents.start(null, { id: '1' })
      await pass(age).then(() => pass('1m'))
      expect((await rents.status('1')).runState).toBe('parked')
      await pass('1h')
      expect([(await rents.status('1')).runState, pay.mock.calls.length]).toEqual(expected)
    }),
  )

  test('in a compensation parks the run until it passes', () =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const compensate = vi.fn().mockImplementationOnce(() => thrown(400))
      const leases = leasesOf(althing, { age: '1s', mail: () => answer(402), compensate })
      await leases.start(null, { id: '1' })
      await pass('1m')
      expect((await leases.status('1')).runState).toBe('parked')
      await pass('1h')
      expect([(await leases.status('1')).runState, compensate.mock.calls.length]).toEqual(['failed', 2])
    }))

  test('after a month can be caught at once, wherever the worker crashes', () =>
    testWorkflow(
      async ({ althing }) => {
        const leases = althing.workflows.open('lease', async (workflow) => {
          await workflow.sleep('month', '30d')
          return await workflow.step('mail', () => thrown(422)).catch((error) => error.cause.status)
        })
        expect(await leases.run(null)).toBe(422)
      },
      { crashes: true },
    ))
})

test.each([
  ['without an answer is unresolved', 504, [{ name: 'pay', reason: 'unfinished' }]],
  ['that was refused is settled', 402, undefined],
])('if its recall gets a 404, a payment %s', (_, status, unresolved) =>
  testWorkflow(async ({ althing }) => {
    const pay = () => Promise.reject(Object.assign(new Error('no'), { status }))
    const claims = althing.workflows.open('claim', (workflow) =>
      workflow.step('pay', pay, { attempts: 1, compensate: () => answer(404) }),
    )
    await expect(claims.run(null, { id: '1' })).rejects.toThrow('rolled back')
    expect((await claims.status('1')).unresolved).toEqual(unresolved)
  }),
)

describe('without a limit of the user', () => {
  test('a slow step and its slow compensation run once, and are named', () =>
    simulate(async (app) => {
      const { service, lines } = serviceOf(app)
      const slow = vi.fn(() => sleep(app.world, 5.5 * minuteMs).then(() => 'sent'))
      const mails = service.open('mail', async (workflow) => {
        throw reject(await workflow.step('send', slow, { compensate: slow }))
      })
      await expect(mails.run(null)).rejects.toThrow('was rolled back: sent')
      expect(slow).toHaveBeenCalledTimes(2)
      expect(lines.filter((line) => line.includes('no sign of life'))).toHaveLength(2)
    }))

  test('a cancellation still ends a run whose step hangs, and lists that step', () =>
    simulate(async (app) => {
      const mails = serviceOf(app).service.open('mail', (workflow) =>
        workflow.step('send', () => new Promise(() => {}), { compensate: () => {} }),
      )
      await mails.start(null, { id: '1' })
      await sleep(app.world, 1_000)
      await mails.cancel('1')
      await expect(mails.result('1')).rejects.toThrow('cancelled')
      expect((await mails.status('1')).unresolved).toEqual([{ name: 'send', reason: 'unfinished' }])
    }))

  test('a run waits for a lock until it is free', () =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const rooms = althing.workflows.open('room', async (workflow) => {
        await workflow.lock('12')
        await workflow.sleep('stay', '40s')
      })
      await rooms.start(null, { id: 'first' })
      await pass('1s')
      await rooms.run(null, { id: 'second' })
      expect((await rooms.status('second')).runState).toBe('completed')
    }))

  test.each([
    [undefined, 'parked'],
    ['7d', 'failed'],
  ] as const)('a token with the timeout %s leaves its run %s', (timeout, state) =>
    testWorkflow(async ({ althing, sleep: pass }) => {
      const refunds = althing.workflows.open('refund', async (workflow) => {
        await (await workflow.createToken('approval', { timeout })).wait()
      })
      await refunds.start(null, { id: '1' })
      await pass(7 * 1_440 * minuteMs + minuteMs)
      expect((await refunds.status('1')).runState).toBe(state)
    }),
  )

  test.each([
    ['takes one late answer', () => {}, ['accepted', 'duplicate'], 'completed'],
    [
      'takes none once the run has gone past it',
      (workflow: WorkflowContext) => workflow.step('close', () => {}),
      ['too-late', 'too-late'],
      'parked',
    ],
  ])('a token that has expired by default %s', (_, after, outcomes, state) =>
    testWorkflow(async ({ althing: { workflows }, sleep: pass }) => {
      let link = ''
      const refunds = workflows.open('refund', async (workflow) => {
        const { token, wait } = await workflow.createToken('approval')
        link = token
        return await wait().finally(() => after(workflow))
      })
      await refunds.start(null, { id: '1' })
      await pass(7 * 1_440 * minuteMs + 30 * minuteMs)
      const got = await Promise.all([0, 1].map((value) => workflows.resolveToken(link, value)))
      await pass('1s')
      const { runState } = await refunds.status('1')
      const result = runState === 'completed' ? await refunds.result('1') : -1
      expect([got.toSorted(), runState, result]).toEqual([outcomes, state, got.indexOf('accepted')])
    }),
  )
})

test("random values cannot be computed from a step's key, in a child or after continueAsNew either", () =>
  testWorkflow(async ({ althing: { workflows } }) => {
    const guesses: boolean[] = []
    const draw = async (workflow: WorkflowContext) => {
      const uuid = workflow.uuid()
      const [nonce] = await workflow.step('call', ({ key }) => key.split('.'))
      guesses.push(createHash('sha256').update(`${nonce} uuid 0`).digest('hex').startsWith(uuid.slice(0, 8)))
      return uuid
    }
    const child = workflows.open('child', draw)
    const parent = workflows.open('parent', async (workflow, uuids: string[]): Promise<string[]> => {
      const all = [...uuids, await draw(workflow), await workflow.child('child', child, null)]
      return uuids.length === 0 ? await workflow.continueAsNew(all) : all
    })
    expect(new Set(await parent.run([])).size).toBe(4)
    expect(new Set(guesses)).toEqual(new Set([false]))
  }))

test('a worker that has lost its run while it was stalled begins no further step', () =>
  simulate(async (app, bed) => {
    const begun: string[] = []
    const define = (own: App, name: string, stall: () => void) =>
      serviceOf(own).service.open('mail', (workflow) =>
        Promise.all([workflow.step('render', stall), workflow.step('send', () => void begun.push(name))]),
      )
    const stalled = bed.spawn(
      'stalled',
      async (own) => void define(own, 'stalled', () => stalled.compute(120_000)),
    )
    await serviceOf(app).service.open('mail').start(null, { id: '1' })
    await sleep(app.world, 3_000)
    await define(app, 'other', () => {}).result('1')
    await sleep(app.world, 120_000)
    expect(begun).toEqual(['other'])
  }))

test.each(['a day', 'the point of no return'])(
  'a refusal after %s advises a restart, which gives the step a new key',
  (after) =>
    testWorkflow(async ({ althing, sleep }) => {
      const [captures, payouts] = [[] as string[], new Set<string>()]
      const runs = althing.workflows.open('campaign', async (workflow) => {
        await workflow.step('capture', ({ key }) => void captures.push(key))
        await (after === 'a day' ? workflow.sleep('milestone', '2d') : workflow.pointOfNoReturn())
        await workflow.step('payout', ({ key }) => {
          if (payouts.add(key).size === 1)
            throw Object.assign(new Error('closed'), { status: 400, code: 'closed' })
        })
      })
      await runs.start(null, { id: '1' }).then(() => sleep('49h'))
      await runs.retry('1').then(() => sleep('1h'))
      expect((await runs.status('1')).parked).toMatch(/^payout: .*Retries keep the idempotency key.*restart/)
      await runs.restart('1', { step: 'payout' })
      await runs.result('1')
      expect([captures.length, payouts.size]).toEqual([1, 2])
    }),
)
