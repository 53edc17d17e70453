// Resolves topic transactions without a coordinator. A writer's decision to commit is a key in the store, and any
// process that needs the outcome reads that key and writes the markers.
import { prefixRange } from '../../core/base/bytes.ts'
import { isAlthingError, ifError } from '../../core/contracts/errors.ts'
import type { Log, Partition, TransactionMarker } from '../../core/contracts/log.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { deleteKey, isAbsent, kvsOf, putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { storeIdKey, writerKeys, writersPrefix } from './topic-keys.ts'

/** The last transaction that a writer committed. Its number is 0 before the first. */
export interface Decision {
  readonly transaction: number
  readonly partitions: readonly Partition[]
}

/**
 * Creates a writer ID that names the store holding its decisions, as `STORE@ID`. A program on another store may read
 * the same log, and must not take the writer for dead. An in-memory store dies with its writers, so is not named.
 */
export async function newWriterId(store: Store, world: World, call: CallOptions): Promise<string> {
  const id = randomId(world, 12)
  if (store.capabilities.durability === 'memory') return id
  const read = { op: 'range', key: storeIdKey } as const
  const request = {
    compare: [isAbsent(storeIdKey)],
    then: [putJson(storeIdKey, id.slice(0, 12)), read],
    else: [read],
  }
  const [stored] = kvsOf(await store.txn(request, call), -1)
  return `${recordIn<string>(stored as KeyValue)}@${id}`
}

/** Ends a partition's open transactions that are decided or whose writer is dead. Never rejects: callers retry. */
export async function resolveOpenTransactions(
  { store, world, log }: { readonly store: Store; readonly world: Pick<World, 'logger'>; readonly log: Log },
  of: Partition,
  signal: AbortSignal,
): Promise<void> {
  if (log.capabilities.transactions !== 'markers') return
  try {
    for (const { producer, transaction } of (await log.state(of, { signal })).open) {
      const keys = writerKeys(producer)
      const [alive, decision, storeId] = await readKeys(store, [keys.alive, keys.decision, storeIdKey], {
        signal,
      })
      const decidedIn = /^(\w+)@/.exec(producer)?.[1]
      if (decidedIn !== undefined && (storeId === undefined || recordIn<string>(storeId) !== decidedIn))
        continue
      const isCommitted = decision !== undefined && recordIn<Decision>(decision).transaction === transaction
      if (!isCommitted && alive !== undefined) continue
      const outcome = isCommitted ? 'commit' : 'abort'
      await writeMarkers(log, [of], { producer, transaction, outcome }, { signal })
    }
  } catch (error) {
    const level = isAlthingError(error, 'permission-denied') ? 'warn' : 'debug'
    const message =
      'could not determine whether an open topic transaction was committed or aborted; retrying later'
    world.logger.log(level, message, { ...of, error: String(error) })
  }
}

export async function writeMarkers(
  log: Log,
  partitions: readonly Partition[],
  marker: TransactionMarker,
  call?: CallOptions,
): Promise<void> {
  await Promise.all(
    partitions.map(async (of) => {
      // `not-found` means that the topic was removed.
      await log.endTransaction?.(of, marker, call).catch(ifError('not-found'))
    }),
  )
}

/** Deletes dead writers' decisions. It first writes their markers, or the transactions would count as aborted. */
export async function sweepDecisions(store: Store, log: Log, call: CallOptions): Promise<void> {
  const { kvs } = await readWholeRange(store, prefixRange(writersPrefix), call)
  const keys = new Set(kvs.map(({ key }) => key))
  for (const kv of kvs) {
    const producer = decodeURIComponent(kv.key.slice(writersPrefix.length).split('/')[0] as string)
    const { alive, decision } = writerKeys(producer)
    if (kv.key !== decision || keys.has(alive)) continue
    const { transaction, partitions } = recordIn<Decision>(kv)
    // The markers belong in a different log from the one this program uses.
    if (partitions.length > 0 && log.capabilities.transactions !== 'markers') continue
    await writeMarkers(log, partitions, { producer, transaction, outcome: 'commit' }, call)
    await store.txn({ then: [deleteKey(decision)] }, call)
  }
}
