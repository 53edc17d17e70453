import assert from 'node:assert/strict'
import { type Althing, bytesCodec, isAlthingError } from 'althing'
import { sleep } from './random-program.ts'

export const quotaBytes = 16 * 2 ** 20

/** A way to fill a store, and to empty it through the same block. */
type Ballast = (althing: Althing) => {
  readonly add: (id: string, text: string) => Promise<unknown>
  readonly empty: (ids: readonly string[]) => Promise<unknown>
}

function eachOf(remove: (id: string) => Promise<unknown>) {
  return async (ids: readonly string[]): Promise<void> => {
    for (const id of ids) await remove(id)
  }
}

export const ballasts = {
  'jobs that run': ({ queues }) => ({
    add: (id, text) => queues.open('ballast').add(text, { id }),
    async empty(ids) {
      const ran: string[] = []
      queues.open('ballast').process(({ id }) => void ran.push(id), { concurrency: 1 })
      await queues.open('ballast').drained()
      assert.deepEqual(ran, ids)
    },
  }),
  'cancelled jobs': ({ queues }) => ({
    add: (id, text) => queues.open('ballast').add(text, { id }),
    empty: eachOf((id) => queues.open('ballast').cancel(id)),
  }),
  keys: ({ store }) => ({
    add: (id, text) => store.put(`ballast/${id}`, text),
    empty: () => store.deletePrefix('ballast/'),
  }),
  'keys under a lock': ({ store, locks }) => ({
    add: (id, text) => store.put(`ballast/${id}`, text),
    empty: () => locks.with('cleaner', ({ fence }) => store.deletePrefix('ballast/', { fence })),
  }),
  'tree nodes': ({ tree }) => ({
    add: (id, text) => tree.create(`/${id}`, Buffer.from(text)),
    empty: eachOf((id) => tree.delete(`/${id}`)),
  }),
  'cache entries': ({ caches }) => {
    const cache = caches.open('ballast', { ttl: '1d' })
    return { add: (id, text) => cache.set(id, text), empty: eachOf((id) => cache.delete(id)) }
  },
  'cancelled tasks': ({ compute }) => ({
    add: (id, text) => compute.submit('ballast', text, { id, keepFor: '1s' }),
    empty: eachOf((id) => compute.cancel(id)),
  }),
  sagas: ({ transactions }) => {
    const saga = transactions.open('ballast', (own, _text: string) => own.waitFor('end'))
    return {
      add: (id, text) => saga.start(text, { id, keepFor: '1s' }),
      empty: eachOf((id) => saga.signal(id, 'end', true).then(() => saga.result(id))),
    }
  },
} satisfies Readonly<Record<string, Ballast>>

async function fits(write: Promise<unknown>): Promise<boolean> {
  try {
    await write
    return true
  } catch (error) {
    if (isAlthingError(error) && error.code === 'no-space') return false
    throw error
  }
}

/** Writes texts of each size until one is refused, and resolves with the ids of those that were stored. */
async function fill(
  althing: Althing,
  add: ReturnType<Ballast>['add'],
  sizes: readonly number[],
): Promise<string[]> {
  const ids: string[] = []
  let attempts = 0
  for (const size of sizes) {
    while (await fits(add(`ballast-${++attempts}`, 'x'.repeat(size)))) {
      ids.push(`ballast-${attempts}`)
      assert.ok(ids.length < 2_000, 'the quota refuses nothing')
    }
    // Meanwhile the store drops its history, which makes a little room.
    await sleep(althing.world, 2_000)
  }
  return ids
}

/** Fills the store until the smallest write is refused, and empties it. The room must be back within ten seconds. */
export async function fillAndEmpty(althing: Althing, open: Ballast): Promise<void> {
  const plain = althing.store.as(bytesCodec)
  const megabyte = new Uint8Array(1_000_000)
  // Plain keys take most of the room, which is faster, and later the last bytes.
  for (let n = 0; n < 14; n++) await plain.put(`plain/${n}`, megabyte)
  const ballast = open(althing)
  const ids = await fill(althing, ballast.add, [60_000, 60_000, 5_000, 1])
  assert.ok(ids.length > 10, 'the store was full before')
  await fill(althing, (id, text) => althing.store.put(`plain/${id}`, text), [5_000, 1, 1])
  await ballast.empty(ids)
  await sleep(althing.world, 10_000)
  assert.ok(await fits(plain.put('plain/room', megabyte)), 'the room is not back')
  await plain.deletePrefix('plain/')
}
