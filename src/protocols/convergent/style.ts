import type { AlthingError } from '../../core/contracts/errors.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { Core, Peer } from './core.ts'
import type { Item } from './entry.ts'
import type { Body } from './messages.ts'
import type { Outcome, Request } from './requests.ts'
import type { StalenessMeter } from './staleness.ts'
import type { Stamps } from './stamps.ts'

/** A request in flight. It gathers the data that it must see, runs on this replica, and then spreads its writes. */
export interface Call {
  /** The ID that the answer must carry. */
  readonly id: number
  readonly request: Request
  readonly startedMs: number
  deadlineMs: number
  /** Other replicas have supplied all their writes of the call's keys up to these stamps. */
  told: Stamps
  /** Set once the call has run on this replica. */
  outcome: Outcome | undefined
}

/** The strategy in which quorum and multi-primary replication differ. `ConvergentMachine` does the rest. */
export interface Style {
  /** The name of a serving replica's role, for display. */
  readonly role: string
  /** The number of keys that await hinted handoff to a replica that was away. */
  readonly hints: number
  /** Returns an error if the request cannot succeed now. */
  refusal(request: Request): AlthingError | undefined
  /** Starts to collect data for a call. `needsMore` is true if this replica is behind the call's session. */
  gather(call: Call, needsMore: boolean): void
  hasGathered(call: Call): boolean
  /** Starts to replicate the writes that this replica has just accepted, in their order. */
  spread(call: Call, written: readonly Item[]): void
  hasSpread(call: Call): boolean
  /** Called after the call has been answered. `outcome` is `undefined` if it failed. */
  ended(call: Call, outcome: Outcome | undefined): void
  receive(peer: Peer, body: Body, known: Stamps): void
  /** Called before each heartbeat to the peer. */
  beat(peer: Peer): void
  tick(): void
  viewChanged(): void
  /** Called before `known` grows by these stamps, whose writes arrived out of order. */
  learned(known: Stamps): void
}

export interface StyleParts {
  readonly core: Core
  readonly antiEntropy: AntiEntropy
  readonly meter: StalenessMeter
  /** Resumes a call that may now be able to continue. */
  advance(call: Call): void
}

export type MakeStyle = (parts: StyleParts) => Style
