import type { AlthingError } from '../../core/contracts/errors.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { Core, Peer } from './core.ts'
import type { Item } from './entry.ts'
import type { Body } from './messages.ts'
import type { Outcome, Request } from './requests.ts'
import type { StalenessMeter } from './staleness.ts'
import type { Stamps } from './stamps.ts'

/** A request under way. It gathers what it must see, runs on this copy, and a write then spreads. */
export interface Call {
  /** Of the request. */
  readonly id: number
  readonly request: Request
  readonly startedMs: number
  deadlineMs: number
  /** Other copies have given it all that they have of its keys up to these stamps. */
  told: Stamps
  /** Set once it has run here. */
  outcome: Outcome | undefined
}

/** What quorum and multi-primary do differently. All else is `ConvergentMachine`. */
export interface Style {
  /** The word for a holder. */
  readonly role: string
  /** Keys that wait to be handed to a copy that was away. */
  readonly hints: number
  /** Why the call cannot succeed now. */
  refusal(request: Request): AlthingError | undefined
  /** `needsMore`: this copy lacks something that the call's session has seen. */
  gather(call: Call, needsMore: boolean): void
  hasGathered(call: Call): boolean
  /** This copy has taken these writes, in this order. */
  spread(call: Call, written: readonly Item[]): void
  hasSpread(call: Call): boolean
  /** It has been answered, or has failed. `outcome` is that of a success. */
  ended(call: Call, outcome: Outcome | undefined): void
  receive(peer: Peer, body: Body, known: Stamps): void
  /** Before each heartbeat to the peer. */
  beat(peer: Peer): void
  tick(): void
  viewChanged(): void
  /** `known` is about to grow by these stamps, whose writes came in no order. */
  learned(known: Stamps): void
}

export interface StyleParts {
  readonly core: Core
  readonly antiEntropy: AntiEntropy
  readonly meter: StalenessMeter
  /** The call may be able to go on. */
  advance(call: Call): void
}

export type MakeStyle = (parts: StyleParts) => Style
