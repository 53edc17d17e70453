// Each test runs once undisturbed, and then with a crash before and after each commit.
import { expect, test } from 'vitest'
import { keysUnder } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/replay-workflow.ts'
import { type WorkflowTest, testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { reject } from '../queues/job-errors.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import { keys } from './adapters/keys/run-keys.ts'

const dayMs = 86_400_000

function crashing(title: string, body: (context: WorkflowTest) => Promise<void>): void {
  test(title, async () => {
    let runs = 0
    await testWorkflow(
      async (context) => {
        runs += 1
        await body(context)
        await context.sleep(0)
        for (const prefix of [keys.open, keys.mail, keys.mailboxes, keys.signals, keys.cancels, keys.locks])
          expect(await keysUnder(context.althing.raw, prefix)).toEqual([])
      },
      { crashes: true },
    )
    expect(runs).toBeGreaterThan(2)
  })
}

const untilFired = (signal: AbortSignal) =>
  new Promise((_, fail) => signal.addEventListener('abort', () => fail(signal.reason)))

crashing('signals are received once each, in order, also after a timeout', async ({ althing, sleep }) => {
  const cart = althing.workflows.open('cart', async (saga) => {
    const items = [await saga.waitFor('item', { timeout: '1h' }).catch(({ code }: { code: string }) => code)]
    while (items.length < 4) items.push(await saga.waitFor('item'))
    return items
  })
  await cart.start(null, { id: '1' })
  await sleep('2h')
  for (const item of ['a', 'b', 'a', 'c']) await cart.signal('1', 'item', item, { key: item })
  expect(await cart.result('1')).toEqual(['timeout', 'a', 'b', 'c'])
  expect(await cart.signal('1', 'item', 'late')).toBe(false)
})

crashing('a race has one winner, and its losers take no signal', async ({ althing, sleep }) => {
  const vote = althing.workflows.open('vote', async (saga) => {
    const round = () =>
      saga.race({ yes: saga.waitFor('yes'), no: saga.waitFor('no'), late: saga.sleep('day', '1d') })
    const first = await round()
    await saga.sleep('count', '1h')
    return [first, await round(), await round(), await round()].map(({ name }) => name)
  })
  await vote.start(null, { id: '1' })
  await sleep('1470m')
  await vote.signal('1', 'no')
  await vote.signal('1', 'yes')
  expect(await vote.result('1')).toEqual(['late', 'no', 'yes', 'late'])
})

crashing(
  'a signal beats a running step, which is stopped and stays to be compensated',
  async ({ althing }) => {
    const undone = new Set<unknown>()
    const search = althing.workflows.open('search', async (saga) => {
      const run = ({ signal }: { signal: AbortSignal }) =>
        Promise.all([untilFired(signal), search.signal('1', 'stop', 'enough', { key: 'once' })])
      const { value } = await saga.race({
        found: saga.step('scan', run, { compensate: (result) => undone.add(result) }),
        stopped: saga.waitFor('stop'),
      })
      throw reject(String(value))
    })
    await expect(search.run(null, { id: '1' })).rejects.toThrow('enough')
    expect([...undone]).toEqual([undefined])
  },
)

crashing('parallel branches that share step names keep their own results', async ({ althing }) => {
  const trip = althing.workflows.open('trip', async (saga) => {
    const branch = async (hours: number) => {
      await saga.sleep('wait', `${hours}h`)
      return await saga.step('book', () => hours)
    }
    const branches = [3, 1, 2].map(branch)
    const results = [await Promise.race(branches), ...(await Promise.all(branches))]
    await saga.sleep('rest', '1d')
    return results
  })
  expect(await trip.run(null)).toEqual([1, 3, 1, 2])
})

crashing('time and random values are the same in every replay', async ({ althing, now }) => {
  const seen = new Set<string>()
  const startMs = now()
  const draw = althing.workflows.open('draw', async (saga) => {
    seen.add(JSON.stringify([saga.now(), saga.random(), saga.uuid()]))
    await saga.sleep('month', '30d')
    seen.add(JSON.stringify([saga.now(), saga.random(), saga.uuid()]))
    await saga.sleep('day', '1d')
  })
  await draw.run(null)
  const [first, second, ...more] = [...seen].map((each) => JSON.parse(each) as unknown[])
  expect([first?.[0], second?.[0], more]).toEqual([startMs, startMs + 30 * dayMs, []])
  expect(first?.[1]).not.toBe(second?.[1])
  expect(first?.[2]).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
})

crashing(
  'continueAsNew keeps the state and waiting signals, and drops the history',
  async ({ althing, sleep }) => {
    const counter = althing.workflows.open('counter', async (saga, sum: number): Promise<number> => {
      const add = await saga.waitFor<number>('add')
      await saga.step('pad', () => 'x'.repeat(3_000))
      if (add === 0) return sum
      saga.setState({ sum: sum + add })
      return await saga.continueAsNew(sum + add)
    })
    const starts = await Promise.all(
      [1, 2].map((add) => counter.signalWithStart('c', 'add', add, { input: 10 })),
    )
    expect(starts.filter(({ isNew }) => isNew)).toHaveLength(1)
    await sleep('1m')
    expect([await counter.state('c'), await keysUnder(althing.raw, keys.history)]).toEqual([{ sum: 13 }, []])
    await counter.signal('c', 'add', 0)
    expect([await counter.result('c'), await counter.history('c')]).toMatchObject([13, { run: 3, input: 13 }])
    expect(await counter.signalWithStart('c', 'add', 0, { input: 5 })).toEqual({ id: 'c', isNew: true })
    expect(await counter.result('c')).toBe(5)
  },
)

crashing(
  'a parent that fails cancels running children and compensates completed ones',
  async ({ althing }) => {
    const { transactions } = althing
    const booked = new Map<string, string>()
    const book = transactions.open('book', async (saga, what: string) => {
      await saga.step('hold', ({ key }) => void booked.set(key, what), {
        compensate: (_, { stepKey }) => booked.delete(stepKey),
      })
      if (what === 'ferry') await saga.pointOfNoReturn()
      await saga.sleep('confirm', { hotel: '1h', car: '2h', flight: '9d', ferry: '3d' }[what] ?? 0)
      if (what === 'car') throw reject('no cars')
      return what
    })
    const refunds = new Set<string>()
    const trip = transactions.open('trip', (saga) =>
      Promise.all(
        ['hotel', 'car', 'flight', 'ferry'].map((what) =>
          saga.child(what, book, what, { id: what, compensate: (result) => refunds.add(result) }),
        ),
      ),
    )
    await expect(trip.run(null)).rejects.toThrow('car: book car was rolled back: no cars')
    expect([[...booked.values()].sort(), [...refunds]]).toEqual([
      ['ferry', 'hotel'],
      ['hotel', 'ferry'],
    ])
    expect(await book.status('flight')).toMatchObject({ state: 'aborted', error: 'its parent cancelled it' })
  },
)

crashing(
  'a child that loses a race is cancelled, and a step with its id gets that outcome',
  async ({ althing, sleep }) => {
    const slow = althing.workflows.open('slow', (saga) => saga.waitFor('never'))
    const parent = althing.workflows.open('parent', async (saga) => {
      await saga.race({ done: saga.child('try', slow, null, { id: 'x' }), late: saga.sleep('limit', '1h') })
      return await saga.child('try', slow, null, { id: 'x' }).catch(({ message }: Error) => message)
    })
    expect(await parent.run(null)).toBe('try#2: slow x was rolled back: its parent cancelled it')
    await sleep('1m')
    expect((await slow.status('x')).state).toBe('aborted')
  },
)

crashing('a store transaction and its compensation take effect exactly once', async ({ althing }) => {
  const pay = althing.workflows.open('pay', async (saga, isRefunded: boolean) => {
    await saga.transaction(
      'debit',
      async (data) => data.put('balance', Number(await data.get('balance')) - 30),
      { compensate: async (data) => data.put('balance', Number(await data.get('balance')) + 30) },
    )
    if (isRefunded) throw reject('refunded')
  })
  await althing.store.put('balance', 100)
  await Promise.allSettled([pay.run(false), pay.run(true), pay.run(false)])
  expect((await althing.store.get('balance'))?.value).toBe(40)
})

crashing('a long step goes on from its last heartbeat, and hears of a cancellation', async ({ althing }) => {
  const seen: unknown[] = []
  const copy = althing.workflows.open('copy', (saga) =>
    saga.step(
      'rows',
      async ({ progress, heartbeat, signal }) => {
        seen.push(progress)
        if (progress === undefined) throw (heartbeat(500), new Error('connection lost'))
        await copy.cancel('1')
        heartbeat(600)
        await untilFired(signal)
      },
      { heartbeatTimeout: '1m' },
    ),
  )
  await expect(copy.run(null, { id: '1' })).rejects.toThrow('cancelled')
  expect(seen.at(-1)).toBe(500)
})

crashing(
  'a wait that times out past the point of no return is retried or skipped',
  async ({ althing, sleep }) => {
    const parcel = althing.workflows.open('parcel', async (saga) => {
      await saga.pointOfNoReturn()
      return await saga.waitFor('delivered', { timeout: '1d' })
    })
    for (const id of ['a', 'b']) await parcel.start(null, { id })
    await sleep('2d')
    expect([await parcel.retry('a'), await parcel.skip('b', { result: 'by hand' })]).toEqual([true, true])
    await sleep('1h')
    await parcel.signal('a', 'delivered', 'signed')
    expect([await parcel.result('a'), await parcel.result('b')]).toEqual(['signed', 'by hand'])
  },
)

crashing(
  'a forced cancellation undoes the steps on both sides of the point of no return',
  async ({ althing, sleep }) => {
    const undone = new Set<string>()
    const order = althing.workflows.open('order', async (saga) => {
      await saga.step('a', () => {}, { compensate: () => undone.add('a') })
      await saga.pointOfNoReturn()
      await saga.step('b', () => {}, { compensate: () => undone.add('b') })
      await saga.waitFor('never', { timeout: '1h' })
    })
    await order.start(null, { id: '1' })
    await sleep('1d')
    expect([await order.cancel('1'), await order.cancel('1', { force: true })]).toEqual([false, true])
    await expect(order.result('1')).rejects.toThrow('cancelled')
    expect([...undone]).toEqual(['b', 'a'])
  },
)

crashing(
  'terminate ends a saga and its children, frees locks and undoes nothing',
  async ({ althing, sleep }) => {
    const { transactions } = althing
    const undone: unknown[] = []
    const child = transactions.open('child', async (saga) => {
      await saga.lock('room')
      await saga.step('book', () => 1, { compensate: (result) => undone.push(result) })
      await saga.waitFor('never')
    })
    const parent = transactions.open('parent', (saga) => saga.child('stay', child, null, { id: 'c' }))
    await parent.start(null, { id: 'p' })
    await sleep('1m')
    await child.signal('c', 'other')
    expect([await parent.terminate('p', { reason: 'fraud' }), await parent.terminate('p')]).toEqual([
      true,
      false,
    ])
    await expect(parent.result('p')).rejects.toThrow('parent p was terminated: fraud')
    expect([(await child.status('c')).state, undone]).toEqual(['terminated', []])
  },
)

crashing('a restart keeps earlier results, and gives later steps new keys', async ({ althing }) => {
  const [prices, mails] = [new Set<string>(), new Set<string>()]
  const order = althing.workflows.open('order', async (saga) => {
    const drawn = saga.random()
    await saga.step('price', ({ key }) => prices.add(key) && 'x'.repeat(3_000))
    await saga.step('mail', ({ key }) => void mails.add(key))
    return drawn
  })
  const drawn = await order.run(null, { id: '1' })
  await expect(order.restart('1', { step: 'mial' })).rejects.toThrow('such as price, mail')
  await order.restart('1', { step: 'mail' })
  expect([await order.result('1'), prices.size, mails.size]).toEqual([drawn, 1, 2])
})

crashing('a step never runs twice under one attempt number', async ({ althing }) => {
  const attempts: string[] = []
  const order = althing.workflows.open('order', async (saga) => {
    for (const name of ['a', 'b']) await saga.step(name, ({ attempt }) => attempts.push(name + attempt))
  })
  await order.run(null)
  expect(attempts).toEqual([...new Set(attempts)])
})

test('a restart refuses to keep a step that was compensated', () =>
  testWorkflow(async ({ althing }) => {
    let isSoldOut = true
    const order = althing.workflows.open('order', async (saga) => {
      await saga.step('charge', () => {}, { compensate: () => {} })
      await saga.step('ship', () => (isSoldOut ? Promise.reject(reject('sold out')) : 'shipped'))
    })
    await expect(order.run(null, { id: '1' })).rejects.toThrow('sold out')
    isSoldOut = false
    await expect(order.restart('1', { step: 'ship' })).rejects.toThrow('"charge" was compensated')
    await order.restart('1', { step: 'charge' })
    await order.result('1')
  }))

type Body = (saga: WorkflowContext) => Promise<unknown>
const steps =
  (...names: string[]): Body =>
  async (saga) => {
    for (const name of names) await (name === 'go' ? saga.waitFor(name) : saga.step(name, () => name))
  }

// A skip is offered only if it repeats nothing.
test.each<[string, Body, string]>([
  ['renamed', steps('bill', 'go'), 'step "charge", but the code asks for "bill" instead'],
  ['inserted', steps('check', 'charge', 'go'), 'step "charge", but the code asks for "check" instead'],
  ['removed', steps('go'), 'step "charge", but the code does not reach it'],
  ['returned early', steps('charge'), 'step "go", but the code does not reach it'],
  ['made a sleep', (saga) => saga.sleep('charge', 1), '"charge" as a step, but the code makes it a sleep'],
])(
  'code with a step %s suspends the saga until it is rolled back, and a replay finds it',
  (change, changed, text) =>
    testWorkflow(async ({ althing, sleep }) => {
      const original = steps('charge', 'go', 'ship')
      let body = original
      const order = althing.workflows.open('order', (saga) => body(saga))
      await order.start(null, { id: '7' })
      await sleep('1m')
      const history = JSON.parse(JSON.stringify(await order.history('7'))) as never
      await replayWorkflow(original, history)
      await expect(replayWorkflow(changed, [history])).rejects.toThrow(text)
      body = changed
      await order.signal('7', 'go')
      await sleep('5m')
      expect(await order.status('7')).toMatchObject({
        parked: expect.stringContaining(text),
        steps: [{ name: 'charge' }, { name: 'go', state: 'waiting' }],
        actions: ['cancel', 'retry', ...(['removed', 'returned early'].includes(change) ? ['skip'] : [])],
      })
      body = original
      await sleep('2m')
      await order.result('7')
    }),
)

crashing(
  'a patch applies to new sagas only, and skip accepts a change without one',
  async ({ althing, sleep }) => {
    let body = steps('charge', 'go')
    const order = althing.workflows.open('order', (saga) => body(saga))
    const ran = async (id: string) => {
      await order.result(id)
      return (await order.status(id)).steps.map(({ name }) => name).join()
    }
    for (const id of ['old', 'skipped']) await order.start(null, { id })
    await sleep('1m')
    body = (saga) => steps(...(saga.patched('check') ? ['check'] : []), 'charge', 'go')(saga)
    await order.start(null, { id: 'new' })
    await sleep('1m')
    for (const id of ['old', 'new']) await order.signal(id, 'go')
    expect([await ran('old'), await ran('new')]).toEqual(['charge,go', 'check,charge,go'])
    body = steps('check', 'charge', 'go')
    await replayWorkflow(body, await order.history('new'))
    await order.signal('skipped', 'go')
    await sleep('1m')
    expect(await order.skip('skipped')).toBe(true)
    expect(await ran('skipped')).toBe('charge,go,check')
  },
)

test('search finds sagas by name, state and age, page by page', () =>
  testWorkflow(async ({ althing, sleep }) => {
    const { transactions } = althing
    const body = (saga: WorkflowContext, name: string) =>
      name === 'waits'
        ? saga.waitFor('go')
        : saga.step(name, () => name === 'ok' || Promise.reject(reject('no')))
    const [a, b] = [transactions.open('a', body), transactions.open('a/b', body)]
    await a.start('waits', { id: 'old' })
    await sleep('2h')
    for (const id of ['waits', 'ok', 'fails']) await Promise.all([a.start(id, { id }), b.start(id, { id })])
    await sleep('1m')
    const ids = async (query: Parameters<typeof transactions.search>[0]) => {
      const found: string[] = []
      let cursor: string | undefined
      do {
        const page = await transactions.search({ ...query, limit: 2, cursor })
        found.push(...page.runs.map(({ name, id }) => `${name} ${id}`))
        cursor = page.cursor
      } while (cursor !== undefined)
      return found
    }
    expect(await ids({ name: 'a' })).toEqual(['a old', 'a waits', 'a fails', 'a ok'])
    expect(await ids({ state: 'aborted' })).toEqual(['a/b fails', 'a fails'])
    expect(await ids({ olderThan: '1h' })).toEqual(['a old'])
    expect(await ids({ state: 'open', newerThan: '1h', name: 'a' })).toEqual(['a waits'])
  }))

test('a test names the crash that breaks its invariant, and a saga that cannot end', async () => {
  const chargesTwice = async ({ althing }: WorkflowTest) => {
    let charges = 0
    await althing.workflows.open('order', (saga) => saga.step('charge', () => ++charges)).run(null)
    expect(charges).toBe(1)
  }
  await testWorkflow(chargesTwice)
  // A step that seems slow, as on a busy machine, is saved before it ends.
  await expect(testWorkflow(chargesTwice, { crashes: true })).rejects.toThrow(
    /crash before commit 1 \((the end of order|order at "charge")\)/,
  )
  await expect(
    testWorkflow(({ althing }) =>
      althing.workflows.open('a', (saga) => saga.waitFor('go')).run(null, { id: '1' }),
    ),
  ).rejects.toThrow('a 1 never ends, since it stays at "go"')
})

test("time stands still for the user's jobs, unless they wait for a saga", () =>
  testWorkflow(async ({ althing }) => {
    const queue = althing.queues.open<string>('checks')
    const slow = althing.workflows.open('slow', (saga) => saga.sleep('think', '10m').then(() => 'ok'))
    const order = althing.workflows.open('order', async (saga) => {
      await saga.transaction('ask', async (data) => {
        data.add(await queue.writes(saga.id))
      })
      return await saga.waitFor('checked', { timeout: '1h' })
    })
    queue.process(async ({ data }) => {
      await new Promise((resolve) => setTimeout(resolve, 300))
      await order.signal(data, 'checked', await slow.run(null))
    })
    expect(await order.run(null)).toBe('ok')
  }))
