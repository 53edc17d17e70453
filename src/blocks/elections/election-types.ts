import type { Duration } from '../../core/base/duration.ts'
import type { KeyRight } from '../../core/block/right.ts'

/** Options for `elections.campaign`. */
export interface CampaignOptions {
  /**
   * A value that observers see while this candidate leads, such as its address. At most 65,536 characters.
   * Default `''`.
   */
  readonly value?: string
  /**
   * The TTL of the leader's lease. If the leader dies, the next candidate takes over within this time. Default `'10s'`.
   */
  readonly ttl?: Duration
  /**
   * The candidate's name, as used by `transfer`. A name that is already campaigning fails with `conflict`.
   * Default: a random name.
   */
  readonly candidate?: string
  /** Ends the campaign (`aborted`). Without it a campaign lasts until it is won or the service is closed. */
  readonly signal?: AbortSignal
}

/** A term of leadership that this process has won. */
export interface Leadership extends KeyRight, AsyncDisposable {
  /** The election's name. */
  readonly election: string
  /** The candidate's name. */
  readonly candidate: string
  /** The fencing token: larger than that of every earlier leader of this election. No two leaders have the same. */
  readonly term: number
  /** True while no other candidate can be the leader. It is evaluated on each access. */
  readonly isLeader: boolean
  /** Changes the value that observers see. Rejects with `lost` or `stale-token` if the leadership has ended. */
  proclaim(value: string): Promise<void>
  /** Gives up the leadership, so that the next candidate takes over. Idempotent. */
  resign(): Promise<void>
  /**
   * Hands the leadership to a waiting candidate. If that candidate dies first, the usual order applies.
   * @throws `not-found` if it is not campaigning. This process then remains the leader.
   */
  transfer(candidate: string): Promise<void>
}

/** The current leader, as recorded in the store. */
export interface Leader {
  /** The leader's term, which is also its fencing token. */
  readonly term: number
  /** The candidate's name. */
  readonly candidate: string
  /** The value that the leader has published. */
  readonly value: string
  /** When the leader was elected, in Unix milliseconds on its own clock. */
  readonly electedAtMs: number
}

export interface ElectionState {
  /** The current leader, or `undefined` if there is none. */
  readonly leader: Leader | undefined
  /** The store revision at which this state was read. */
  readonly revision: number
}

export interface Candidate {
  /** The candidate's name. */
  readonly candidate: string
  /** When the campaign began, in Unix milliseconds on the candidate's clock. */
  readonly since: number
  /** True if the previous leader chose this candidate as its successor. */
  readonly isHeir: boolean
}
