import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keyToBytes } from './binary-keys.ts'
import { partitionOfKey } from './murmur2.ts'

/**
 * Returns the partition, from 0, to which the default partitioner sends messages with this key.
 * @throws `invalid-argument` for an invalid key or count.
 */
export function partitionForKey(key: string, partitions: number): number {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
  return partitionOfKey(keyToBytes(key), wholeNumber('partitions', partitions, 1, 2 ** 31 - 1))
}
