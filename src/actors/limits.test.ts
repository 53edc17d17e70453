import { expect, test, vi } from 'vitest'
import { prefixRange } from '../base/bytes.ts'
import { refusal } from '../contracts/errors.ts'
import { overriding, simulate, sleep } from '../coordination/test-bed.test-support.ts'
import { ActorService } from './actor-service.ts'
import { type Counters, idsOf, openCounters, spawnHost } from './actors.test-support.ts'

const mebibyte = 1024 * 1024
/** A text of this length as JSON. */
const text = (length: number): string => 'x'.repeat(length - 2)

test.each<[string, number, string, (counters: Counters, size: number) => Promise<unknown>]>([
  ['tells of a call', 126, 'too-large', (to, size) => to.call('a', 'pass', { to: 'b', notes: idsOf(size) })],
  ['bytes of a part', mebibyte, 'too-large', (to, size) => to.call(`a${size}`, 'run', `${size - 2}`)],
  ['length of an input', mebibyte, 'too-large', (to, size) => to.call('a', 'get', text(size) as never)],
  ['timeoutMs', 60_000, 'invalid-argument', (to, timeoutMs) => to.call('a', 'get', undefined, { timeoutMs })],
])('%s: %i works, and one more is %s', async (_, max, code, attempt) => {
  await simulate(async (app, bed) => {
    await spawnHost(bed, 'host', { hooks: { run: (self, size) => self.set('notes', [text(Number(size))]) } })
    const counters = openCounters(app)
    await attempt(counters, max)
    await expect(attempt(counters, max + 1)).rejects.toMatchObject({ code })
  })
})

test('a kind has at most 32 parts and 1,024 partitions', async () => {
  await simulate(async (app) => {
    const opening = (parts: number, partitions: number) => () => {
      const state = Object.fromEntries(idsOf(parts).map((part) => [part, 0]))
      return new ActorService(app).open('a', { state, methods: {}, partitions })
    }
    expect(opening(32, 1_024)).not.toThrow()
    for (const open of [opening(33, 1), opening(1, 1_025)])
      expect(open).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
  })
})

test('a host that cannot join again says why, once, and joins when it can', async () => {
  await simulate(async (app) => {
    const log = vi.spyOn(app.world.logger, 'log')
    let isRefused = false
    const store = overriding(app.store, {
      txn: (...given) =>
        isRefused ? Promise.reject(refusal('no-space', 'the store is full')) : app.store.txn(...given),
    })
    const counters = openCounters({ ...app, store })
    await counters.host()
    isRefused = true
    await app.store.txn({ then: [{ op: 'delete', ...prefixRange('/althing/actors/counters/live/') }] })
    await sleep(app.world, 5_000)
    expect(log.mock.calls.filter(([, message]) => message.includes('cannot join'))).toMatchObject([
      ['warn', expect.any(String), { error: expect.stringContaining('the store is full') }],
    ])
    isRefused = false
    expect(await counters.call('a', 'add', 1)).toBe(1)
  })
})
