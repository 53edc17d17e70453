// Internal hooks between a workflow step and other blocks. Symbols keep them out of the step's public types.
import type { Timers } from '../contracts/world.ts'

/** Where a step's context keeps its {@link StepOrigin}. */
export const stepOrigin: unique symbol = Symbol.for('althing.stepOrigin')

/** Lets another block tie what it stores to a workflow's history. */
export interface StepOrigin {
  /** When the workflow was first started. */
  readonly startedMs: number
  /** Identifies this step. A restart that runs the step again changes it. */
  readonly tag: string
  /** Whether the tag belongs to this workflow, but to a step that a restart has discarded. */
  isForgotten(tag: string): boolean
}

export interface WithStepOrigin {
  readonly [stepOrigin]?: () => StepOrigin
}

/** Where a step's context keeps its {@link StepLife}. */
export const stepLife: unique symbol = Symbol.for('althing.stepLife')

/** Lets work that streams inside a step show that it is alive, without a heartbeat's write to the store. */
export interface StepLife {
  readonly timers: Timers
  /** False if a cancellation reaches the step only through its heartbeats. */
  readonly hearsCancel: boolean
  /** Restarts the step's `heartbeatTimeout`. */
  touch(this: void): void
  /** The step has sent a request, and only waits for its provider until the next `touch`. */
  awaitReply(this: void): void
  /** The step only waits for a lock until the next `touch`. */
  awaitLock(this: void): void
  /** A model has sent a part of its reply. If a serverless call is too short for the rest, the step is not repeated. */
  generated(this: void): void
  /**
   * After a brief failure, the step's retry continues this call of the workflow's function, unless a replay has been
   * requested. If `signal` fires during the wait, the next attempt starts at once, and must then give up.
   */
  retryInPlace(this: void, signal: AbortSignal | undefined): void
  /**
   * The step has stored a state from which its next attempt resumes. If nothing is in flight (`isAtRest`), and a
   * serverless call has too little time left, the step's signal fires. The step must then throw the signal's reason.
   */
  checkpoint(this: void, isAtRest: boolean): void
}

export interface WithStepLife {
  readonly [stepLife]?: () => StepLife
}

/** Where a step's options keep its {@link StepEffect}. */
export const stepEffect: unique symbol = Symbol.for('althing.stepEffect')

/**
 * What an integration knows about its step. `none`: it changes nothing that needs a check, so it is never unresolved.
 * `external`: a run that is stopped or fails while the step's outcome is unknown warns, even without a compensation.
 */
export type StepEffect = 'none' | 'external'

export interface WithStepEffect {
  readonly [stepEffect]?: StepEffect | undefined
}

/**
 * A step option for work whose identity is older than its run, such as an approved tool call: 32 hexadecimal digits,
 * which take the place of the run's nonce in the step's idempotency key. A recorded step keeps the key that it has.
 */
export const givenNonce: unique symbol = Symbol.for('althing.givenNonce')

export interface WithGivenNonce {
  readonly [givenNonce]?: string | undefined
}

/** A step option which says that the function is Althing's own, and never calls the workflow. */
export const leafStep: unique symbol = Symbol.for('althing.leafStep')

export function withEffect<Options extends object>(effect: StepEffect, options: Options): Options {
  return { ...options, [stepEffect]: effect }
}
