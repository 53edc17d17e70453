import type { Message, NodeId } from '../raft/types.ts'
import type { Feed } from './feed.ts'
import type { SyncCore } from './sync-core.ts'

/** The replicas that an epoch's leader sends entries to, directly or not. It affects speed, never what commits. */
export interface Route {
  /** The leader, then the replicas that keep up, in order. */
  readonly line: readonly NodeId[]
  /** The replicas that are catching up, or are not responding. */
  readonly behind: readonly NodeId[]
  /** The leader's first heartbeat round with this route. */
  readonly sinceRound: number
}

/** The strategy in which primary-backup and chain replication differ. `SyncMachine` does the rest. */
export interface Style {
  /** The display name of the role at position `place`, from 0, among `count` in-sync replicas. */
  roleAt(place: number, count: number): string
  /** The replicas that receive their entries from `id`. */
  fedBy(id: NodeId, route: Route): readonly NodeId[]
  /** Absent if the leader feeds all replicas itself. */
  makeRelay?(core: SyncCore): Relay
}

/** Forwards entries through a replica that is not the leader. */
export interface Relay {
  /** Absent while this replica forwards nothing. */
  readonly feed: Feed | undefined
  /** Called on the leader with each heartbeat. */
  announce(route: Route, round: number): void
  /** Handles a protocol message of the current epoch. */
  receive(message: Extract<Message, { type: 'protocol' }>): void
  /** Forwards new entries. Called after each step. */
  passOn(): void
}
