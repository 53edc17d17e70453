// Changes to the directory's owner keys. They are on their host's lease until the type is spread, and permanent from then on.
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, isPresent, putJson, readKeys, writtenAt } from '../../../core/block/key-operations.ts'
import { type Compare, type LeaseId, limitsOf, type Operation } from '../../../core/contracts/store.ts'
import type { OwnerRecord } from '../actor-keys.ts'
import type { ActorParts } from '../actor-parts.ts'
import { tokenOf, type View } from '../directory.ts'
import type { Partition } from './cell.ts'

/** Takes the first of these partitions, unless one of them has changed since the view. */
export async function claimPartitions(
  { store, kind }: ActorParts,
  view: View,
  indexes: readonly number[],
  record: OwnerRecord,
  lease: LeaseId,
): Promise<void> {
  const { keys } = kind
  const isSpread = view.homes !== undefined
  const some = indexes.slice(0, limitsOf(store.capabilities).txnOperationsMax - Number(isSpread))
  const compare: Compare[] = isSpread
    ? [
        isPresent(keys.hosts + record.host),
        ...some.map((each) => writtenAt(keys.owner(each), view.ownerKeys?.[each]?.modRevision ?? 0)),
      ]
    : some.map((each) => ({ target: 'version', key: keys.owner(each), op: '=', value: 0 }))
  await store.txn({
    compare,
    then: some.map((each) => putJson(keys.owner(each), record, isSpread ? undefined : lease)),
  })
}

export async function freePartitions(
  parts: ActorParts,
  signal: AbortSignal,
  partitions: readonly Partition[],
): Promise<void> {
  const { keys } = parts.kind
  const then = partitions.map(({ index, seat }) =>
    seat === undefined ? deleteKey(keys.owner(index)) : putJson(keys.owner(index), {}),
  )
  if ((await writeAsOwner(parts, signal, partitions, then)) || partitions.length === 1) return
  // If one of them has gone already, the others must still be freed.
  for (const partition of partitions) await freePartitions(parts, signal, [partition])
}

/** Writes to the directory. False if this host no longer owns all of the partitions. */
export async function writeAsOwner(
  { store, world, kind }: ActorParts,
  signal: AbortSignal,
  partitions: readonly Partition[],
  then: readonly Operation[],
): Promise<boolean> {
  const owned = partitions.map(({ index, token }) => ({ key: kind.keys.owner(index), value: token }))
  const write = async (compare: Compare[]) =>
    (await insist(world, signal, () => store.txn({ compare, then }))).succeeded
  if (partitions.every(({ seat }) => seat === undefined))
    return await write(owned.map((each) => ({ target: 'createRevision', op: '=', ...each })))
  for (;;) {
    const kvs = await insist(world, signal, () =>
      readKeys(
        store,
        owned.map(({ key }) => key),
      ),
    )
    if (kvs.some((kv, index) => kv === undefined || tokenOf(kv) !== owned[index]?.value)) return false
    if (await write(owned.map(({ key }, index) => writtenAt(key, kvs[index]?.modRevision ?? 0)))) return true
  }
}
