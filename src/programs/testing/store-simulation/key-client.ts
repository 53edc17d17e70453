import type { Store } from '../../../core/contracts/store.ts'
import type { RecordedCalls } from '../../../testing/history/recorded-calls.ts'
import type { ClientContext, ClientProgram } from './client-process.ts'
import { observedStore, recordedCalls } from './observed-store.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

/** Keys of single-key calls begin with `k`, those of transactions over several keys with `m`. */
export const keyRange = { key: 'k', end: 'l' } as const
export const txnRange = { key: 'm', end: 'n' } as const

/** A client that reads and writes keys which other clients use too, with several calls in flight. */
export const runKeyClient: ClientProgram = async (context) => {
  const { concurrency } = context.configuration
  await Promise.all(
    Array.from({ length: concurrency }, (_, i) => runSession(context, `${context.name}/${i}`)),
  )
}

async function runSession(context: ClientContext, name: string): Promise<void> {
  const store = observedStore(context, name)
  const calls = recordedCalls(context, name, store)
  const { thinkMsMean, burstCalls, restMsMean } = context.configuration
  while (!context.isStopping()) {
    for (let left = burstCalls; left > 0 && !context.isStopping(); left--) {
      await attempt(context, () => callOnce(context, store, calls))
      await think(context, thinkMsMean)
    }
    await think(context, restMsMean)
  }
}

/** Makes one random call. Only those through `calls` enter the history that is checked for linearizability. */
async function callOnce(
  context: ClientContext,
  store: Pick<Store, 'range'>,
  calls: RecordedCalls,
): Promise<unknown> {
  const { random, configuration } = context
  const key = `k${random.integer(1, configuration.keys)}`
  const draw = random.float()
  if (random.chance(configuration.compactRate)) return compact(context)
  if (draw < 0.3) return calls.put(key)
  if (draw < 0.55) return calls.get(key)
  if (draw < 0.65) return calls.delete(key)
  if (draw < 0.77) {
    const kv = await calls.get(key)
    return calls.compareAndPut(key, random.chance(0.1) ? 0 : (kv?.modRevision ?? 0))
  }
  const keys = random.shuffle(['m1', 'm2', 'm3'])
  if (draw < 0.84) return calls.txn(keys.slice(0, random.integer(1, 3)), keys.slice(0, random.integer(1, 2)))
  if (draw < 0.87) return calls.txn(keys.slice(0, 2), [])
  if (draw < 0.93)
    return store.range(random.chance(0.5) ? keyRange : { key }, { consistency: 'serializable' })
  return store.range(random.chance(0.5) ? keyRange : txnRange)
}

/** Compacts away all but the last few revisions. */
async function compact(context: ClientContext): Promise<void> {
  const { store, random } = context
  await attempt(context, async () => {
    const { revision } = await store.range({ key: 'k', countOnly: true })
    await store.compact(Math.max(1, revision - random.integer(0, 30)))
  }, ['compacted'])
}
