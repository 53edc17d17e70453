import { checkedName } from '../../core/block/names.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { partitionOf } from './actor-keys.ts'

/**
 * Returns the partition of an actor, from 0, given its type's `partitions`. The actors of one partition share
 * a host and a home.
 * @throws `invalid-argument` for an invalid id or count.
 */
export function partitionForActor(id: string, partitions: number): number {
  return partitionOf(checkedName('id', id), wholeNumber('partitions', partitions, 1, 1_024))
}
