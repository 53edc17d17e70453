import { expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { actorKeys } from './actor-keys.ts'
import { ActorKind } from './actor-kind.ts'
import { type ActorParts, builtIn, clientStateOf } from './actor-parts.ts'
import { type Counter, hostScripted, idsOf, openCounters, spawnHost } from './actors.test-support.ts'
import { SentTells } from './calling/sent-tells.ts'

test('a call runs after the tells that its process has awaited, through any handle', () =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host')
    const [counters, other] = [openCounters(app), openCounters(app)]
    for (const id of idsOf(6)) {
      await counters.call(id, 'get')
      await Promise.all([counters.tell(id, 'add', 1), counters.tell(id, 'add', 1)])
      await counters.tell(id, 'note', 'old')
      await other.call(id, 'note', 'new')
      expect([await other.call(id, 'notes'), await other.call(id, 'get')]).toEqual([['old', 'new'], 2])
    }
  }))

test('a call waits for the retry of an earlier tell, but not for a dead letter', () =>
  simulate(async (app) => {
    const { counters, script } = await hostScripted(app)
    let runs = 0
    const flaky = script((self) =>
      ++runs < 3 ? Promise.reject(new Error('busy')) : self.set('notes', ['old']),
    )
    await counters.tell('ada', 'run', flaky)
    await counters.tell(
      'ada',
      'run',
      script(() => Promise.reject(reject('never'))),
    )
    await counters.call('ada', 'note', 'new')
    expect(await counters.call('ada', 'notes')).toEqual(['old', 'new'])
  }))

test('a call fails at once, with the cause, if the tell before it will not be retried in time', () =>
  simulate(async (app, bed) => {
    let isDown = true
    const run = (self: Counter) =>
      isDown ? Promise.reject(new Error('mail is down')) : self.set('notes', ['old'])
    await spawnHost(bed, 'host', { hooks: { run, backoff: '1m' } })
    const counters = openCounters(app)
    await counters.tell('ada', 'run', '')
    const startMs = app.world.clock.monotonicMs()
    await expect(counters.call('ada', 'note', 'refused')).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'none',
      message: expect.stringContaining("'run' failed: mail is down"),
    })
    expect(app.world.clock.monotonicMs() - startMs).toBeLessThan(2_000)
    isDown = false
    await sleep(app.world, 55_000)
    await counters.call('ada', 'note', 'new')
    expect(await counters.call('ada', 'notes')).toEqual(['old', 'new'])
  }))

test('a stored destroy discards an earlier tell that a move has given the same revision', () =>
  simulate(async (app) => {
    const mail = [{ method: 'run', input: '0' }, { method: builtIn.destroy }, { method: 'add', input: 1 }]
    const { counters, script, host } = await hostScripted(app, { partitions: 1 })
    let runs = 0
    script((self) => (++runs === 1 ? Promise.reject(new Error('busy')) : self.set('count', 100)))
    await host.close()
    const keyOf = (index: number) => actorKeys('counters').of('mail', 0, `${index}`)
    const then = mail.map((each, index) => putJson(keyOf(index), { id: 'ada', from: `${index}`, ...each }))
    await app.store.txn({ then })
    await counters.host()
    await sleep(app.world, 5_000)
    expect(await counters.call('ada', 'get')).toBe(1)
  }))

test('a slow tell holds up no read-only method, no cancel and no other actor', () =>
  simulate(async (app) => {
    const { counters, script } = await hostScripted(app, { readOnly: ['get'], partitions: 1 })
    await counters.tell(
      'ada',
      'run',
      script(() => sleep(app.world, 600_000)),
    )
    expect([await counters.call('ada', 'get'), await counters.call('bob', 'add', 1)]).toEqual([0, 1])
    await expect(counters.call('ada', 'add', 1)).rejects.toMatchObject({
      code: 'timeout',
      outcome: 'none',
      message: expect.stringContaining('an earlier tell'),
    })
    expect(await counters.cancel('ada')).toBe(true)
    expect(await counters.call('ada', 'add', 5)).toBe(5)
  }))

test('a call also follows a tell whose outcome was unknown', () =>
  simulate(async (app, bed) => {
    await spawnHost(bed, 'host')
    const store = overriding(app.store, {
      async txn(request, options) {
        const reply = await app.store.txn(request, options)
        if (request.then?.some((each) => each.op === 'put' && each.key.includes('/mail/')) !== true)
          return reply
        throw new AlthingError('unavailable', 'the answer was lost', { outcome: 'unknown' })
      },
    })
    const counters = openCounters({ ...app, store })
    await counters.call('ada', 'get')
    await expect(counters.tell('ada', 'add', 1)).rejects.toMatchObject({ outcome: 'unknown' })
    expect(await counters.call('ada', 'get')).toBe(1)
  }))

test('a process that has told very many actors finds its unhandled tells in the store', () =>
  simulate(async (app, bed) => {
    const counters = openCounters(app, { partitions: 1 })
    await counters.tell('ada', 'add', 1)
    const kind = new ActorKind('counters', { state: {}, methods: {} })
    const sent = SentTells.of({ ...app, kind, client: clientStateOf(app.store) } as unknown as ActorParts)
    for (const id of idsOf(10_000)) sent.add(id, actorKeys('counters').of('mail', 0, sent.nextOrder()), 1)
    let isHandled = false
    const handled = sent.untilHandled('ada', new AbortController().signal).then(() => (isHandled = true))
    await sleep(app.world, 3_000)
    expect([isHandled, sent.mayHave('actor-7')]).toEqual([false, false])
    await spawnHost(bed, 'host', { hooks: { partitions: 1 } })
    await handled
    expect(await counters.peek([{ id: 'ada', field: 'count' }])).toEqual([1])
  }))
