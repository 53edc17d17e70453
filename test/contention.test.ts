import { expect, test, vi } from 'vitest'
import { withTurn } from '../src/core/block/with-turn.ts'
import { refusal } from '../src/core/contracts/errors.ts'
import { type Althing, open } from '../src/index.ts'

const burst = 150
const patient = { timeoutMs: 100_000 }
const opened = () => open('memory:', { accept: ['durable'] })

/** Each returns a call that replaces one shared number with the result of `next`. */
const writers: Record<
  string,
  (althing: Althing, next: (old: unknown) => number) => (i: number) => Promise<unknown>
> = {
  'store.update':
    ({ store }, next) =>
    () =>
      store.update('n', next, patient),
  'atomic.update':
    ({ atomics }, next) =>
    () =>
      atomics.value('n').update(next),
  'events.execute'({ topics }, next) {
    const events = topics.events('n', { types: { set: {} } })
    const fold = { initial: () => 0, apply: (n: number) => n + 1 }
    return () => events.execute('n', fold, (n) => [{ type: 'set', data: next(n) }], patient)
  },
  'a store participant'({ transactions }, next) {
    const party = transactions.storeParticipant({
      prepare: async (data) => data.put('n', next(await data.get('n'))),
    })
    return (i) => party.prepare({ id: `b${i}`, attempt: 1 }, null)
  },
}

test.each(Object.entries(writers))("one process's calls of %s take turns", async (_, writer) => {
  await using althing = await opened()
  const next = vi.fn((old: unknown) => Number(old ?? 0) + 1)
  const write = writer(althing, next)
  await Promise.all(Array.from({ length: burst }, (_item, i) => write(i)))
  expect(next).toHaveLastReturnedWith(burst)
  expect(next.mock.calls.length).toBeLessThanOrEqual(3 * burst)
})

test('a burst of writes to an atomic value succeeds', async () => {
  await using althing = await opened()
  const revisions = await Promise.all(
    Array.from({ length: burst }, (_, i) => althing.atomics.value('n').set(i)),
  )
  expect(new Set(revisions).size).toBe(burst)
})

test('an update that waits for its turn keeps its own timeout and signal', async () => {
  await using althing = await opened()
  const { store } = althing
  await withTurn(store.raw, async (turn) => {
    await turn('update n')
    await expect(store.update('n', () => 1, { timeoutMs: 20 })).rejects.toMatchObject({ code: 'timeout' })
    await expect(store.update('n', () => 1, { signal: AbortSignal.timeout(20) })).rejects.toMatchObject({
      code: 'aborted',
    })
  })
  expect(await store.update('n', (n) => n ?? 'untouched')).toBe('untouched')
})

test('after an outage, waiters do not wait for each other', async () => {
  const owner = {}
  const first = withTurn(owner, (turn) =>
    turn('k').then(() => Promise.reject(refusal('unavailable', 'down'))),
  )
  void withTurn(owner, (turn) => turn('k').then(() => new Promise(() => {})))
  await Promise.all([expect(first).rejects.toThrow('down'), withTurn(owner, (turn) => turn('k'))])
})
