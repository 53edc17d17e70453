import type { HardState } from '../../protocols/raft/types.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { Item } from './items.ts'
import type { GroupImage } from './node-image.ts'
import type { RemovedGroups } from './removed-groups.ts'
import type { RetiredGroup } from './retired-groups.ts'

/** What the write-ahead log tracks about each group while it is open. */
export interface GroupState {
  readonly group: GroupId
  readonly initialConfiguration: GroupBeginning
  hardState: HardState
  /** The index after the group's last entry. After a reset it may be higher, since the dropped entries are unknown. */
  nextIndex: number
  /** Entries up to this index are no longer needed. */
  compactedIndex: number
  /** The index of the newest durable snapshot, or 0 if there is none. */
  snapshotIndex: number
  /** The segment that was current when `onPinned` was last called. */
  askedAtSequence: number
  /** Tells the group that it keeps old segments from being removed. */
  onPinned: () => void
}

export function newGroupState(
  group: GroupId,
  initialConfiguration: GroupBeginning,
  hardState: HardState,
): GroupState {
  return {
    group,
    initialConfiguration,
    hardState,
    nextIndex: 1,
    compactedIndex: 0,
    snapshotIndex: 0,
    askedAtSequence: 0,
    onPinned: () => {},
  }
}

export function groupStateOf(group: GroupId, { log, initialConfiguration }: GroupImage): GroupState {
  return {
    ...newGroupState(group, initialConfiguration, log.hardState),
    nextIndex: log.maxNextIndex,
    compactedIndex: log.firstIndex - 1,
  }
}

/** Updates the state for an item that is about to be written. */
export function noteItem(state: GroupState, item: Item): void {
  switch (item.type) {
    case 'hardState':
      state.hardState = item.hardState
      return
    case 'entry':
      state.nextIndex = item.entry.index + 1
      return
    case 'reset':
      state.nextIndex = Math.max(state.nextIndex, item.index + 1)
  }
}

/** Returns the items that begin a segment. They restate everything, so that earlier segments can be removed. */
export function startItems(
  groups: ReadonlyMap<GroupId, GroupState>,
  removed: RemovedGroups,
  retired: ReadonlyMap<GroupId, RetiredGroup>,
): Item[] {
  const live = [...groups.values()].map(({ group, nextIndex, hardState, initialConfiguration }): Item => {
    return { type: 'group', group, start: { nextIndex, hardState, initialConfiguration } }
  })
  const gone = removed.runs.map(({ first, last }): Item => ({ type: 'gone', group: first, last }))
  const kept = [...retired].map(([group, kept]): Item => ({ type: 'retired', group, kept }))
  return [...live, ...gone, ...kept]
}
