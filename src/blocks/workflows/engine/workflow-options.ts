import type { BackoffRange } from '../../../core/base/backoff.ts'
import type { Duration } from '../../../core/base/duration.ts'
import type { RunOutput } from '../../../core/block/run-output.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { type BackoffOption, backoffRange, patientRetries } from '../../../core/retries/retry-policy.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { queueSettings, type RateOption } from '../../queues/queue-settings.ts'
import { uncountedStates } from './turns.ts'

/** Options for a workflow's definition. Those that govern its runs also hold in running workers that omit them. */
export interface WorkflowOptions {
  /** The `attempts` of each step that sets none. With this limit, a long outage fails the step. */
  readonly attempts?: number
  /** The `backoff` of each step that sets none. */
  readonly backoff?: BackoffOption
  /** The `timeout` of each step that sets neither that nor `heartbeatTimeout`. Default: none. */
  readonly stepTimeout?: Duration
  /** The `timeout` of each child that sets none. */
  readonly childTimeout?: Duration
  /**
   * The `keepFor` of each start that sets none. Children inherit it, unless their definition has its own.
   * A change also reaches the open runs.
   */
  readonly keepFor?: Duration
  /** Returns the live stream of the run with this id. The stream then ends, reopens and is erased with its run. */
  readonly output?: (id: string) => RunOutput
  /**
   * The maximum number of workflows that this process runs at once. Sleeping and waiting workflows do not count.
   * Default 100.
   */
  readonly concurrency?: number
  /**
   * Whether these workflows give way to the process's other work, such as requests. While the event loop is behind,
   * fewer than `concurrency` run at once, down to eight. Default false.
   */
  readonly background?: boolean
  /**
   * Limits for each group of runs that share a `key`, across all processes. `concurrency` counts a run until it
   * ends, even while it waits, and `rate` counts starts. A key's runs begin in order, and keys take turns; pass
   * `{}` for that alone. Default: keys are ignored.
   */
  readonly perKey?: {
    readonly concurrency?: number
    readonly rate?: RateOption
    /**
     * Runs that `concurrency` leaves out. `waiting` runs wait for a signal, token or sleep. Those with an unfinished
     * child need `children`. Such a run takes another turn before it goes on, ahead of those that have not begun.
     * Default: none.
     */
    readonly exclude?: readonly ('waiting' | 'children' | 'parked')[]
  }
  /**
   * How often a compensation, or a step past the point of no return, may fail before the workflow is parked
   * (paused for an operator). Default 25, which takes about seven minutes. The work is
   * then still retried every few minutes, unless you set this.
   */
  readonly parkAfter?: number
  /**
   * Whether a run's `onEnd` also gets the state `parked`, when the run stops for a fix or an operator. A parked
   * run still counts for its key, unless `perKey.exclude` names it. Default false.
   */
  readonly reportParked?: boolean
  /**
   * Whether `cancel` fires the `signal` of running steps, and cancels children, within a second. Otherwise
   * steps stop at their next heartbeat, and children once those steps have ended. Default true.
   * Unless you set it, a step with a compensation may first run for five minutes.
   */
  readonly abortOnCancel?: boolean
  /**
   * Replaces this process's definition of the same name, as a hot reload needs. A running workflow keeps the old
   * code until it next waits. Default false: a second definition fails with `conflict`.
   */
  readonly replace?: boolean
  /**
   * The workflow's name in earlier code, or several. This definition also runs the workflows of those names, and its
   * handle finds them by their ids. Only for `workflows.open`. Default: none.
   */
  readonly formerly?: string | readonly string[]
  /**
   * The version of the function. A run ends on the version that it began with, and one from before you set this is of
   * version 1. Only for `workflows.open`. Default: none, and open runs follow each deploy.
   */
  readonly version?: number
  /** The functions of the earlier versions that open runs still need, by version. Default: none. */
  readonly earlier?: Readonly<Record<number, (workflow: never, input: never) => Promise<unknown>>>
}

export const workflowOptionNames = [
  'perKey',
  'output',
  'attempts',
  'backoff',
  'stepTimeout',
  'childTimeout',
  'keepFor',
  'concurrency',
  'background',
  'parkAfter',
  'reportParked',
  'abortOnCancel',
  'replace',
]

/** Durations are in milliseconds. */
export interface WorkflowDefaults {
  readonly attempts?: number | undefined
  readonly backoff?: BackoffRange | undefined
  readonly stepTimeout?: number | undefined
  readonly childTimeout?: number | undefined
  readonly keepFor?: number | undefined
}

/** Throws `invalid-argument`. */
export function workflowDefaults(options: WorkflowOptions): WorkflowDefaults {
  const { attempts, backoff, perKey } = options
  if (perKey !== undefined) {
    assertKnownOptions(perKey, ['concurrency', 'rate', 'exclude'])
    const { exclude = [], ...limits } = perKey
    queueSettings({ perKey: limits })
    if (!Array.isArray(exclude) || exclude.some((state) => !uncountedStates.includes(state)))
      throw invalidArgument('perKey.exclude', exclude, "a list of 'waiting', 'children' and 'parked'")
    if (exclude.length > 0 && limits.concurrency === undefined)
      throw invalidArgument('perKey.concurrency', undefined, 'a number, if you set perKey.exclude')
  }
  const msOf = (field: 'stepTimeout' | 'childTimeout' | 'keepFor', minMs: number): number | undefined =>
    options[field] === undefined ? undefined : durationArgument(field, options[field], minMs)
  return {
    attempts: attempts === undefined ? undefined : wholeNumber('attempts', attempts, 1, 1e6),
    backoff: backoff === undefined ? undefined : backoffRange(backoff, patientRetries.backoff),
    stepTimeout: msOf('stepTimeout', 1),
    childTimeout: msOf('childTimeout', 1),
    keepFor: msOf('keepFor', 1_000),
  }
}
