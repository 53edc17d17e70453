// Keeps a run's live stream in step with the run during one task (docs/design/agents.md#output-follows-its-run).
import { detached } from '../../../core/base/async-context.ts'
import { insist } from '../../../core/block/insist.ts'
import {
  endWithRun,
  followRun,
  type FollowsRun,
  type KeptRunState,
  type NewContent,
  reserveForRun,
  type StreamEnd,
} from '../../../core/block/run-output.ts'
import { housekeepingTimers } from '../../../core/block/skipped-time.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { hasEnded, runOutcome, type RunRecord } from '../model/run-record.ts'
import type { RunJob } from '../storage/run-jobs.ts'

/** Output that a binding has shown to its page, and leaves for the run's last commit to store. */
export interface LeftOutput {
  readonly content: NewContent
  /** Writes it to the stream after all. Unless the run `isSaved`, it saves that first. */
  flush(isSaved: boolean): Promise<void>
}

/** A task's job. It has an `output` if its workflow has one. */
export type TaskJob = RunJob & { output?: TaskOutput }

/** A new run that completes within this time writes its stream only once. */
const shortRunMs = 50

export class TaskOutput {
  readonly name: string
  left: LeftOutput | undefined
  /** Tells a binding that the run's last commit has ended the stream, or that its page must now read the store. */
  onClosed: ((hasEnded: boolean) => void) | undefined
  /** Resolves when a binding should begin to store the stream. */
  readonly due: Promise<void>
  readonly #parts: RunParts
  readonly #job: RunJob
  readonly #stream: FollowsRun
  readonly #due = Promise.withResolvers<void>()
  readonly #isNew: boolean
  #timer: Timer | undefined
  #matching: Promise<void> | undefined
  #end: StreamEnd | undefined

  /** `isNew`: this is the first task of a run that this process has just started. */
  constructor(parts: RunParts, job: RunJob, stream: FollowsRun, isNew: boolean) {
    this.name = stream.name
    this.due = this.#due.promise
    this.#parts = parts
    this.#job = job
    this.#stream = stream
    this.#isNew = isNew
  }

  /** True while this task has not looked at the stored stream. */
  get isUntouched(): boolean {
    return this.#matching === undefined
  }

  /** Runs the task between two matches. A crash repeats the job, and so those. The first may be left for `matched`. */
  async around(task: () => Promise<void>, mayPostpone: boolean): Promise<void> {
    const timers = housekeepingTimers(this.#parts.world)
    if (mayPostpone && this.#isNew)
      this.#timer = timers.after(shortRunMs, () => void this.matched().catch(() => {}))
    else await (this.#matching = this.#begin())
    try {
      await task()
    } finally {
      this.#timer?.cancel()
      this.#due.resolve()
      await this.#matching?.catch(() => {})
    }
    await (this.#end?.cleanUp() ?? this.#match())
  }

  /** Resolves once the stream belongs to this run, and lasts with it. */
  matched(): Promise<void> {
    this.#due.resolve()
    // The task is under way by now, so a short outage must not end it.
    return (this.#matching ??= detached(() =>
      insist(this.#parts.world, this.#job.signal, () => this.#begin()),
    ))
  }

  /** Stores what a binding has left. */
  async flush(isSaved = false): Promise<void> {
    const { left } = this
    this.left = undefined
    await left?.flush(isSaved)
    this.onClosed?.(false)
  }

  /** The stream's part of the commit that ends the run like this. Without one, the stream is ended after the task. */
  async endFor(ended: RunRecord): Promise<StreamEnd | undefined> {
    this.#timer?.cancel()
    if (this.#matching !== undefined && this.left !== undefined) return undefined
    await this.#matching
    const content = this.isUntouched ? (this.left?.content ?? { token: 0, chunks: [] }) : undefined
    return await this.#stream[endWithRun](this.#parts.home, stateOf(ended), content)
  }

  /** Call it once the commit with these writes is stored. */
  onEnded(end: StreamEnd): void {
    this.#end = end
    this.left = undefined
    this.onClosed?.(true)
  }

  async #begin(): Promise<void> {
    if (!this.#isNew || !(await this.#stream[reserveForRun]())) await this.#match()
  }

  #match(): Promise<void> {
    return this.#stream[followRun](async () => {
      const head = await this.#parts.runs.head(this.#job.data)
      return head && stateOf(head.record)
    })
  }
}

export function stateOf(record: RunRecord): KeptRunState {
  // Browsers get this text, so it names only the state.
  const error = hasEnded(record) && record.status.state !== 'completed' ? runOutcome(record).state : undefined
  const { startMs: startedMs } = record.timing
  return { startedMs, hasEnded: hasEnded(record), error, keepMs: record.retention.keepMs }
}
