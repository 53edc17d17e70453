// What a new owner reads of its predecessors' work.
import { asBuffer, prefixRange } from '../../../core/base/bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey } from '../../../core/block/key-operations.ts'
import type { RangeRequest } from '../../../core/contracts/store.ts'
import type { ActorParts } from '../actor-parts.ts'
import { kvsOf } from '../homes/locator.ts'
import type { Partition } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'
import { ReceiptReader } from './receipt-reader.ts'
import { readRecord } from './receipts.ts'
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
  const { store, world, kind } = parts
  const { signal } = reads.homes
  const slices = new TimeSlices(world)
  const range = (request: RangeRequest) => insist(world, signal, () => store.range(request, { signal }))
  // A spread type has none of these, except in its first minutes.
  const shared = reads.homes.unfenced(
    new ReceiptReader({ root: kind.keys.receipts, wanted, mask, slices, range }).recall(),
  )
  await Promise.all(
    partitions.map(async (partition) => {
      await Promise.all([shared, partition.seat && recallFromHome(parts, reads, partition, slices)])
      onRecalled(partition)
    }),
  )
}

async function recallFromHome(
  { kind: { keys } }: ActorParts,
  reads: OwnerReads,
  partition: Partition,
  slices: TimeSlices,
): Promise<void> {
  const { index, receipts } = partition
  const range = async (request: RangeRequest) => {
    const [reply] = (await reads.read(partition, [{ op: 'range', ...request }])).replies
    return reply?.op === 'range' ? reply : { kvs: [], more: false }
  }
  const readerOf = (root: string) =>
    new ReceiptReader({ root, wanted: new Map([[index, receipts]]), slices, range })
  const late = keys.of('receipts/late', index)
  await Promise.all([readerOf(keys.of('recent', index)).recall(), readerOf(late).read(prefixRange(late))])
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
