import { expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import {
  type App,
  eventually,
  failureOf,
  keysUnder,
  overriding,
  simulate,
  sleep,
  type TestBed,
} from '../../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Store, TxnRequest } from '../../../core/contracts/store.ts'
import { dataOf } from '../../topics/topic-bed.test-support.ts'
import { TopicService } from '../../topics/topic-service.ts'
import { actorKeys, partitionOf } from '../actor-keys.ts'
import { readLayout } from '../actor-listing.ts'
import {
  type Counter,
  hostScripted,
  idsOf,
  openCounters,
  spawnHost,
  storedCount,
  untilShared,
} from '../actors.test-support.ts'
import { planHomes } from './home-map.ts'
import { startHomes, type Wrap } from './homes.test-support.ts'

const keys = actorKeys('counters')
/** One actor of each partition. With the homes a and b, the first four are in a. */
const ids = Array.from(
  { length: 8 },
  (_, partition) => idsOf(99).find((id) => partitionOf(id, 8) === partition) as string,
)
const [inA, alsoInA, inB] = [ids[0], ids[1], ids[7]] as [string, string, string]

function withHomes(
  body: (app: App, bed: TestBed & ReturnType<typeof startHomes>) => Promise<void>,
): Promise<void> {
  return simulate((app, bed) => body(app, Object.assign(bed, startHomes(bed, ['a', 'b']))))
}

function intercepting(
  hook: (request: TxnRequest, send: () => ReturnType<Store['txn']>, home: string) => ReturnType<Store['txn']>,
): Wrap {
  return (store, home) =>
    overriding(store, { txn: (request, options) => hook(request, () => store.txn(request, options), home) })
}

const puts = ({ then = [] }: TxnRequest, text: string): boolean =>
  then.some(({ op, key }) => op === 'put' && key.includes(text))

test('a plan evens out the homes and moves only what it must', () => {
  const of = Array.from({ length: 64 }, () => 'main')
  const steps = [
    ['main,a', 32],
    ['main,a,b', 21],
    ['b,a,main', 0],
    ['a,b', 22],
    ['a,b,c,d', 32],
  ] as const
  for (const [names, count] of steps) {
    const wanted = names.split(',')
    const moved = planHomes(of, wanted).flatMap(({ to, partitions }) =>
      partitions.map((each) => (of[each] = to)),
    )
    expect(moved).toHaveLength(count)
    for (const name of wanted)
      expect(Math.abs(of.filter((each) => each === name).length - 64 / wanted.length)).toBeLessThan(1)
  }
})

test('state, collections, timers, keys and dead letters follow their partitions, and nothing stays behind', async () => {
  await withHomes(async (plain, { connect }) => {
    const app = connect(plain)
    const { counters, inside, script, host } = await hostScripted(app, {
      keepKeysFor: '1h',
      attempts: 1,
    })
    const all = [inA, inB, 'ü/名']
    let isBroken = true
    for (const id of all) {
      await counters.call(id, 'add', 1, { key: 'before' })
      await counters.tell(id, 'note', 'told', { key: 'once' })
      await counters.tell(
        id,
        'run',
        script((self) => (isBroken ? Promise.reject(new Error('broken')) : self.map('m').set('replayed', 1))),
      )
      await inside(
        id,
        (self) => (self.list('l').push(id), self.timers.set('add', { after: '3m', input: 10 })),
      )
    }
    await counters.setHomes(['a'])
    for (const id of all) await counters.call(id, 'add', 1, { key: 'between' })
    await counters.setHomes(['main', 'b'])
    await host.close()
    await sleep(app.world, 200_000)
    await counters.host()
    isBroken = false
    for (const { id } of await counters.deadLetters()) await counters.replayDeadLetter(id)
    for (const id of all) {
      await counters.tell(id, 'note', 'told', { key: 'once' })
      expect(await counters.call(id, 'add', 1, { key: 'before' })).toBe(1)
      expect(await counters.call(id, 'add', 1, { key: 'between' })).toBe(2)
      await sleep(app.world, 200)
      const read = async (self: Counter) => [
        self.state,
        await self.list('l').slice(),
        await self.map('m').get('replayed'),
      ]
      expect(await inside(id, read)).toEqual([{ count: 12, notes: ['told'] }, [id], 1])
    }
    expect(await counters.list()).toEqual(all.toSorted())
    expect(
      (await keysUnder(await app.openHome('a'), '/')).filter((key) => !/\/(home|gates)\//.test(key)),
    ).toEqual([])
  })
})

test('a slow method runs once, while its partition changes both its home and its host', async () => {
  await withHomes(async (plain, bed) => {
    let runs = 0
    const run = async (self: Counter): Promise<void> => {
      runs++
      self.tell(inB, 'note', 'late')
      await sleep(plain.world, 8_000)
      self.set('count', 1)
    }
    const counters = openCounters(bed.connect(plain), { run })
    const first = await counters.host()
    const answer = counters.call(inA, 'run', '')
    await counters.setHomes(['a'])
    const second = await spawnHost(bed, 'second', { hooks: { run }, change: bed.connect })
    const closing = first.close()
    await untilShared(plain, [second.host], [8])
    await counters.setHomes(['b'])
    expect(first.awake).toBe(1)
    await Promise.all([answer, closing])
    await eventually(plain.world, async () => expect(await counters.call(inB, 'notes')).toEqual(['late']))
    expect([runs, await counters.call(inA, 'get')]).toEqual([1, 1])
  })
})

test('while a home is down, only its own actors wait', async () => {
  await withHomes(async (plain, { connect, servers }) => {
    const counters = openCounters(connect(plain), { run: ({ token }) => token })
    await counters.setHomes(['a', 'b'])
    await counters.host({ idle: '2s' })
    const token = await counters.call(inA, 'run', '')
    await counters.call(inB, 'add', 1)
    servers[1]?.crash()
    const stuck = failureOf(counters.call(inB, 'add', 1, { key: 'stuck' }))
    const notes = idsOf(20)
    for (const [index, note] of notes.entries()) {
      for (const to of [inB, alsoInA])
        await counters.call(inA, 'pass', { to, notes: [note] }, { timeout: 500 })
      expect(
        await failureOf(counters.call(ids[6] as string, 'get', undefined, { timeout: 4_000 })),
      ).toMatchObject({ code: 'timeout' })
      expect(await counters.call(alsoInA, 'notes', undefined, { timeout: 500 })).toHaveLength(index + 1)
    }
    expect(await stuck).toMatchObject({ code: 'timeout', outcome: 'unknown' })
    servers[1]?.start()
    await eventually(plain.world, async () => expect(await counters.call(inB, 'notes')).toEqual(notes))
    expect(await counters.call(inB, 'add', 1, { key: 'stuck' })).toBe(2)
    expect(await counters.call(inA, 'run', '')).toBe(token)
  })
})

test('a keyed call counts once, though its write has waited for longer than a receipt lasts', async () => {
  await withHomes(async (plain, { connect }) => {
    let isStuck = true
    const stick = intercepting((request, send) =>
      isStuck && puts(request, `/count/${inB}`)
        ? Promise.reject(new AlthingError('timeout', 'lost', { outcome: 'unknown' }))
        : send(),
    )
    const counters = openCounters(connect(plain, stick), { keepKeysFor: '1h' })
    const add = (id: string, key: string) => counters.call(id, 'add', 1, { key, timeout: 60_000 })
    await counters.setHomes(['a', 'b'])
    await counters.host()
    await failureOf(add(inB, 'once'))
    await sleep(plain.world, 60_000)
    const repeat = add(inB, 'once')
    // The delivery of this tell is a write that the home answers, so the host lets the repeat in.
    await counters.call(inA, 'pass', { to: ids[6] as string, notes: ['x'] })
    await sleep(plain.world, 3_000)
    isStuck = false
    expect([await repeat, await counters.call(inB, 'get')]).toEqual([1, 1])
  })
})

test.for(['/count/', '/heard/'])("a former host's delayed write of %s changes nothing", async (text) => {
  await withHomes(async (plain, bed) => {
    const app = bed.connect(plain)
    const held: [TxnRequest, string][] = []
    const hold = intercepting((request, send, home) =>
      puts(request, text) ? new Promise(() => held.push([request, home])) : send(),
    )
    // Without the sweep of its gates, only the fence stops it.
    const keepGates = intercepting((request, send) =>
      request.then?.some(({ op, key }) => op === 'delete' && key.startsWith(keys.gates))
        ? Promise.reject(new AlthingError('timeout', 'lost'))
        : send(),
    )
    const counters = openCounters(bed.connect(plain, keepGates))
    await counters.setHomes(['a', 'b'])
    await spawnHost(bed, 'first', { change: (own) => bed.connect(own, hold) })
    const act = (note: string) =>
      Promise.all([counters.call(inA, 'add', 1), counters.call(inA, 'pass', { to: inB, notes: [note] })])
    const first = act('x')
    await eventually(app.world, () => expect(held).toHaveLength(1))
    bed.process('first').crash()
    await counters.host()
    await first
    await act('y')
    await sleep(app.world, 1_000)
    for (const [request, home] of held) await (await app.openHome(home)).txn(request)
    await sleep(app.world, 1_000)
    expect([await storedCount(await app.openHome('a'), inA), await counters.call(inB, 'notes')]).toEqual([
      2,
      ['x', 'y'],
    ])
  })
})

/** Kills a mover just before its nth write, and delivers that write after the move. False if the move needs fewer. */
async function killMoverAt(nth: number): Promise<boolean> {
  let held: [TxnRequest, string] | undefined
  await withHomes(async (plain, bed) => {
    const app = bed.connect(plain)
    const counters = openCounters(app, { partitions: 1 })
    await counters.host({ idle: 50 })
    let [writes, count, isOver] = [0, 0, false]
    const add = async () => expect(await counters.call('x', 'add', 1)).toBe(++count)
    const hold = intercepting((request, send, home) =>
      puts(request, '') && ++writes === nth ? new Promise(() => (held = [request, home])) : send(),
    )
    await add()
    const mover = bed.spawn('mover', async (own) => {
      await openCounters(bed.connect(own, hold), { partitions: 1 }).setHomes(['a'])
      isOver = true
    })
    const killed = eventually(app.world, () => expect(isOver || held !== undefined).toBe(true)).then(() =>
      mover.crash(),
    )
    while (mover.isRunning) await add()
    await killed
    await add()
    await counters.setHomes(['a'])
    await add()
    if (held !== undefined) await failureOf((await app.openHome(held[1])).txn(held[0]))
    expect([await storedCount(app.store, 'x'), await storedCount(await app.openHome('a'), 'x')]).toEqual([
      undefined,
      count,
    ])
    expect([
      await keysUnder(app.store, keys.fence(0)),
      (await readLayout(app.store, 'counters')).homes?.move,
    ]).toEqual([[], undefined])
  })
  return held !== undefined
}

test('a move survives a kill before any of its writes', async () => {
  let nth = 1
  while (await killMoverAt(nth)) nth += effort(3, 1)
  expect(nth).toBeGreaterThan(20)
})

test('a move carries the writes and deletions that follow its scan', async () => {
  await withHomes(async (plain, { connect }) => {
    const app = connect(plain)
    const counters = openCounters(app, { partitions: 1 })
    const lastMoment = intercepting(async ({ then = [] }, send) => {
      if (then.some(({ op, key }) => op === 'delete' && key === keys.fence(0)))
        await Promise.all([counters.call('x', 'add', 1), counters.destroy('y')])
      return await send()
    })
    await counters.host()
    for (const id of ['x', 'y']) await counters.call(id, 'add', 1)
    await openCounters(connect(plain, lastMoment), { partitions: 1 }).setHomes(['a'])
    expect([await storedCount(await app.openHome('a'), 'x'), await counters.list()]).toEqual([2, ['x']])
  })
})

test('a move whose target dies is rolled back, and does not block the next', async () => {
  await withHomes(async (plain, { connect, servers }) => {
    const strike = intercepting((request, send, home) => {
      if (home === 'a' && puts(request, '/count/')) servers[0]?.crash()
      return send()
    })
    const counters = openCounters(connect(plain, strike))
    await counters.host()
    await counters.call(inA, 'add', 1)
    expect(await failureOf(counters.setHomes(['a']))).toMatchObject({ retryable: true })
    await counters.setHomes(['b'])
    expect(await counters.call(inA, 'add', 1)).toBe(2)
  })
})

test("the directory's traffic does not grow with the load, and a handover reads only its own receipts", async () => {
  await withHomes(async (plain, bed) => {
    let calls = 0
    const counted: Wrap = (store, home) =>
      home !== 'main'
        ? store
        : overriding(store, {
            txn: (...given) => (calls++, store.txn(...given)),
            range: (...given) => (calls++, store.range(...given)),
            grantLease: (...given) => (calls++, store.grantLease(...given)),
          })
    const counters = openCounters(bed.connect(plain, counted), { keepKeysFor: '1h' })
    await counters.setHomes(['a', 'b'])
    const host = await counters.host()
    const traffic = async (rounds: number): Promise<number> => {
      const window = sleep(plain.world, 10_000)
      calls = 0
      for (const key of idsOf(rounds))
        await Promise.all(
          ids.flatMap((id) => [
            counters.call(id, 'pass', { to: inB, notes: ['x'] }, { key: key + rounds }),
            counters.tell(id, 'add', 1),
          ]),
        )
      await window
      return calls
    }
    await traffic(2)
    expect([await traffic(1), await traffic(20)]).toEqual([1, 1])
    const read = new Set<string>()
    const noting = intercepting(({ then = [] }, send) => {
      for (const { key } of then)
        if (key.includes('/recent/')) read.add(key.slice(0, key.lastIndexOf('/') + 1))
      return send()
    })
    const second = await spawnHost(bed, 'second', { change: (own) => bed.connect(own, noting) })
    await untilShared(plain, [host, second.host], [4, 4])
    await sleep(plain.world, 200)
    expect([...read].sort()).toEqual([4, 5, 6, 7].map((each) => keys.of('recent', each)))
    expect(await keysUnder(plain.store, keys.receipts)).toEqual([])
  })
})

test.for(['/outbox/', '/published/'])(
  'a message is published once, though its host dies before deleting %s',
  async (text) => {
    await withHomes(async (plain, bed) => {
      const open = (app: App, wrap?: Wrap) => {
        const topics = new TopicService(app)
        const topic = topics.open<string>('placed')
        const parts = { ...bed.connect(app, wrap), topics: () => topics }
        return {
          topic,
          counters: openCounters(parts, {
            targets: [topic],
            run: (self, input) => self.publish(topic, input),
          }),
        }
      }
      const { counters, topic } = open(plain)
      const hang = intercepting(({ then = [] }, send) =>
        then.some(({ op, key }) => op === 'delete' && key.includes(text)) ? new Promise(() => {}) : send(),
      )
      await counters.setHomes(['a'])
      bed.spawn('first', async (own) => void (await open(own, hang).counters.host()))
      for (const input of ['x', 'y']) await counters.call(inA, 'run', input)
      await sleep(plain.world, 3_000)
      expect(await dataOf(topic)).toEqual(['x'])
      bed.process('first').crash()
      await counters.host()
      await sleep(plain.world, 10_000)
      expect([await dataOf(topic), await keysUnder(plain.store, `${keys.root}published/`)]).toEqual([
        ['x', 'y'],
        [],
      ])
    })
  },
)

test('nothing moves to a home that is misconfigured, or that a host cannot use', async () => {
  await withHomes(async (plain, bed) => {
    const app = bed.connect(plain)
    const leadingTo = (home: string) => openCounters({ ...app, openHome: () => app.openHome(home) } as App)
    const counters = openCounters(app)
    const refusalOf = async (work: Promise<unknown>) => String(await failureOf(work))
    await spawnHost(bed, 'unaware')
    await counters.call(inA, 'add', 1)
    await (await app.openHome('b')).txn({
      then: [{ op: 'put', key: '/actors/counters/count/x', value: Uint8Array.of(49) }],
    })
    expect(await refusalOf(counters.setHomes([]))).toMatch('from 1 to 8')
    expect(await refusalOf(counters.setHomes(['postgres://me:secret@db']))).toMatch(
      /^(?!.*secret).*a name of/,
    )
    expect(await refusalOf(counters.setHomes(['c']))).toMatch("no URL for 'c'")
    expect(await refusalOf(counters.setHomes(['b']))).toMatch('already has keys')
    expect(await refusalOf(leadingTo('main').setHomes(['a']))).toMatch('it is the main store')
    expect((await readLayout(app.store, 'counters')).homes).toBeUndefined()
    expect(await refusalOf(counters.setHomes(['a']))).toMatch("cannot use the home 'a'")
    expect(await refusalOf(leadingTo('a').setHomes(['b']))).toMatch("leads to the home 'a'")
    expect(await refusalOf(leadingTo('b').setHomes(['a']))).toMatch('choose a new one')
    expect([await counters.call(inA, 'add', 1), await storedCount(app.store, inA)]).toEqual([2, 2])
    bed.process('unaware').crash()
    await counters.setHomes(['a'])
    expect(await refusalOf(leadingTo('b').host())).toMatch("without this home's data")
    expect(await refusalOf(openCounters(plain).host())).toMatch("no connection to the home 'a'")
  })
})

test.for(['not-found', 'unauthenticated'] as const)('a call waits while its home answers %s', (code) =>
  withHomes(async (plain, bed) => {
    let isDown = false
    const refusing = intercepting((_, send, home) =>
      isDown && home === 'a'
        ? Promise.reject(new AlthingError(code, 'refused', { outcome: 'none' }))
        : send(),
    )
    const counters = openCounters(bed.connect(plain, refusing))
    await counters.setHomes(['a'])
    await counters.host()
    await counters.call(inA, 'add', 1)
    isDown = true
    plain.world.timers.after(5_000, () => void (isDown = false))
    expect(await counters.call(inA, 'add', 1)).toBe(2)
  }),
)

test('destroy discards a tell that is on its way from another home', () =>
  withHomes(async (app, bed) => {
    const slowRelay = intercepting(async (request, send) => {
      if (puts(request, '/heard/')) await sleep(app.world, 500)
      return await send()
    })
    const counters = openCounters(bed.connect(app, slowRelay))
    await counters.host()
    await counters.setHomes(['a', 'b'])
    await counters.call(inA, 'pass', { to: inB, notes: ['late'] })
    await counters.destroy(inB)
    await sleep(app.world, 3_000)
    expect(await counters.call(inB, 'notes')).toEqual([])
  }))
