import { BTree } from '../../core/base/btree.ts'
import { prefixEnd, textFromBytes } from '../../core/base/bytes.ts'
import { History } from '../../core/model/history.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import { accessPrefix } from '../../core/model/system-keys.ts'
import { type GroupDescriptor, groupKeys } from '../groups/group-descriptor.ts'
import type { VersionMap } from '../../core/model/version-map.ts'
import type { KeyValue } from '../../core/contracts/store.ts'

/**
 * The part of a frozen store that goes into a backup: its current keys and leases. It omits the history, and the
 * client sessions, which mean nothing to another cluster. `withoutAccess` also omits users, roles and tokens.
 */
export function backupState(state: StoreState, withoutAccess: boolean): StoreState {
  const { keys, sessions } = state
  const current = withoutAccess ? withoutPrefix(keys.current, accessPrefix) : keys.current
  return {
    ...state,
    keys: withoutHistory({ ...keys, current }, keys.revision),
    sessions: { ...sessions, sessions: new BTree() },
  }
}

/** The same keys, compacted up to `revision`, which is the state's revision or a later one. */
export function withoutHistory(keys: StoreState['keys'], revision: number): StoreState['keys'] {
  return { ...keys, revision, compactRevision: revision, history: new History().after(revision) }
}

export function withoutPrefix(tree: VersionMap, prefix: string): VersionMap {
  const kept = tree.clone()
  for (const key of keysWithPrefix(tree, prefix)) kept.delete(key)
  return kept
}

export function hasPrefix(tree: VersionMap, prefix: string): boolean {
  let isFound = false
  tree.scan(prefix, prefixEnd(prefix) ?? null, () => {
    isFound = true
    return false
  })
  return isFound
}

export function keysWithPrefix(tree: VersionMap, prefix: string): string[] {
  const keys: string[] = []
  tree.scan(prefix, prefixEnd(prefix) ?? null, (_, key) => {
    keys.push(key)
    return true
  })
  return keys
}

/** The descriptors of all groups, from the state of the default store. */
export function descriptorsIn(state: StoreState): GroupDescriptor[] {
  const { current } = state.keys
  return keysWithPrefix(current, groupKeys.prefix).map((key) => descriptorAt(current, key))
}

export function descriptorAt(tree: VersionMap, key: string): GroupDescriptor {
  return JSON.parse(textFromBytes((tree.get(key) as KeyValue).value)) as GroupDescriptor
}
