// What a new owner reads of its predecessors' work.
import { asBuffer } from '../../../core/base/bytes.ts'
import { deleteKey } from '../../../core/block/key-operations.ts'
import type { ActorParts } from '../actor-parts.ts'
import { kvsOf } from '../homes/locator.ts'
import type { Partition } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'
import { readRecord, recallOwnReceipts, recallReceipts } from './receipts.ts'
import { TimeSlices } from './time-slices.ts'

/** Reads the receipts of new partitions, and reports each as soon as its own home has answered. */
export async function recallPartitions(
  parts: ActorParts,
  reads: OwnerReads,
  partitions: readonly Partition[],
  mask: string,
  onRecalled: (partition: Partition) => void,
): Promise<void> {
  const wanted = new Map(partitions.map(({ index, receipts }) => [index, receipts]))
  // A spread type has none of these, except in its first minutes.
  const shared = reads.homes.unfenced(recallReceipts(parts, wanted, mask, reads.homes.signal))
  const slices = new TimeSlices(parts.world)
  await Promise.all(
    partitions.map(async (partition) => {
      await Promise.all([
        shared,
        partition.seat && recallOwnReceipts(parts, slices, partition, (then) => reads.read(partition, then)),
      ])
      onRecalled(partition)
    }),
  )
}

/** Reads the last receipt of an actor that stayed behind at the owner with this token, which can write nothing afterwards. */
export async function recallStraggler(
  { kind }: ActorParts,
  reads: OwnerReads,
  partition: Partition,
  id: string,
  token: number,
): Promise<void> {
  const { index, receipts, seat } = partition
  const read = { op: 'range', key: kind.keys.of('receipts/late', index, `${token}/${id}`) } as const
  const reply = await (seat === undefined
    ? reads.read(partition, [read])
    : reads.write(partition, { then: [read, deleteKey(kind.keys.of('late', index, `${token}/${id}`))] }))
  for (const { value } of kvsOf(reply)) readRecord(asBuffer(value), new Map([[index, receipts]]))
}
