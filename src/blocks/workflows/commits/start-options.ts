import type { Duration } from '../../../core/base/duration.ts'

/** Options for starting a workflow. */
export interface StartOptions {
  /**
   * The workflow's id. Starting again with the same id does nothing while that workflow is stored. Default: a
   * generated id.
   */
  readonly id?: string
  /**
   * Starts a new run if the one with this `id` has ended, even by a failure. An open run is still left alone.
   * Default false.
   */
  readonly replaceEnded?: boolean
  /** Groups this run with others, such as those of one customer, for `search` and any `perKey` limits. Default: none. */
  readonly key?: string
  /** Up to 10 labels by which `search` finds this run, such as `'plan:pro'`. Default: none. */
  readonly tags?: readonly string[]
  /** How long to wait before the run may begin. It is stored at once, and takes signals. Default: no delay. */
  readonly delay?: Duration
  /** The earliest time at which the run may begin. */
  readonly at?: Date
  /** When workers are busy or a key is at its limit, higher values go first. It holds for the whole run and its children. Default 0. */
  readonly priority?: number
  /**
   * Rolls the workflow back unless it has ended or passed its point of no return within this time, counted from
   * the end of any delay. Default: no limit.
   */
  readonly timeout?: Duration
  /**
   * How long the workflow's status, result and id are kept after it ends. Default: the definition's `keepFor`, or else
   * `'7d'`, and `'90d'` for a failed or unresolved run. For a distributed transaction it is `'1d'`.
   */
  readonly keepFor?: Duration
  /** The name of the hook that is called at each ending of this run. See `Workflow.onEnd`. Default: none. */
  readonly onEnd?: string
  /** Cancels the wait of `run`. The workflow itself continues. */
  readonly signal?: AbortSignal
}

// An interface would not be assignable to `Record<string, unknown>`.
/** The result of `start`. */
export type StartResult = {
  readonly id: string
  /** False if the id already had a run, so nothing was started. */
  readonly isNew: boolean
  /** Unless `isNew`: whether that run is open or has ended. */
  readonly existing?: 'open' | 'ended'
}
