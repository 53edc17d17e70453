import { expect, test, vi } from 'vitest'
import { simulate } from '../coordination/test-bed.test-support.ts'
import type { Saga } from './sagas/saga.ts'
import { TransactionService } from './transaction-service.ts'

/** So many bytes as JSON. */
const json = (bytes: number): string => 'x'.repeat(bytes - 2)
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `n${i}`)
const run = (
  service: TransactionService,
  n: number,
  each: (saga: Saga, name: string) => Promise<unknown>,
  count = n,
) =>
  service
    .saga(`saga${n}`, async (saga) => void (await Promise.all(names(count).map((name) => each(saga, name)))))
    .run(null)

/** What is bounded, the last value that is allowed, the error at the next one, and a call with a value. */
const limits: [string, number, string, (service: TransactionService, n: number) => unknown][] = [
  [
    'steps of a saga',
    200,
    'at most 200 steps',
    (service, n) => run(service, n, (saga, name) => saga.step(name, () => 1)),
  ],
  [
    'locks of a saga',
    64,
    'at most 64 locks',
    (service, n) => run(service, n, (saga, name) => saga.lock(name)),
  ],
  ['bytes of an input', 65_536, 'at most 65536', (service, n) => service.saga('a').start(json(n))],
  [
    'bytes of a result',
    65_536,
    'at most 65536',
    (service, n) => run(service, n, (saga, name) => saga.step(name, () => json(n)), 1),
  ],
  [
    'results of 32 kB',
    8,
    'its result has',
    (service, n) => run(service, n, (saga, name) => saga.step(name, () => json(32_000))),
  ],
  [
    'bytes of an answer',
    384 * 1_024,
    'the work is done',
    (service, n) => service.once('a', { key: String(n) }, () => json(n)),
  ],
  [
    'parties',
    64,
    '1 to 64 participants',
    (service, n) => {
      const party = service.storeParticipant({ commit: () => {} })
      return service.coordinator(`a${n}`, Object.fromEntries(names(n).map((name) => [name, party])))
    },
  ],
]

test.each(limits)('%s: %d works, and one more fails', (_, most, message, call) =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    await call(service, most)
    await expect((async () => await call(service, most + 1))()).rejects.toThrow(message)
  }),
)

test('a Map or Set that loses its entries is warned of, once, and fails nothing', () =>
  simulate(async (app) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const saga = new TransactionService(app).saga('a', async (own, size: number) => {
      await own.step('find', () => ({ empty: {}, found: new Set(names(size)) }))
    })
    await saga.run(0)
    expect(warn).not.toHaveBeenCalled()
    await saga.run(1)
    await saga.run(2)
    expect(warn.mock.calls).toMatchObject([
      [expect.stringContaining('its result'), { code: 'ALTHING_LOST_ENTRIES' }],
    ])
    warn.mockRestore()
  }))
