import { expect, test } from 'vitest'
import { putJson } from '../../../core/block/key-operations.ts'
import {
  type App,
  type Bed,
  eventually,
  keysUnder,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { type Counter, idsOf, openCounters, spawnHost } from '../actors.test-support.ts'

const records = '/althing/actors/counters/crashes/'

/** Starts a new host whenever `run` has killed the last. Returns how many it has killed so far. */
function supervise(
  app: App,
  bed: Bed,
  run: (self: Counter, input: string, die: () => Promise<void>) => unknown,
) {
  let crashes = 0
  const start = (): void => {
    const name = `host${crashes}`
    const die = (): Promise<void> => {
      app.world.timers.after(1, () => {
        bed.process(name).crash()
        crashes++
        start()
      })
      return new Promise(() => {})
    }
    void spawnHost(bed, name, { hooks: { run: (self, input) => run(self, input, die) } })
  }
  start()
  return () => crashes
}

test('a tell that keeps killing its host becomes a dead letter, and its neighbors do not', () =>
  simulate(async (app, bed) => {
    const counters = openCounters(app)
    let isFixed = false
    const crashes = supervise(app, bed, async (self, input, die) => {
      await (input === 'poison' && !isFixed ? die() : sleep(app.world, 300))
      self.set('count', 1)
    })
    await counters.call('ada', 'get')
    await Promise.all(idsOf(6).map((id) => counters.tell(id, 'run', 'harmless')))
    await counters.tell('ada', 'run', 'poison')
    await counters.tell('ada', 'note', 'later')
    await sleep(app.world, 30_000)
    const letters = await counters.deadLetters()
    expect(letters).toMatchObject([{ actor: 'ada', error: expect.stringContaining('died 4 times') }])
    expect(crashes()).toBe(4)
    expect(await Promise.all(idsOf(6).map((id) => counters.call(id, 'get')))).toEqual([1, 1, 1, 1, 1, 1])
    expect(await counters.call('ada', 'notes')).toEqual(['later'])
    expect(await keysUnder(app.store, records)).toEqual([])
    isFixed = true
    await counters.replayDeadLetter(letters[0]?.id ?? '')
    await eventually(app.world, async () => expect(await counters.call('ada', 'get')).toBe(1))
  }))

test('a timer that keeps killing its host becomes a dead letter', () =>
  simulate(async (app, bed) => {
    const counters = openCounters(app)
    const crashes = supervise(app, bed, (self, input, die) =>
      input === 'poison' ? die() : self.timers.set('run', { every: '1s', input: 'poison' }),
    )
    await counters.call('ada', 'run', 'remind')
    await sleep(app.world, 30_000)
    expect([crashes(), await counters.deadLetters()]).toMatchObject([4, [{ actor: 'ada', type: 'timer' }]])
  }))

test('deploys that cut off a tell again and again do not count as crashes', () =>
  simulate(async (app) => {
    let runs = 0
    const open = () =>
      openCounters(app, { run: (self) => (++runs < 7 ? new Promise(() => {}) : self.set('count', 1)) })
    await open().tell('ada', 'run', '')
    for (let deploy = 1; deploy < 7; deploy++) {
      const counters = open()
      await counters.host({ ttl: '1s' })
      await eventually(app.world, () => expect(runs).toBe(deploy))
      await counters.close()
    }
    const counters = open()
    await counters.host()
    expect([await counters.call('ada', 'get'), await counters.deadLetters()]).toEqual([1, []])
  }))

test('reads a stored record of crashes', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { partitions: 1 })
    await counters.tell('ada', 'add', 1)
    await counters.tell('ada', 'add', 10)
    const [alone] = await keysUnder(app.store, '/althing/actors/counters/mail/')
    await app.store.txn({ then: [putJson(`${records}0`, { crashes: 3, alone })] })
    await counters.host()
    expect([await counters.call('ada', 'get'), await counters.deadLetters()]).toMatchObject([
      10,
      [{ input: '1' }],
    ])
  }))

test('a suspect tell that waits for its turn does not bring back a destroyed actor', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { partitions: 1, run: () => sleep(app.world, 3_000) })
    await counters.tell('bob', 'run', '')
    await counters.tell('ada', 'add', 1)
    await app.store.txn({ then: [putJson(`${records}0`, { crashes: 2 })] })
    await counters.host()
    await sleep(app.world, 500)
    await counters.destroy('ada')
    await sleep(app.world, 6_000)
    expect(await counters.call('ada', 'get')).toBe(0)
  }))
