// Handlers for signals and updates, conditions, and tags that change.
import { expect, test } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { replayWorkflow, testWorkflow } from '../../programs/testing/workflows/index.ts'
import { transactionsPrefix } from './adapters/keys/run-keys.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const id = '1'
/** With these pauses, an outage shows within a minute. */
const briefly = { backoff: { first: '5s', max: '5s' } } as const

const wallet =
  (limit: number, booked = new Map<string, number>()) =>
  async (workflow: WorkflowContext) => {
    let [balance, isClosed] = [0, false]
    const deposit = async (cents: number) => {
      const before = balance
      await workflow.step('book', ({ key }) => void booked.set(key, cents))
      return (balance = before + cents)
    }
    workflow.onUpdate('deposit', deposit, { validate: (cents) => cents <= limit })
    workflow.onSignal('gift', deposit)
    workflow.onSignal('close', () => (isClosed = true))
    await workflow.until('closed', () => isClosed)
    return balance
  }

test('handlers run one at a time, in order of arrival, through a crash at every commit', () =>
  testWorkflow(
    async ({ althing }) => {
      const booked = new Map<string, number>()
      const wallets = althing.workflows.open('wallet', wallet(100, booked))
      await wallets.start(null, { id })
      for (const cents of [1, 2]) await wallets.signal(id, 'gift', cents)
      expect(await wallets.update(id, 'deposit', 10)).toBe(13)
      await expect(wallets.update(id, 'deposit', 101)).rejects.toThrow('validator')
      await wallets.signal(id, 'gift', 20)
      await wallets.signal(id, 'close')
      expect([await wallets.result(id), [...booked.values()]]).toEqual([33, [1, 2, 10, 20]])
    },
    { crashes: true },
  ))

test('a validator sees only new updates, and a refusal costs no step', async () => {
  const history = await simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    await deploy(wallet(100)).start(null, { id })
    await runs.update(id, 'deposit', 80)
    const { steps } = await runs.status(id)
    await expect(runs.update(id, 'deposit', 900)).rejects.toMatchObject({ code: 'failed' })
    expect((await runs.status(id)).steps).toHaveLength(steps.length)
    deploy(wallet(10))
    expect(await runs.update(id, 'deposit', 5)).toBe(85)
    deploy(wallet(1_000))
    expect(await runs.update(id, 'deposit', 5)).toBe(90)
    return await runs.history(id)
  })
  await replayWorkflow(wallet(0), JSON.parse(JSON.stringify(history)))
})

test('a validator sees the earlier updates, also those that came at the same time', () =>
  simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    await deploy(async (workflow) => {
      let seats = 2
      const book = async () => {
        await workflow.step('pay', () => {})
        await workflow.sleep('settle', '1s')
        return --seats
      }
      workflow.onUpdate('book', book, { validate: () => seats > 0 })
      await workflow.waitFor('end')
    }).start(null, { id })
    const replies = await Promise.all([1, 2, 3, 4].map(() => runs.update(id, 'book').catch(() => 'full')))
    expect(replies.map(String).sort()).toEqual(['0', '1', 'full', 'full'])
  }))

test.each([
  ['retrying', 0],
  ['running', 20_000],
])('a handler runs while a step is %s', (_, stepMs) =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      let address = 'nowhere'
      workflow.onUpdate<string>('move', (to) => (address = to))
      return await workflow.step('ship', async () => {
        await settle(stepMs)
        if (address === 'nowhere') throw new Error('unknown address')
        return address
      })
    }).start(null, { id })
    await settle(5_000)
    expect(await runs.update(id, 'move', 'Oslo', { timeout: '2s' })).toBe('Oslo')
    expect(await runs.result(id)).toBe('Oslo')
  }),
)

test('the function does not continue as new during the steps of a handler', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    let attempts = 0
    await deploy(async (workflow, carried: number) => {
      if (carried > 0) return carried
      let total = 0
      workflow.onSignal<number>('add', async (cents) => {
        await workflow.step('book', () => (++attempts < 5 ? Promise.reject(new Error('down')) : undefined))
        total += cents
      })
      await workflow.race({ due: workflow.sleep('month', '5s'), early: workflow.waitFor('early') })
      return await workflow.continueAsNew(total)
    }).start(0, { id })
    await runs.signal(id, 'add', 7).then(() => settle(6_000))
    await runs.signal(id, 'early')
    expect(await runs.result(id)).toBe(7)
    expect((await runs.status(id)).unresolved).toEqual([{ name: 'early', reason: 'unread-signal' }])
  }))

test.each(['is retried', 'is retried in a child', 'sleeps in a child'])(
  'rent is charged while the work of a signal handler %s',
  (how) =>
    simulate(async (app) => {
      const { runs, service, deploy, settle } = deployBed(app)
      const charged: number[] = []
      let isDown = true
      const send = () => (isDown ? Promise.reject(new Error('the mail service is down')) : undefined)
      const mails = service.open('mail', (workflow) =>
        how === 'sleeps in a child' ? workflow.sleep('later', '7m') : workflow.step('send', send, briefly),
      )
      await deploy(async (workflow) => {
        const confirmed: string[] = []
        workflow.onSignal<string>('email', async (email) => {
          await (how === 'is retried'
            ? workflow.step('mail', send, briefly)
            : workflow.child('mail', mails, null))
          confirmed.push(email)
        })
        for (const month of [1, 2, 3]) {
          await workflow.sleep('month', '2m')
          await workflow.step('rent', () => void charged.push(month))
        }
        return confirmed
      }).start(null, { id })
      await runs.signal(id, 'email', 'a@example.com')
      await settle(130_000)
      expect(charged).toEqual([1])
      // A second message waits behind the first, and holds up nothing either.
      await runs.signal(id, 'email', 'b@example.com')
      await settle(240_000)
      expect(charged).toEqual([1, 2, 3])
      isDown = false
      // The result still has the changes of both.
      expect(await runs.result(id)).toEqual(['a@example.com', 'b@example.com'])
    }),
)

test.each([
  ...['is slow', 'is slow in a child', 'fails three times'].flatMap((how) => [
    ['signal', how],
    ['update', how],
  ]),
  ...['is in an outage', 'is in an outage in a child', 'sleeps'].map((how) => ['update', how]),
])('a deadline does not overtake the handler of a %s whose work %s', (kind, how) =>
  simulate(async (app) => {
    const { runs, service, deploy, settle } = deployBed(app)
    let failuresLeft = how.includes('outage') ? 12 : how.includes('fails') ? 3 : 0
    const check = async () => {
      await settle(how.includes('slow') ? 330_000 : 2_000)
      if (failuresLeft-- > 0) throw new Error('down')
    }
    const checks = service.open('check', (workflow) => workflow.step('check', check, briefly))
    await deploy(async (workflow) => {
      let pledges = 0
      workflow[kind === 'signal' ? 'onSignal' : 'onUpdate']('pledge', async () => {
        if (how === 'sleeps') await workflow.sleep('poll', '1m')
        await (how.includes('child')
          ? workflow.child('check', checks, null)
          : workflow.step('check', check, briefly))
        pledges += 1
      })
      await workflow.sleep('funding', '3s')
      const all = pledges
      return await workflow.step('capture', () => all)
    }).start(null, { id })
    await (kind === 'signal' ? runs.signal(id, 'pledge') : runs.update(id, 'pledge', null, { timeout: '1h' }))
    expect(await runs.result(id)).toBe(1)
  }),
)

test.each([
  ['update', 'on update raise', 1],
  ['signal', undefined, 5],
])('the status says whether the failing handler of a %s pauses the main function', (kind, pausedBy, paid) =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    let [isDown, charges] = [true, 0]
    await deploy(async (workflow) => {
      workflow[kind === 'signal' ? 'onSignal' : 'onUpdate']('raise', () =>
        workflow.step('letter', () => isDown && Promise.reject(new Error('down')), briefly),
      )
      for (let month = 0; month < 5; month++) {
        await workflow.step('charge', () => void charges++)
        await workflow.sleep('month', '10s')
      }
      await workflow.waitFor('notice')
    }).start(null, { id })
    await settle()
    void (kind === 'signal' ? runs.signal(id, 'raise') : runs.update(id, 'raise', 1).catch(() => {}))
    await settle()
    expect(await runs.status(id)).toMatchObject({ runState: 'running', pausedBy: `on ${kind} raise` })
    await settle(150_000)
    const status = await runs.status(id)
    expect([status.runState, status.pausedBy, charges]).toEqual(['parked', pausedBy, paid])
    expect(status.parked?.includes('paused until "on update raise" ends')).toBe(kind === 'update')
    isDown = false
    await runs.retry(id).then(() => settle(60_000))
    expect([(await runs.status(id)).pausedBy, charges]).toEqual([undefined, 5])
  }),
)

test('a handler in an outage holds up neither a condition nor its timeout, through a crash at every commit', () =>
  testWorkflow(
    async ({ althing, now, sleep }) => {
      const backAtMs = now() + 3_600_000
      const mail = () => (now() < backAtMs ? Promise.reject(new Error('down')) : undefined)
      const orders = althing.workflows.open('order', async (workflow) => {
        let [isPaid, isMailed] = [false, false]
        workflow.onSignal('paid', async () => {
          isPaid = true
          await workflow.step('receipt', mail, { backoff: { first: '2h', max: '2h' } })
          isMailed = true
        })
        await workflow.until('paid', () => isPaid)
        await workflow.until('returned', () => false, { timeout: '10m' }).catch(() => {})
        const wasLate = await workflow.step('close', () => now() >= backAtMs)
        return { wasLate, isMailed }
      })
      await orders.start(null, { id })
      await orders.signal(id, 'paid').then(() => sleep('1m'))
      expect(await orders.result(id)).toEqual({ wasLate: false, isMailed: true })
    },
    { crashes: true },
  ))

test('a timer waits for a quick handler, and for the messages behind it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      let credit = 0
      workflow.onSignal<number>('transfer', async (cents) => {
        await workflow.step('book', () => settle(2_000))
        credit += cents
      })
      await workflow.sleep('month', '1s')
      const due = 1_000 - credit
      return await workflow.step('rent', () => due)
    }).start(null, { id })
    for (const cents of [100, 200, 300]) await runs.signal(id, 'transfer', cents)
    expect(await runs.result(id)).toBe(400)
  }))

test('a sleep does not beat a signal that waits behind a slow handler', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    let isDown = true
    await deploy(async (workflow) => {
      workflow.onSignal('note', () =>
        workflow.step('mail', () => isDown && Promise.reject(new Error('down'))),
      )
      const first = await workflow.race({ paid: workflow.waitFor('paid'), late: workflow.sleep('due', '1m') })
      return await workflow.step('settle', () => first.name)
    }).start(null, { id })
    for (const name of ['note', 'note', 'paid']) await runs.signal(id, name)
    await settle(120_000)
    isDown = false
    expect(await runs.result(id)).toBe('paid')
  }))

test('a handler that waits lets the function go on, and finishes before the run ends', () =>
  simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    await deploy(async (workflow) => {
      let price: number | undefined
      workflow.onUpdate('price', async () => {
        await workflow.until('priced', () => price !== undefined)
        await workflow.sleep('a moment', '1s')
        return price
      })
      await workflow.sleep('think', '5s')
      price = 9
    }).start(null, { id })
    expect(await runs.update(id, 'price')).toBe(9)
    await runs.result(id)
  }))

test('an error of a handler refuses its update, and leaves no trace unless it is a verdict', () =>
  simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    await deploy(async (workflow) => {
      let count = 0
      workflow.onUpdate<string>('do', async (what) => {
        workflow.setState(++count)
        if (what === 'throw') throw new Error('half done')
        if (what === 'reject') throw reject('no')
        if (what === 'step') await workflow.step('charge', () => Promise.reject(reject('declined')))
        return count
      })
      await workflow.waitFor('end')
    }).start(null, { id })
    for (const [what, error] of Object.entries({ throw: 'half done', reject: 'no', step: 'declined' }))
      await expect(runs.update(id, 'do', what)).rejects.toThrow(error)
    expect(await runs.update(id, 'do', 'count')).toBe(3)
  }))

test('a malformed signal parks the run, and skip drops it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle, stateOf } = deployBed(app)
    await deploy(async (workflow) => {
      const names: string[] = []
      workflow.onSignal<{ name: string }>('add', ({ name }) => names.push(name))
      await workflow.until('two', () => names.length === 2)
      return names
    }).start(null, { id })
    for (const value of [{ name: 'a' }, null, { name: 'b' }]) await runs.signal(id, 'add', value)
    await settle()
    expect([await stateOf(), await runs.skip(id)]).toEqual(['parked', true])
    expect(await runs.result(id)).toEqual(['a', 'b'])
  }))

test('a deploy may add a handler, but not remove one that has run', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (hasHandler: boolean) => async (workflow: WorkflowContext) => {
      if (hasHandler) workflow.onSignal('note', (note) => workflow.setState(note))
      await workflow.waitFor('end')
    }
    await deploy(code(false)).start(null, { id })
    await runs.signal(id, 'note', 'early').then(() => settle())
    deploy(code(true))
    await runs.signal(id, 'other').then(() => settle())
    expect(await runs.state(id)).toBe('early')
    deploy(code(false))
    await runs.signal(id, 'end').then(() => settle())
    expect((await runs.status(id)).parked).toContain('the history has step "on signal note"')
  }))

test('a condition times out, joins a race, and may not be async', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      const code = await workflow.until('never', () => false, { timeout: '1s' }).catch((error) => error.code)
      const first = await workflow.race({
        a: workflow.until('no', () => false),
        b: workflow.until('yes', () => true),
      })
      workflow.setState([code, first.name])
      await workflow.until('async', async () => false)
    }).start(null, { id })
    await settle()
    expect(await runs.state(id)).toEqual(['timeout', 'b'])
    expect((await runs.status(id)).parked).toContain('must not be async')
  }))

test('a restart delivers the taken messages again, in order, except refused ones', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (limit: number) => async (workflow: WorkflowContext) => {
      const seen: unknown[] = []
      workflow.onUpdate<number>('add', (value) =>
        value > limit ? Promise.reject(reject('too much')) : seen.push(value),
      )
      for (let i = 0; i < 40; i++) seen.push(await workflow.waitFor('next'))
      await workflow.waitFor('end')
      return [...seen, await workflow.waitFor('next')]
    }
    const numbers = Array.from({ length: 41 }, (_, i) => i)
    await deploy(code(100)).start(null, { id })
    await runs.update(id, 'add', 99)
    await expect(runs.update(id, 'add', 500)).rejects.toThrow('too much')
    for (const i of numbers) await runs.signal(id, 'next', i, { key: `key ${i}` })
    await settle()
    deploy(code(1_000))
    expect(await runs.restart(id, { dryRun: true })).toMatchObject({
      drops: ['on update add#2'],
      redelivers: { length: 41 },
    })
    for (const _ of [1, 2]) await runs.restart(id)
    expect(await runs.sendSignal(id, 'next', 0, { key: 'key 0' })).toBe('duplicate')
    await runs.signal(id, 'end')
    expect(await runs.result(id)).toEqual([99, ...numbers])
  }))

test("a signal's key holds for the next run of the id, and an update's only through continueAsNew", () =>
  simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    const plans = deploy(async (workflow, plan: string) => {
      await (await workflow.waitForUpdate('confirm')).reply(plan)
      await workflow.waitFor('paid')
      if (plan === 'basic') await workflow.continueAsNew('renewed')
    })
    const send = async (key: string) => [
      await runs.update(id, 'confirm', 0, { key }),
      await runs.sendSignal(id, 'paid', 0, { key }),
    ]
    await plans.start('basic', { id })
    expect([await send('a'), await send('a'), await send('b')]).toEqual([
      ['basic', 'accepted'],
      ['basic', 'duplicate'],
      ['renewed', 'accepted'],
    ])
    await runs.result(id)
    await plans.start('pro', { id, replaceEnded: true })
    expect([await send('a'), await send('a')]).toEqual([
      ['pro', 'duplicate'],
      ['pro', 'duplicate'],
    ])
    expect(await runs.sendSignal(id, 'paid', 0, { key: 'c' })).toBe('accepted')
  }))

test('setTags replaces its own tags, and a replay shows no older ones', () =>
  simulate(async (app) => {
    const { runs, service, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      for (const phase of ['new', 'packing', 'sent']) {
        workflow.setTags([`phase:${phase}`])
        if (phase !== 'sent') await workflow.waitFor('next')
      }
    }).start(null, { id, tags: ['web'] })
    const found = async () => {
      const tags = ['web', 'phase:new', 'phase:packing', 'phase:sent']
      const pages = await Promise.all(tags.map((tag) => service.search({ tags: [tag] })))
      return tags.filter((_, i) => pages[i]?.runs.length === 1)
    }
    for (const phase of ['new', 'packing', 'sent']) {
      await settle()
      expect([await found(), (await runs.status(id)).tags]).toEqual([
        ['web', `phase:${phase}`],
        ['web', `phase:${phase}`],
      ])
      await runs.signal(id, 'next')
    }
  }))

test('a key holds while its run is open, also past keepFor', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const wallets = deploy(wallet(100), { keepFor: '1m' })
    await wallets.start(null, { id })
    const send = () =>
      Promise.all(['gift', 'unread'].map((name) => runs.sendSignal(id, name, 1, { key: 'a' })))
    expect(await send()).toEqual(['accepted', 'accepted'])
    await runs.update(id, 'deposit', 10, { key: 'a' })
    await settle(600_000)
    expect(await send()).toEqual(['duplicate', 'duplicate'])
    await expect(runs.update(id, 'deposit', 10, { key: 'a' })).rejects.toThrow('the reply has expired')
    expect(await runs.update(id, 'deposit', 20, { key: 'b' })).toBe(31)
  }))

test('an update that a validator has refused can be sent again with its key, and counts once', () =>
  simulate(async (app) => {
    const { runs, deploy } = deployBed(app)
    await deploy(wallet(100)).start(null, { id })
    const deposit = (cents: number) => runs.update(id, 'deposit', cents, { key: 'a' })
    for (const cents of [900, 800]) await expect(deposit(cents)).rejects.toThrow('validator')
    expect(await Promise.all([deposit(90), deposit(90)])).toEqual([90, 90])
    expect([await deposit(90), await runs.update(id, 'deposit', 1)]).toEqual([90, 91])
  }))

test('a wait that a resume repeats takes its key again, once', () =>
  simulate(async (app) => {
    const { runs, deploy, settle, stateOf } = deployBed(app)
    let failures = 2
    await deploy(async (workflow) => {
      const cents = await workflow.waitFor('paid')
      await workflow.step('ship', () => (failures-- > 0 ? Promise.reject(reject(new Error('no'))) : 0))
      return cents
    }).start(null, { id })
    const pay = (cents: number) => runs.sendSignal(id, 'paid', cents, { key: 'a' })
    for (const cents of [1, 2]) {
      expect([await pay(cents), await pay(cents)]).toEqual(['accepted', 'duplicate'])
      await settle()
      expect(await stateOf()).toBe('failed')
      await runs.resume(id, { repeat: ['paid'] })
    }
    expect([await pay(3), await pay(3), await runs.result(id)]).toEqual(['accepted', 'duplicate', 3])
  }))

test('the tags of a step outlast a replay, and those of a cleanup a cancellation', () =>
  simulate(async (app) => {
    const { runs, service, deploy, settle } = deployBed(app)
    const orders = async (workflow: WorkflowContext) => {
      workflow.defer('close', () => workflow.setTags(['closed']))
      workflow.setTags(['new'])
      await workflow.step('pack', () => workflow.setTags(['packed']))
      await workflow.waitFor('next')
      await workflow.waitFor('next')
      workflow.setTags(['sent'])
      await workflow.waitFor('never')
    }
    await deploy(orders).start(null, { id })
    const next = () => runs.signal(id, 'next')
    const changes = { packed: next, sent: next, closed: () => runs.cancel(id) }
    for (const [tag, change] of Object.entries(changes)) {
      await settle()
      deploy(orders)
      await change()
      await settle()
      const found = await service.search({ tags: [tag] })
      expect([(await runs.status(id)).tags, found.runs.length]).toEqual([[tag], 1])
    }
  }))

test.each<[string, (workflow: WorkflowContext, isBack: () => boolean) => Promise<unknown>]>([
  ['its timeout', (workflow, isBack) => workflow.until('back', isBack, { timeout: '1m' })],
  [
    'a sleep',
    async (workflow, isBack) => {
      const { name } = await workflow.race({
        back: workflow.until('back', isBack),
        late: workflow.sleep('late', '1m'),
      })
      if (name === 'late') throw reject(new Error('late'))
    },
  ],
])('a message behind a working handler is in time for a condition with %s', async (_, wait) => {
  for (const isRetried of [false, true])
    await simulate(async (app) => {
      const { runs, deploy, settle } = deployBed(app)
      let [isDown, attempts] = [true, 0]
      const record = async () => {
        attempts += 1
        if (!isRetried) await settle(90_000)
        else if (isDown) throw new Error('down')
      }
      await deploy(async (workflow) => {
        let isBack = false
        workflow.onSignal('damage', () => workflow.step('record', record))
        workflow.onSignal('return', () => (isBack = true))
        return await wait(workflow, () => isBack).then(() => 'in time')
      }).start(null, { id })
      await runs.signal(id, 'damage').then(() => settle())
      await runs.signal(id, 'return').then(() => settle(120_000))
      isDown = false
      expect([await runs.result(id), attempts > 1]).toEqual(['in time', isRetried])
    })
})

test('a validator sees the present time, and any falsy result but undefined refuses', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      const dueMs = workflow.now() + 60_000
      workflow.onUpdate('extend', () => 'ok', { validate: (days) => days && workflow.now() < dueMs })
      await workflow.waitFor('end')
    }).start(null, { id })
    const extend = (days: number) => runs.update(id, 'extend', days).catch(() => 'refused')
    expect([await extend(1), await extend(0)]).toEqual(['ok', 'refused'])
    await settle(120_000)
    expect(await extend(1)).toBe('refused')
  }))

test('continueAsNew beside a waiting handler needs a function, and then carries its change', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const rental = (isLazy: boolean) => async (workflow: WorkflowContext, days: number) => {
      if (days > 30) return days
      workflow.onSignal<number>('extend', async (more) => {
        await workflow.waitFor('paid')
        days += more
      })
      await workflow.sleep('month', '10s')
      return await workflow.continueAsNew(isLazy ? () => days : days)
    }
    await deploy(rental(false)).start(30, { id })
    await runs.signal(id, 'extend', 5).then(() => settle(20_000))
    expect((await runs.status(id)).parked).toContain('continueAsNew(() => input)')
    deploy(rental(true))
    await runs.signal(id, 'paid')
    expect(await runs.result(id)).toBe(35)
  }))

test('a handler that now rejects a signal which it has handled parks the run', async () => {
  const bonuses = (limit: number) => async (workflow: WorkflowContext) => {
    workflow.onSignal<number>(
      'bonus',
      (cents) => cents > limit && Promise.reject(reject(new Error('too high'))),
    )
    await workflow.waitFor('end')
  }
  const history = await simulate(async (app) => {
    const { runs, deploy, settle, stateOf } = deployBed(app)
    await deploy(bonuses(100)).start(null, { id })
    await runs.signal(id, 'bonus', 50).then(() => settle())
    const before = await runs.history(id)
    deploy(bonuses(10))
    await runs.signal(id, 'other').then(() => settle())
    expect((await runs.status(id)).parked).toContain('on signal bonus had finished before: too high')
    deploy(bonuses(100))
    await runs.signal(id, 'bonus', 500).then(() => settle(60_000))
    expect(await stateOf()).toBe('failed')
    return before
  })
  await expect(replayWorkflow(bonuses(10), JSON.parse(JSON.stringify(history)))).rejects.toThrow('too high')
})

test('after a restart, other messages pass one that waits for a sleep, and a forgotten cleanup is listed', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      let salary = 0
      workflow.defer('revoke', () => {})
      workflow.onUpdate<number>('raise', (cents) => (salary += cents))
      workflow.onUpdate('salary', () => salary)
      await workflow.sleep('probation', '10m')
      await workflow.waitFor('end')
    }).start(null, { id })
    await settle(660_000)
    await runs.update(id, 'raise', 5)
    await runs.restart(id)
    const raised = runs.update(id, 'raise', 1, { timeout: '1h' })
    await settle()
    expect([await runs.update(id, 'salary'), await raised]).toEqual([0, 6])
    await runs.signal(id, 'end').then(() => runs.result(id))
    expect((await runs.status(id)).unresolved).toEqual([{ name: 'revoke', reason: 'skipped-cleanup' }])
  }))

test('an upgrade wakes a run, so that a new handler takes the signals that have waited', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy((workflow) => workflow.waitFor('end')).start(null, { id })
    await runs.signal(id, 'note', 'hello').then(() => settle())
    deploy((workflow) => {
      workflow.onSignal('note', (text) => workflow.setState(text))
      return workflow.waitFor('end')
    })
    await runs.upgrade(id).then(() => settle())
    expect(await runs.state(id)).toBe('hello')
  }))

test('a wait does not overtake earlier messages for handlers, nor time out behind them', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      const documents: string[] = []
      workflow.onSignal<string>('add', async (name) =>
        documents.push(await workflow.step('scan', () => settle(1_000).then(() => name))),
      )
      await workflow.waitFor('close', { timeout: '2s' })
      return [...documents]
    }).start(null, { id })
    for (const name of 'abcd') await runs.signal(id, 'add', name)
    await runs.signal(id, 'close')
    expect(await runs.result(id)).toEqual([...'abcd'])
  }))

test('after a restart, a handler gets its message after the steps that came before it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(async (workflow) => {
      let cents = 0
      workflow.onUpdate<number>('adjust', (to) => (cents = to))
      await workflow.sleep('cool off', '1s')
      cents = await workflow.step('assess', () => settle(500).then(() => 900))
      await workflow.waitFor('approved')
      return cents
    }).start(null, { id })
    await settle()
    await runs.update(id, 'adjust', 500)
    await runs.signal(id, 'approved')
    expect([await runs.result(id), await runs.restart(id), await runs.result(id)]).toEqual([
      500,
      undefined,
      500,
    ])
  }))

test('a guard in a handler is false for the messages that the old code has handled', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const code = (hasFee: boolean) => async (workflow: WorkflowContext) => {
      const paid: number[] = []
      workflow.onSignal<number>('bill', (cents) =>
        paid.push(hasFee && workflow.patched('fee') ? cents - 10 : cents),
      )
      await workflow.until('three', () => paid.length === 3)
      return paid
    }
    await deploy(code(false)).start(null, { id })
    for (const _ of [1, 2, 3]) {
      await runs.signal(id, 'bill', 100).then(() => settle())
      deploy(code(true))
    }
    expect(await runs.result(id)).toEqual([100, 90, 90])
  }))

test("after a restore, a handler's steps and compensations get the keys of their own message", () =>
  testWorkflow(async ({ althing: { workflows, raw }, sleep }) => {
    let used: Record<string, string[]> = {}
    const note = (who: string, key: string) => void (used[who] ??= []).push(key)
    const mails = workflows.open('mail', (workflow, who: string) =>
      workflow.step('send', ({ key }) => note(who, key)),
    )
    const runs = workflows.open('run', async (workflow) => {
      const pledge = async (who: string) => {
        for (const _ of [1, 2])
          await workflow.step('pay', ({ key }) => note(who, key), {
            compensate: (_, { key }) => note(who, key),
          })
        await workflow.child('mail', mails, who)
      }
      workflow.onUpdate('pledge', pledge)
      workflow.onSignal('gift', pledge)
      await workflow.waitFor('end')
    })
    await runs.start(null, { id }).then(() => sleep('1m'))
    const range = prefixRange(transactionsPrefix)
    const backup = (await raw.range(range)).kvs.map(({ key, value }) => ({ op: 'put', key, value }) as const)
    const restoreAndSend = async (...names: string[]) => {
      used = {}
      await raw.txn({ then: [{ op: 'delete', ...range }] })
      await raw.txn({ then: backup })
      for (const who of names)
        await (who === 'bob' ? runs.update(id, 'pledge', who, { key: who }) : runs.signal(id, 'gift', who))
      await sleep('1m').then(() => runs.cancel(id))
      await sleep('1m')
      return used
    }
    const before = await restoreAndSend('bob', 'ada')
    const after = await restoreAndSend('eve', 'joe', 'bob')
    expect(after['bob']).toEqual(before['bob'])
    expect(new Set([before, after].flatMap((each) => Object.values(each).flat())).size).toBe(4 * 5)
    used = {}
    await runs.restart(id).then(() => sleep('1m'))
    expect(new Set([before, used].flatMap((each) => each['bob'] ?? [])).size).toBe(5 + 3)
  }))
