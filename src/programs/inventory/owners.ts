// Finds the block that owns a key, a topic or a blob, by the prefixes that the blocks declare.
import type { ByteString } from '../../core/base/bytes.ts'
import type { BlockData, KeyFamily, Lifetime } from '../../core/contracts/block-data.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { type DataOwner, declaredData } from './declared-data.ts'

export interface OwnedFamily extends KeyFamily {
  readonly owner: DataOwner
  /** Matches the prefix of a key. */
  readonly pattern: RegExp
}

export const owners = Object.entries(declaredData) as readonly (readonly [DataOwner, BlockData])[]

export const families: readonly OwnedFamily[] = owners.flatMap(([owner, { keys }]) =>
  keys.map((family) => ({
    ...family,
    owner,
    pattern: new RegExp(`^${family.prefix.replaceAll('*', '[^/]*')}`),
  })),
)

export function familyOf(key: ByteString): OwnedFamily {
  // The user's family is the first, and matches every key.
  const mayBeDeclared = key.startsWith('althing/', 1)
  return (mayBeDeclared ? families.findLast(({ pattern }) => pattern.test(key)) : families[0]) as OwnedFamily
}

/** How long this key lives. One without a lease is `durable` or `local`. */
export function lifetimeOf(kv: KeyValue, { lifetime }: KeyFamily = familyOf(kv.key)): Lifetime {
  if (kv.lease === 0 && lifetime !== 'local') return 'durable'
  return typeof lifetime === 'function' ? lifetime(kv) : lifetime
}

export function ownerOf(kind: 'topics' | 'blobs', name: string): DataOwner {
  let best = { owner: 'user' as DataOwner, length: -1 }
  for (const [owner, { [kind]: prefix }] of owners)
    if (prefix !== undefined && prefix.length > best.length && name.startsWith(prefix))
      best = { owner, length: prefix.length }
  return best.owner
}
