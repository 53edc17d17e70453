import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { type Counter, hostScripted, idsOf, openCounters } from './actors.test-support.ts'

test('a tell that throws once is retried', () =>
  simulate(async (app) => {
    const { script } = await hostScripted(app)
    const caller = openCounters(app)
    let runs = 0
    await caller.tell(
      'ada',
      'run',
      script(() => ++runs > 1 || Promise.reject(new Error('503'))),
    )
    await sleep(app.world, 5_000)
    expect([runs, (await caller.deadLetters()).length]).toEqual([2, 0])
  }))

test('a stored tell asks a host of 0.7 to retry it, whatever its setting', () =>
  simulate(async (app) => {
    await openCounters(app).tell('ada', 'add', 1)
    const { kvs } = await app.store.range(prefixRange('/althing/actors/counters/mail/'))
    expect(kvs.map((kv) => recordIn(kv))).toMatchObject([{ isRetried: true }])
  }))

test('a cycle of calls fails', () =>
  simulate(async (app) => {
    const { counters, inside } = await hostScripted(app)
    const cycle = inside('ada', () => counters.call('ada', 'get'))
    await expect(cycle).rejects.toThrow('counters/ada.get ->')
  }))

test('a tell and a timer that a circuit breaker refuses for a minute use up no attempt', () =>
  simulate(async (app) => {
    const { counters, script, inside } = await hostScripted(app, {
      attempts: 2,
      backoff: 10,
    })
    const closesMs = app.world.clock.wallMs() + 60_000
    const input = script((self) => {
      if (app.world.clock.wallMs() < closesMs) throw refusal('unavailable', 'open', { by: 'breaker' })
      self.set('count', self.state.count + 1)
    })
    await inside('ada', (self) => {
      self.tell('ada', 'run', input)
      self.timers.set('run', { after: 1, input })
    })
    await sleep(app.world, 100_000)
    expect([await counters.call('ada', 'get'), (await counters.deadLetters()).length]).toEqual([2, 0])
  }))

test('a read-only method sees no list item of a later commit', () =>
  simulate(async (app) => {
    const { counters, script, inside } = await hostScripted(app, { readOnly: ['run'] })
    const reading = inside('ada', async (self) => {
      await sleep(app.world, 2_000)
      return await self.list('done').slice()
    })
    await sleep(app.world, 500)
    await counters.tell(
      'ada',
      'run',
      script((self) => self.list('done').push(1)),
    )
    expect(await reading).toEqual([])
    expect(await inside('ada', (self) => self.list('done').slice())).toEqual([1])
  }))

test('the state and the input of a timer keep their types at the next host, and as a dead letter', () =>
  simulate(async (app) => {
    const value = { at: new Date(0), count: 5n, tags: new Set(['a']), bytes: Buffer.of(1) }
    const seen: unknown[] = []
    const run = (self: Counter, input: unknown) => {
      if (input === 'set') {
        self.set('notes', [value.at, value.count] as never)
        return self.timers.set('run', { after: '5s', input: value })
      }
      if (seen.push(input) === 1) throw new Error('once')
    }
    const counters = openCounters(app, { run, attempts: 1 })
    const first = await counters.host()
    await counters.call('ada', 'run', 'set')
    await first.close()
    await counters.host()
    await sleep(app.world, 7_000)
    for (const { id } of await counters.deadLetters()) await counters.replayDeadLetter(id)
    await sleep(app.world, 2_000)
    expect(seen).toEqual([value, value])
    expect(await counters.call('ada', 'notes')).toEqual([value.at, value.count])
  }))

test('calls take a timeout as text, and lists work with for await', () =>
  simulate(async (app) => {
    const counters = openCounters(app)
    await expect(counters.call('ada', 'get', undefined, { timeout: '1s' })).rejects.toThrow('after 1000 ms')
    await counters.host({ maxAwake: 10 })
    for (const id of idsOf(5)) await counters.call(id, 'add', 1)
    for (const list of [
      counters.list({ limit: 2, timeout: '1s' }),
      counters.peekIds('count', { limit: 2 }),
    ]) {
      const ids = []
      for await (const id of list) ids.push(id)
      expect(ids).toEqual(idsOf(5))
    }
  }))
