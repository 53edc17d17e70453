import type { AlthingError } from '../../core/contracts/errors.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { CopyStart, ReplicatedGroup } from '../replication/replicated-group.ts'

/** A callback that is called once, with either an error or a result. */
export type Callback<T> = (error: AlthingError | undefined, value: T | undefined) => void

/** Receives what a replica streams to a client. Returning false from `push` pauses it until {@link Feed.resume}. */
export interface FeedSink<Part> {
  push(part: Part): boolean
}

export interface Feed {
  /** Resumes a paused feed. */
  resume(): void
  close(): void
}

/** A replica of a group, with any data model. The optional methods serve clients' `groupCall` requests. */
export interface GroupCopy {
  readonly group: ReplicatedGroup
  /** While a reason is set, commands that make the state grow are refused with `no-space`. */
  refuseGrowth(reason: string | undefined): void
  /** Stops the replica and its background work. */
  close(): void
  /** Applies a command on the leader. Clients retry after a lost reply, so the model must deduplicate commands. */
  command?(command: Uint8Array, done: Callback<Uint8Array>): void
  /** Answers a query from the current state, which includes all acknowledged writes. Thrown errors go to the client. */
  read?(query: Uint8Array): Uint8Array
  /** Streams existing and future data to `sink`. Thrown errors go to the client. */
  follow?(query: Uint8Array, sink: FeedSink<Uint8Array>): Feed
}

/** Opens a replica of a group. */
export type OpenCopy = (start: CopyStart, id: GroupId) => Promise<GroupCopy>
