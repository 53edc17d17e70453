import type { RangeRequest } from '../../../core/contracts/store.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import { TimeSlices } from '../placement/time-slices.ts'
import { ReceiptReader } from './receipt-reader.ts'
import { partitionMask } from './receipts.ts'

// Reads the receipts (results of recent calls) that former owners have left for these partitions. It reports each
// partition as soon as its own store has answered.
export async function recallPartitions(
  silo: Silo,
  partitions: readonly Partition[],
  onRecalled: (partition: Partition) => void,
): Promise<void> {
  const { store, world, kind, view, signal } = silo
  const wanted = new Map(partitions.map(({ index, receipts }) => [index, receipts]))
  const mask = partitionMask(partitions, view.owners.length)
  const slices = new TimeSlices(world)
  const range = (request: RangeRequest) =>
    silo.insist(() => store.range({ ...request, skipCount: true }, { signal }))
  const shared = silo.homes.beforeMoves(
    new ReceiptReader({ root: kind.keys.receipts, wanted, mask, slices, range }).recall(),
  )
  const recallOwn = ({ index, receipts, store }: Partition, root: string): Promise<void> => {
    const wanted = new Map([[index, receipts]])
    return new ReceiptReader({ root, wanted, slices, range: (request) => store.range(request) }).recall()
  }
  await Promise.all(
    partitions.map(async (partition) => {
      await Promise.all([shared, ...partition.store.ownReceipts.map((root) => recallOwn(partition, root))])
      onRecalled(partition)
    }),
  )
}
