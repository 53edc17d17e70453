// Turns the saved state of a store into the first state of a restored cluster.
import { BTree } from '../../core/base/btree.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { StoreState } from '../../core/model/snapshot.ts'
import type { VersionMap } from '../../core/model/version-map.ts'
import type { NodeId, Configuration } from '../../protocols/raft/types.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import { type GroupDescriptor, groupKeys } from '../../cluster/groups/group-descriptor.ts'
import { memberKeys } from '../../cluster/members/member-record.ts'
import { originKey, restoredPosition } from '../../cluster/members/origin.ts'
import {
  keysWithPrefix,
  withoutHistory,
  withoutPrefix,
  descriptorAt,
} from '../../cluster/backup/backup-state.ts'
import { incompleteBackupKey, lastBackupKey } from '../../cluster/backup/last-backup.ts'
import type { OpenedGroup } from '../../cluster/storage/node-storage.ts'

export const bumpRevisionDefault = 1_000_000

// The ids of leases and sessions skip this many. The old cluster may have given them out after the backup, and its
// clients must not find another client's lease or session under their own id.
const idMargin = 1_000_000

/**
 * Keeps the backup's keys, revisions and leases, and drops its sessions and history.
 *
 * The revision jumps by `bumpRevision`. A client that saw later, lost revisions then gets `compacted` and reads
 * again, instead of waiting for a revision that now means something else. Fencing tokens keep growing too.
 */
export function restoredState(state: StoreState, bumpRevision: number): StoreState {
  const { keys, leases, sessions } = state
  return {
    ...state,
    keys: withoutHistory(keys, keys.revision + bumpRevision),
    leases: { ...leases, nextLease: leases.nextLease + idMargin },
    sessions: { ...sessions, nextSession: sessions.nextSession + idMargin, sessions: new BTree() },
  }
}

/** Records in the store where it was restored from. */
export function withOrigin(state: StoreState, origin: string): StoreState {
  const current = state.keys.current.clone()
  const { revision } = state.keys
  const value = bytesFromText(JSON.stringify(origin))
  current.set(originKey, {
    key: originKey,
    value,
    createRevision: revision,
    modRevision: revision,
    version: 1,
    lease: 0,
  })
  return { ...state, keys: { ...state.keys, current } }
}

/** The members of the new cluster that hold a replica of each group. */
export type Placement = ReadonlyMap<GroupId, readonly NodeId[]>

// Adjusts group 1: replaces the old members and placements by the new ones, and drops the groups that were not
// placed. Users, roles, tokens and settings stay.
export function restoredOwnState(
  state: StoreState,
  members: readonly NodeId[],
  placement: Placement,
): StoreState {
  const current = withoutPrefix(state.keys.current, memberKeys.prefix)
  current.delete(lastBackupKey)
  current.delete(incompleteBackupKey)
  replaceJson(current, memberKeys.counter, (next: number) => Math.max(next, ...members.map((id) => id + 1)))
  for (const key of keysWithPrefix(current, groupKeys.prefix)) {
    const replicaNodes = placement.get(descriptorAt(current, key).id)
    if (replicaNodes === undefined) current.delete(key)
    else replaceJson(current, key, (group: GroupDescriptor) => placed(group, replicaNodes))
  }
  return { ...state, keys: { ...state.keys, current } }
}

/** Spreads the replicas over the members. Each group keeps its number of replicas, if there are enough members. */
export function placeRestored(groups: readonly GroupDescriptor[], members: readonly NodeId[]): Placement {
  return new Map(
    groups.map(({ id, replicas }, groupIndex) => {
      const count = Math.min(replicas, members.length)
      return [
        id,
        Array.from({ length: count }, (_, i) => members[(groupIndex + i) % members.length] as NodeId),
      ]
    }),
  )
}

function placed(group: GroupDescriptor, replicaNodes: readonly NodeId[]): GroupDescriptor {
  return {
    ...group,
    members: replicaNodes,
    founders: replicaNodes,
    placed: replicaNodes,
    former: [],
    sync: undefined,
    isPinned: undefined,
  }
}

/** Changes the JSON value of a key, if the key exists. */
export function replaceJson<T>(tree: VersionMap, key: string, change: (value: T) => T): void {
  const kv = tree.get(key)
  if (kv === undefined) return
  const value = change(JSON.parse(textFromBytes(kv.value)) as T)
  tree.set(key, { ...kv, value: bytesFromText(JSON.stringify(value)) })
}

/** Makes a snapshot the first state of a new group, with an empty log. */
export async function beginWith(
  { storage }: OpenedGroup,
  configuration: Configuration,
  snapshot: Iterable<Uint8Array>,
): Promise<void> {
  const meta = { ...restoredPosition, configuration }
  await storage.saveSnapshot(meta, snapshot)
  await storage.resetTo(meta, { term: meta.term, vote: 0 })
}
