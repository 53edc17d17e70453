import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import type { LeaseId } from '../contracts/store.ts'
import { isInRange, type KeySpan } from './key-span.ts'

type KeyTree = BTree<ByteString, true>

/** An index from each lease to the sorted names of its keys. */
export class LeasedKeys {
  /** Most leases have one key, and need no tree. A lease without keys has no entry. */
  readonly #keys = new Map<LeaseId, ByteString | KeyTree>()

  /** The leases that have keys attached. */
  get leases(): ReadonlyMap<LeaseId, unknown> {
    return this.#keys
  }

  /** Returns the number of keys attached to a lease. */
  count(lease: LeaseId): number {
    const keys = this.#keys.get(lease)
    return typeof keys === 'string' ? 1 : (keys?.size ?? 0)
  }

  /** Returns the keys attached to a lease, in order. */
  of(lease: LeaseId): ByteString[] {
    const keys = this.#keys.get(lease)
    return typeof keys === 'string' ? [keys] : (keys?.keys('', null) ?? [])
  }

  /** Removes the keys of a lease from the index, and returns them. */
  take(lease: LeaseId): KeyTree {
    const keys = treeOf(this.#keys.get(lease))
    this.#keys.delete(lease)
    return keys
  }

  /** Moves a key from one lease to another. Lease 0 means no lease. */
  move(key: ByteString, from: LeaseId, to: LeaseId): void {
    if (from === to) return
    const formerKeys = this.#keys.get(from)
    const isEmptied = typeof formerKeys === 'object' && formerKeys.delete(key) && formerKeys.size === 0
    if (formerKeys === key || isEmptied) this.#keys.delete(from)
    if (to === 0) return
    const others = this.#keys.get(to)
    const tree = others === undefined ? undefined : treeOf(others)
    tree?.set(key, true)
    this.#keys.set(to, tree ?? key)
  }

  /** Detaches all keys in a deleted range from their leases. */
  clear({ key: from, end }: KeySpan): void {
    for (const [lease, keys] of this.#keys) {
      if (typeof keys === 'string' ? isInRange(keys, from, end) : keys.count(from, end) === keys.size)
        this.#keys.delete(lease)
      else if (typeof keys !== 'string') for (const key of keys.keys(from, end)) keys.delete(key)
    }
  }

  /** Returns an independent copy, in time proportional to the number of leases. */
  clone(): LeasedKeys {
    const copy = new LeasedKeys()
    for (const [lease, keys] of this.#keys)
      copy.#keys.set(lease, typeof keys === 'string' ? keys : keys.clone())
    return copy
  }

  /** Yields each key with its lease. Iterate over a clone if the keys may change meanwhile. */
  *entries(): Generator<readonly [ByteString, LeaseId]> {
    for (const [lease, keys] of this.#keys) {
      if (typeof keys === 'string') yield [keys, lease]
      else for (const [key] of keys.entries()) yield [key, lease]
    }
  }
}

function treeOf(keys: ByteString | KeyTree | undefined): KeyTree {
  if (typeof keys === 'object') return keys
  const tree: KeyTree = new BTree()
  if (keys !== undefined) tree.set(keys, true)
  return tree
}
