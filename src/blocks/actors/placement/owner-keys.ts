// Claims and frees partitions, by writing the directory's owner keys. These keys are on their host's lease until the
// actor type is spread over several stores, and permanent from then on.
import { deleteKey, isAsRead, isPresent, putJson, readKeys } from '../../../core/block/key-operations.ts'
import type { Compare, Operation } from '../../../core/contracts/store.ts'
import type { OwnerRecord } from '../actor-keys.ts'
import { tokenOf } from '../directory.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from './partition.ts'

/** Claims as many of these partitions as fit in a transaction, unless one has changed since the view. */
export async function claimPartitions(silo: Silo, indexes: readonly number[]): Promise<void> {
  const { keys } = silo.kind
  const { homes, ownerKeys } = silo.view
  const isSpread = homes !== undefined
  const record: OwnerRecord = { host: silo.id, instance: silo.settings.instance }
  const guards = isSpread ? [isPresent(keys.hosts + silo.id)] : []
  const batch = indexes.slice(0, silo.limits.txnOperationsMax - guards.length)
  const isFree = (index: number) => isAsRead(keys.owner(index), isSpread ? ownerKeys?.[index] : undefined)
  await silo.store.txn({
    compare: [...guards, ...batch.map(isFree)],
    then: batch.map((each) => putJson(keys.owner(each), record, isSpread ? undefined : silo.lease.id)),
  })
}

export async function freePartitions(silo: Silo, partitions: readonly Partition[]): Promise<void> {
  const { keys } = silo.kind
  const then = partitions.map(({ index, store }) =>
    store.canMove ? putJson(keys.owner(index), {}) : deleteKey(keys.owner(index)),
  )
  if ((await writeAsOwner(silo, partitions, then)) || partitions.length === 1) return
  // If one of them has gone already, the others must still be freed.
  for (const partition of partitions) await freePartitions(silo, [partition])
}

/** Writes to the directory. Returns false if this host no longer owns all of the partitions. */
export async function writeAsOwner(
  silo: Silo,
  partitions: readonly Partition[],
  then: readonly Operation[],
): Promise<boolean> {
  const write = async (compare: Compare[]) =>
    (await silo.insist(() => silo.store.txn({ compare, then }))).succeeded
  if (!partitions.some(({ store }) => store.canMove))
    return await write(partitions.map(({ store }) => store.isOwned))
  const keys = partitions.map(({ index }) => silo.kind.keys.owner(index))
  for (;;) {
    const kvs = await silo.insist(() => readKeys(silo.store, keys))
    if (kvs.some((kv, index) => kv === undefined || tokenOf(kv) !== partitions[index]?.token)) return false
    if (await write(keys.map((key, index) => isAsRead(key, kvs[index])))) return true
  }
}
