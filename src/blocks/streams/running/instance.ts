// Runs one partition of a stream job's stage, while this process owns it. The loop takes events from its inputs, lets
// `StageWork` process them, and periodically commits the output together with a checkpoint. After any failure the
// object is discarded, and the next owner resumes from the last checkpoint.
import { untilTickMs, forUpkeep } from '../../../core/contracts/beat.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { JobParts } from '../jobs/job-parts.ts'
import {
  type Checkpoint,
  type InstanceMetrics,
  type InstanceId,
  type JobRecord,
  type JobView,
  shuffleTopic,
  type StageRecord,
} from '../jobs/job-records.ts'
import type { Stage } from '../jobs/plan.ts'
import { KeyedState } from '../state/keyed-state.ts'
import type { RunStack } from '../state/run-stack.ts'
import { endOfTime, type StreamEvent } from '../stream-event.ts'
import type { JobSettings } from '../stream-options.ts'
import { LostEvents } from './bad-events.ts'
import type { Commits } from './commits.ts'
import { type Input, ShuffleInput } from './inputs.ts'
import { type FoundTopic, Outputs } from './outputs.ts'
import { isSameProgress, JointProgress, lowest, type Progress, progressAt } from './progress.ts'
import { isAheadOfOthers, isTimeNeeded } from './source-pacing.ts'
import type { AwaitCalls } from '../graph.ts'
import { SourceInput } from './source-input.ts'
import { StageWork } from './stage-work.ts'

export interface InstanceParts extends JobParts {
  readonly log: Log
  readonly settings: JobSettings
  readonly stage: Stage
  readonly id: InstanceId
  readonly found: ReadonlyMap<object, FoundTopic>
  readonly commits: Commits
  readonly saved: Checkpoint
  readonly runs: RunStack
  readonly awaitCalls: AwaitCalls
  /** The newest view of the job's records that this process has. */
  view(): JobView
  /** True while the instance should keep running in this process. */
  isWanted(): boolean
}

const upkeepEveryMs = 1_000
const maxSharedCommitMs = 10_000
const yieldEveryMs = 20
const minColdBatch = 4_000
const metricsWindowMs = 2_000
/** A batch is cold if over one event in `readShare` needed a read. The next one is then `growth` times as large. */
const coldBatch = { readShare: 10, growth: 8 }

export class Instance {
  readonly #parts: InstanceParts
  readonly #inputs: readonly Input[]
  readonly #outputs: Outputs
  readonly #state: KeyedState
  readonly #work: StageWork
  readonly #lostEvents: LostEvents
  readonly #jointProgress: JointProgress
  /** True if all events come from one partition of a user's topic, and so arrive in order. */
  readonly #isSorted: boolean
  #progress: Progress
  #changed = Promise.withResolvers<void>()
  /** Initially true, because the first commit fixes the starting offsets. */
  #hasUncommitted = true
  #commitAtMs = 0
  /** Until this time, held events that are due go before a commit, which would only store them. */
  #releaseUntilMs = 0
  /** When each input last gave events. */
  readonly #takenAtMs: number[] = []
  /** Grows while state must be read from storage, where a larger batch needs fewer reads for each key. */
  #batchSize = 0
  #upkeepAtMs = 0
  #yieldAtMs = 0
  #metrics: InstanceMetrics
  #metricsWindow: { readonly atMs: number; readonly eventsIn: number; idleMs: number }

  constructor(parts: InstanceParts) {
    const { saved, stage, id, runs, settings } = parts
    this.#parts = parts
    this.#state = new KeyedState(runs, saved.frontier, settings.memoryBytes)
    const { sentBytes } = saved
    const { outlets } = stage
    const { isOrdered } = settings
    const lostEvents = (this.#lostEvents = new LostEvents(parts))
    const outputs = new Outputs({ ...parts, ...id, outlets, topics: parts.found, sentBytes, lostEvents })
    this.#outputs = outputs
    this.#work = new StageWork({ stage, state: this.#state, outputs, lostEvents, saved, isOrdered })
    this.#jointProgress = new JointProgress(saved.watermarkMs)
    this.#progress = progressAt(saved.watermarkMs)
    this.#isSorted = hasOneSource(parts.view().job, id.stage)
    this.#inputs = stage.inputs.map((_, i) => this.#openInput(i))
    this.#metrics = saved.figures
    this.#metricsWindow = { atMs: this.#nowMs, eventsIn: 0, idleMs: 0 }
  }

  /** Ends a wait, because something that the loop may be waiting for has changed. */
  wake(): void {
    this.#changed.resolve()
  }

  /** Resolves after a last commit once the instance is not wanted. Rejects with `stale-token` if it was taken over. */
  async run(): Promise<void> {
    try {
      if ((this.#parts.saved.held ?? 0) > 0) await this.#work.held.restore()
      while (this.#parts.isWanted()) await this.#step()
      if (this.#hasUncommitted) await this.#commit()
    } finally {
      for (const input of this.#inputs) input.stop()
    }
  }

  get #nowMs(): number {
    return this.#parts.world.clock.monotonicMs()
  }

  /** One turn of the loop. In order of priority, it commits, releases held events, fires windows, reads, or waits. */
  async #step(): Promise<void> {
    const { world, view } = this.#parts
    const work = this.#work
    this.#changed = Promise.withResolvers()
    const { isPaused } = view()
    if (this.#nowMs >= this.#upkeepAtMs && !isPaused) {
      this.#upkeepAtMs = this.#nowMs + untilTickMs(world.clock, upkeepEveryMs)
      for (const input of this.#inputs) await input.upkeep()
    }
    this.#advanceTime()
    const isReleasing = work.canRelease && this.#nowMs < this.#releaseUntilMs
    // At the end of a batch run there is nothing to wait for.
    const isCommitDue = !isReleasing && (this.#nowMs >= this.#commitAtMs || work.watermarkMs === endOfTime)
    const isFull = this.#outputs.isFull || (this.#state.isFull && !isReleasing)
    if (this.#outputs.isBackpressured && !(this.#hasUncommitted && isCommitDue)) return await this.#wait()
    if (this.#hasUncommitted && (isCommitDue || isFull)) return await this.#fireAndCommit()
    // Due windows and timers fire before more events are read. Otherwise the state would grow without end.
    const mustFire = work.isBehind && !this.#hasUncommitted
    const input = mustFire ? undefined : this.#nextInput(isPaused)
    if (work.canRelease) {
      this.#hasUncommitted = true
      await work.release()
      await this.#outputs.settle(0)
    } else if (input !== undefined) await this.#take(input)
    else if (mustFire) await this.#fireAndCommit()
    else return await this.#wait()
    if (this.#nowMs < this.#yieldAtMs) return
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
    this.#yieldAtMs = this.#nowMs + yieldEveryMs
  }

  /** Processes one batch from an input, and sizes the next by how much state this one had to read. */
  async #take(input: Input): Promise<void> {
    const { settings } = this.#parts
    const { operator } = this.#parts.stage
    const state = this.#state
    const i = this.#inputs.indexOf(input)
    this.#hasUncommitted = true
    const events = await this.#gather(input)
    const { reads } = state
    await this.#work.accept(events, operator?.inputs[i]?.side ?? 0, input.isSource)
    await this.#outputs.settle(operator === undefined ? lowest(input.progress, 'watermarkMs') : 0)
    this.#takenAtMs[i] = this.#nowMs
    this.#releaseUntilMs = this.#nowMs + settings.commitEveryMs
    // A join keeps small batches: it may give many results for each event, and cannot commit within a batch.
    const readsMuch = coldBatch.readShare * (state.reads - reads) > Math.max(minColdBatch, events.length)
    const isCold = readsMuch && operator?.shape.kind !== 'join'
    this.#batchSize = isCold
      ? Math.min(state.maxBatch, Math.max(minColdBatch, coldBatch.growth * events.length))
      : Math.floor(this.#batchSize / 2)
  }

  /** Takes a batch of events. It waits only for messages that are already in the topic. */
  async #gather(input: Input): Promise<readonly StreamEvent[]> {
    const batches = [await input.take()]
    const untilMs = this.#nowMs + 4 * this.#parts.settings.commitEveryMs
    for (let count = batches[0]?.length ?? 0; count < this.#batchSize && this.#nowMs < untilMs;) {
      this.#changed = Promise.withResolvers()
      if (input.isReady) {
        const events = await input.take()
        batches.push(events)
        count += events.length
      } else if (!input.isSource || lowest(input.progress, 'readMs') === endOfTime) break
      else await this.#wait(untilMs)
    }
    return batches.length === 1 ? (batches[0] ?? []) : batches.flat()
  }

  /** Combines the inputs' progress in event time, and passes it to the operator. Side 1 is a lookup's table. */
  #advanceTime(): void {
    const { world, stage } = this.#parts
    const progress = this.#jointProgress.of(
      this.#inputs.flatMap((input) => input.progress),
      world.clock.wallMs(),
    )
    const table = this.#inputs.flatMap((input, i) =>
      stage.operator?.inputs[i]?.side === 1 ? input.progress : [],
    )
    this.#work.advance(progress, lowest(table, 'aheadMs'), this.#isSorted)
    if (!isSameProgress(progress, this.#progress)) this.#hasUncommitted = true
    this.#progress = progress
  }

  // Picks the input that is furthest behind in event time, since events of another would only wait in the state. So
  // it also waits a moment for a slower input that has recently had events.
  #nextInput(isPaused: boolean): Input | undefined {
    const { view, id } = this.#parts
    const ready = this.#inputs.filter(
      (input, i) => input.isReady && !(input.isSource && (isPaused || isAheadOfOthers(view(), id, i))),
    )
    const [next] = ready.sort((a, b) => lowest(a.progress, 'watermarkMs') - lowest(b.progress, 'watermarkMs'))
    if (next === undefined) return undefined
    const recentMs = this.#nowMs - 2 * this.#parts.settings.commitEveryMs
    const isExpectedSoon = (other: Input, i: number): boolean =>
      !other.isReady &&
      (this.#takenAtMs[i] ?? 0) > recentMs &&
      lowest(other.progress, 'readMs') < lowest(next.progress, 'watermarkMs')
    return this.#inputs.some(isExpectedSoon) ? undefined : next
  }

  async #wait(untilMs = this.#hasUncommitted ? this.#commitAtMs : Infinity): Promise<void> {
    const beganMs = this.#nowMs
    const upkeepMs = this.#upkeepAtMs > beganMs ? this.#upkeepAtMs - beganMs : upkeepEveryMs
    const waitMs = Math.min(upkeepMs, untilMs - beganMs)
    // A job keeps its process alive, also on `memory:`.
    const { timers } = forUpkeep(this.#parts.world, untilMs - beganMs)
    const timer = timers.after(Math.max(0, waitMs), () => this.wake(), true)
    await this.#changed.promise
    timer.cancel()
    this.#metricsWindow.idleMs += this.#nowMs - beganMs
  }

  async #fireAndCommit(): Promise<void> {
    const work = this.#work
    const state = this.#state
    const outputs = this.#outputs
    const untilMs = this.#nowMs + this.#parts.settings.commitEveryMs
    if (work.isBehind)
      do await work.catchUp().then(() => outputs.settle(0))
      while (work.isBehind && !outputs.isFull && !state.isFull && this.#nowMs < untilMs)
    await this.#commit()
  }

  async #commit(): Promise<void> {
    const { view, commits, runs: stack } = this.#parts
    const state = this.#state
    const beganMs = this.#nowMs
    const { watermarkMs, latestMs, firedAheadMs, firstFormatUntilMs, held, progress } = this.#work
    this.#hasUncommitted = false
    const inputs = this.#inputs.map((input) => input.checkpoint())
    const { appends, sentBytes } = await this.#outputs.take(progress)
    const nextDueMs = await this.#work.nextDueMs()
    held.save()
    const { runs, operations, committed } = await state.forCheckpoint(commits.isAtomic)
    const { frontier } = state
    const checkpoint: Checkpoint = {
      inputs,
      watermarkMs,
      latestMs,
      firedAheadMs,
      firstFormatUntilMs,
      held: held.count,
      nextDueMs,
      frontier,
      runs,
      sentBytes,
      figures: this.#updateMetrics(),
    }
    await commits.commit(appends, checkpoint, operations)
    this.#planCommit(this.#nowMs - beganMs)
    for (const [i, saved] of inputs.entries()) this.#inputs[i]?.committed(saved)
    await committed()
    if (view().isPaused) return
    stack.mergeWhenDue({ frontier, passedMs: state.passedMs }, () => {
      this.#hasUncommitted = true
      this.wake()
    })
  }

  /** Lightly loaded sources that commit every few seconds do so on a common tick, to share packets and syncs. */
  #planCommit(tookMs: number): void {
    const { world, settings } = this.#parts
    const everyMs = settings.commitEveryMs
    const isShared =
      everyMs >= Math.max(upkeepEveryMs, 10 * tookMs) &&
      everyMs <= maxSharedCommitMs &&
      this.#inputs.every(({ isSource }) => isSource)
    this.#commitAtMs = this.#nowMs + (isShared ? untilTickMs(world.clock, everyMs) : everyMs)
    // Nobody would learn of a source's silence before the next commit anyway.
    if (isShared) this.#upkeepAtMs = this.#commitAtMs
  }

  #updateMetrics(): InstanceMetrics {
    const { saved, world } = this.#parts
    const { eventsIn } = this.#work
    const { late, bad, dropped } = this.#lostEvents
    const elapsedMs = this.#nowMs - this.#metricsWindow.atMs
    let { eventsPerSecond, busy } = this.#metrics
    if (elapsedMs >= metricsWindowMs) {
      eventsPerSecond = Math.round(((eventsIn - this.#metricsWindow.eventsIn) * 1_000) / elapsedMs)
      busy = Math.round(100 * Math.max(0, 1 - this.#metricsWindow.idleMs / elapsedMs)) / 100
      this.#metricsWindow = { atMs: this.#nowMs, eventsIn, idleMs: 0 }
    }
    this.#metrics = {
      eventsIn: saved.figures.eventsIn + eventsIn,
      eventsOut: saved.figures.eventsOut + this.#outputs.count,
      eventsLate: saved.figures.eventsLate + late,
      eventsBad: (saved.figures.eventsBad ?? 0) + bad,
      eventsDropped: (saved.figures.eventsDropped ?? 0) + dropped,
      eventsPerSecond,
      busy,
      atMs: Math.floor(world.clock.wallMs()),
    }
    return this.#metrics
  }

  #openInput(i: number): Input {
    const { stage, id, saved: checkpoint, found, view } = this.#parts
    const { partition } = id
    const { job, keys } = view()
    const saved = checkpoint.inputs[i] as Checkpoint['inputs'][number]
    const { mayRepeat } = this.#parts.settings
    const parts = { ...this.#parts, saved, onChange: () => this.wake(), mayRepeat }
    const direct = stage.inputs[i]
    if (direct === undefined)
      return new ShuffleInput({
        ...parts,
        of: { topic: shuffleTopic(keys.name, job, id.stage, i), partition },
      })
    const { name: topic, format } = found.get(direct.source.topic) as FoundTopic
    return new SourceInput({
      ...parts,
      of: { topic, partition },
      format,
      settings: direct.source.settings,
      steps: direct.steps,
      lostEvents: this.#lostEvents,
      isTimeNeeded: (wallMs) => isTimeNeeded(view(), wallMs),
      maxBatch: () => this.#outputs.maxBatch,
      end: job.ends?.find(([name]) => name === topic)?.[1][partition],
      keyedOver: stage.operator === undefined ? undefined : id.stage.partitions,
    })
  }
}

function hasOneSource({ stages }: JobRecord, { inputs: [from, other] }: StageRecord): boolean {
  if (from === undefined || other !== undefined) return false
  return (
    'topic' in from ||
    stages.some(
      ({ name, shape, partitions }) => name === from.stage && shape.kind === 'source' && partitions === 1,
    )
  )
}
