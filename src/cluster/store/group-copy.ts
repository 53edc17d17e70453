import type { AlthingError } from '../../core/contracts/errors.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { CopyStart, ReplicatedGroup } from '../replication/replicated-group.ts'

/** Called once, with one of the two. */
export type Callback<T> = (error: AlthingError | undefined, value: T | undefined) => void

/** Takes the parts of a feed. `false`: no more until {@link Feed.resume}. */
export interface FeedSink<Part> {
  push(part: Part): boolean
}

export interface Feed {
  /** More is welcome. */
  resume(): void
  close(): void
}

/**
 * A member's copy of a group, whatever model the group holds. The host that runs it needs the first three; the others serve the clients' `groupCall`, and a model leaves out
 * what it does not have.
 */
export interface GroupCopy {
  readonly group: ReplicatedGroup
  /** While a reason is set, commands that make the state grow are refused with `no-space`. */
  refuseGrowth(reason: string | undefined): void
  /** Stops the group, and all that goes on beside it. */
  close(): void
  /** On the copy that leads: has a command applied. One whose answer was lost comes again, so the model must know it by what it carries. */
  command?(command: Uint8Array, done: Callback<Uint8Array>): void
  /** Answers from the state as it is now, which holds all that was acknowledged before the question. Throws what the client is to be told. */
  read?(query: Uint8Array): Uint8Array
  /** Sends what there is and what comes. Throws as `read` does. */
  follow?(query: Uint8Array, sink: FeedSink<Uint8Array>): Feed
}

/** How a member's copy of a group is made. */
export type OpenCopy = (start: CopyStart, id: GroupId) => Promise<GroupCopy>
