// Finds the block that owns a key, a topic or a blob, by the prefixes that the blocks declare.
import type { ByteString } from '../../core/base/bytes.ts'
import type { BlockData, KeyFamily, Lifetime } from '../../core/contracts/block-data.ts'
import type { KeyRange, KeyValue } from '../../core/contracts/store.ts'
import { type DataOwner, declaredData } from './declared-data.ts'

export interface OwnedFamily extends KeyFamily {
  readonly owner: DataOwner
  /** Matches the prefix of a key. */
  readonly pattern: RegExp
}

/** All keys except those that begin with a zero byte, which a cluster keeps for itself. */
export const clientKeys: KeyRange = { key: '\u0001', end: null }

export const owners = Object.entries(declaredData) as readonly (readonly [DataOwner, BlockData])[]

export const families: readonly OwnedFamily[] = owners.flatMap(([owner, { keys }]) =>
  keys.map((family) => ({
    ...family,
    owner,
    pattern: new RegExp(`^${family.prefix.replaceAll('*', '[^/]*')}`),
  })),
)

/** Finds the declaration that covers a key. If several match, the last one wins. */
export function familyOf(key: ByteString): OwnedFamily {
  // Declared keys begin with one byte and `althing/`. All others are the user's, whose family is the first.
  const mayBeDeclared = key.startsWith('althing/', 1)
  return (mayBeDeclared ? families.findLast(({ pattern }) => pattern.test(key)) : families[0]) as OwnedFamily
}

/** How long this key lives. One without a lease is `durable` or `local`. */
export function lifetimeOf(kv: KeyValue, { lifetime }: KeyFamily = familyOf(kv.key)): Lifetime {
  if (kv.lease === 0 && lifetime !== 'local') return 'durable'
  return typeof lifetime === 'function' ? lifetime(kv) : lifetime
}

/** The owner that declares the longest prefix of this topic's or blob's name. */
export function ownerOf(kind: 'topics' | 'blobs', name: string): DataOwner {
  let best = { owner: 'user' as DataOwner, length: -1 }
  for (const [owner, { [kind]: prefix }] of owners)
    if (prefix !== undefined && prefix.length > best.length && name.startsWith(prefix))
      best = { owner, length: prefix.length }
  return best.owner
}
