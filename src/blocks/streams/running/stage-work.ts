// Drives the operator of one instance of a stream job in event time. It hands events to the operator, holds back
// those whose order matters, and fires the state's timed entries (windows and timers) between them. While the sources
// are silent, entries may also fire "ahead" of the watermark.
import { isOutage } from '../../topics/outages.ts'
import type { Checkpoint } from '../jobs/job-records.ts'
import type { Stage } from '../jobs/plan.ts'
import type { InstanceTime, Operator } from '../operators/operator.ts'
import type { Cell, DueEntry, KeyedState } from '../state/keyed-state.ts'
import { after, isBefore, type Position } from '../state/state-keys.ts'
import { isStorable } from '../state/value-codec.ts'
import { endOfTime, type KeyedEvent, timedEvent, type StreamEvent } from '../stream-event.ts'
import { Agenda } from './agenda.ts'
import type { LostEvents } from './bad-events.ts'
import { HeldEvents } from './held-events.ts'
import type { Outputs } from './outputs.ts'
import { type Progress, progressAt } from './progress.ts'

export interface WorkParts {
  readonly stage: Stage
  readonly state: KeyedState
  readonly outputs: Outputs
  readonly lostEvents: LostEvents
  readonly saved: Checkpoint
  /** If true, held events wait for the watermark even when everything is read. */
  readonly isOrdered: boolean
}

const firedAtOnce = 20_000
const releasedAtOnce = 1_000
const start: Position = { timeMs: 0, key: '' }

export class StageWork implements InstanceTime {
  latestMs: number
  firedAheadMs: number
  readonly firstFormatUntilMs: number
  eventsIn = 0
  readonly held: HeldEvents
  readonly #parts: WorkParts
  readonly #operator: Operator | undefined
  #progress: Progress
  /** Held events with an earlier clock are due. */
  #releaseMs = 0
  /** No timed entry before this is left to fire ahead of the watermark. */
  #aheadFrom = start
  /** The time of the first timed entry. `changed` means that an event or timer has run since the last checkpoint. */
  #firstTimed: number | 'changed' | 'unknown' = 'changed'

  constructor(parts: WorkParts) {
    const { stage, state, outputs, lostEvents, saved } = parts
    this.#parts = parts
    this.#progress = progressAt(saved.watermarkMs)
    this.latestMs = saved.latestMs
    this.firedAheadMs = saved.firedAheadMs ?? 0
    this.firstFormatUntilMs = saved.firstFormatUntilMs ?? saved.latestMs
    this.held = new HeldEvents(state)
    const { shape } = stage.record
    if (shape.kind === 'source') return
    const late = (event: KeyedEvent): void => {
      lostEvents.late += event.count ?? 1
      if (outputs.late === undefined || event.count !== undefined)
        lostEvents.dropLate(event, event.count ?? 1)
      else outputs.late(event)
    }
    const guarded = (event: KeyedEvent, work: () => void): void => {
      try {
        work()
      } catch (error) {
        this.#reject(event, error)
      }
    }
    const emit = outputs.results
    this.#operator = stage.operator?.create({ state, shape, emit, late, guarded, time: this })
  }

  get watermarkMs(): number {
    return this.#progress.watermarkMs
  }

  /** True if a held event is due. */
  get canRelease(): boolean {
    return this.held.earliestMs < this.#releaseMs
  }

  /** True if something may be left to release or to fire. */
  get isBehind(): boolean {
    return this.canRelease || this.#parts.state.passedMs < this.watermarkMs || this.#mayFireAhead
  }

  /** The progress that later stages may rely on. */
  get progress(): Progress {
    return this.isBehind ? progressAt(this.#parts.state.passedMs) : this.#progress
  }

  /** Notes new progress, and works out which held events are due. `tableMs` is the progress of a lookup's table. */
  advance(progress: Progress, tableMs: number, isSorted: boolean): void {
    const { aheadMs, readMs } = progress
    this.#progress = progress
    // With `isSorted`, no event need wait for another of the same clock, so one more millisecond is due.
    if (this.#operator?.waitsForTable === true) this.#releaseMs = Math.max(progress.watermarkMs, tableMs)
    else this.#releaseMs = Math.max(aheadMs + (isSorted ? 1 : 0), this.#parts.isOrdered ? 0 : readMs)
    const { state } = this.#parts
    // An operator that fires nothing can simply forget the timed entries that the watermark has passed.
    if (this.#operator?.fire !== undefined || state.passedMs >= progress.watermarkMs || this.canRelease)
      return
    state.passed = { timeMs: progress.watermarkMs, key: '' }
    state.forgetPassed()
  }

  /** Takes new events. `isDirect` means that they come straight from the user's functions, and were never encoded. */
  async accept(events: readonly StreamEvent[], side: number, isDirect: boolean): Promise<void> {
    const operator = this.#operator
    const { watermarkMs } = this
    if (operator === undefined) {
      this.eventsIn += events.length
      for (const event of events) this.#parts.outputs.results(event)
      return
    }
    const mustBeStorable = isDirect && operator.waitsForTable !== true
    const taken: KeyedEvent[] = []
    for (const given of events as readonly KeyedEvent[]) {
      // A clock is behind the watermark only after an idle partition, or if a new stage feeds one from a savepoint.
      const event = given.clockMs < watermarkMs ? { ...given, clockMs: watermarkMs } : given
      this.eventsIn += event.count ?? 1
      if (event.timeMs > this.latestMs) this.latestMs = event.timeMs
      // An instance of a class would come back from a checkpoint as a plain object, so it does not wait.
      if (operator.mustWait?.(event, side) === true && (!mustBeStorable || isStorable(event.data)))
        this.held.add(event)
      else taken.push(event)
    }
    if (taken.length > 0) await this.#process(operator, taken, side)
    if (events.length < releasedAtOnce || taken.length === events.length) return
    // Held events are released in small batches, but their state is best fetched at once.
    for (const event of events as readonly KeyedEvent[])
      if (event.clockMs >= watermarkMs) operator.requestCells(event, [])
    await this.#parts.state.load()
  }

  /** Hands the next held events to the operator. */
  async release(): Promise<void> {
    const operator = this.#operator as Operator
    const events = await this.held.next(this.#releaseMs, releasedAtOnce)
    const untilMs = Math.min(this.watermarkMs, events.at(-1)?.clockMs ?? 0)
    if (operator.fire === undefined) return this.held.drop(await this.#process(operator, events, 0))
    await this.#withAgenda(untilMs, undefined, async (agenda) =>
      this.held.drop(await this.#process(operator, events, 0, agenda)),
    )
  }

  /** Does the next part of the releasing or firing that is overdue. */
  async catchUp(): Promise<void> {
    if (this.canRelease) return await this.release()
    const { state } = this.#parts
    const { watermarkMs } = this
    if (this.#operator?.fire === undefined) state.passed = { timeMs: watermarkMs, key: '' }
    else if (state.passedMs >= watermarkMs) await this.#fireAhead()
    else await this.#withAgenda(watermarkMs, undefined, (agenda) => this.#fireBefore(agenda, watermarkMs))
  }

  /** The event time of the next window, timer or held event. That takes a scan, so a busy instance omits it. */
  async nextDueMs(): Promise<number | undefined> {
    if (this.#operator?.fire === undefined) return Math.min(endOfTime, this.held.earliestMs)
    if (this.#firstTimed === 'changed') {
      this.#firstTimed = 'unknown'
      return undefined
    }
    if (this.#firstTimed === 'unknown') {
      const { entries } = await this.#parts.state.due(endOfTime, 1, this.#unfiredFrom)
      this.#firstTimed = entries[0]?.timeMs ?? endOfTime
    }
    return Math.min(this.#firstTimed, this.held.earliestMs)
  }

  get #unfiredFrom(): Position {
    const { passed } = this.#parts.state
    return isBefore(passed, this.#aheadFrom) ? this.#aheadFrom : passed
  }

  get #mayFireAhead(): boolean {
    const { aheadMs, watermarkMs } = this.#progress
    return aheadMs > watermarkMs && this.#operator?.fire !== undefined && this.#aheadFrom.timeMs < aheadMs
  }

  /** Passes events to the operator. Returns their number: all, unless too many entries had to fire between them. */
  async #process(
    operator: Operator,
    events: readonly KeyedEvent[],
    side: number,
    agenda?: Agenda,
  ): Promise<number> {
    const { state } = this.#parts
    const cells: (Cell | undefined)[] = []
    const firstCells = events.map((event) => {
      const first = cells.length
      operator.requestCells(event, cells)
      return first
    })
    if (!state.isLoaded) await state.load()
    this.#aheadFrom = start
    this.#firstTimed = 'changed'
    for (let i = 0; i < events.length; i++) {
      const event = events[i] as KeyedEvent
      if (agenda !== undefined) {
        const untilMs = Math.min(event.clockMs, this.watermarkMs)
        if (state.passedMs < untilMs && !(await this.#fireBefore(agenda, untilMs))) return i
      }
      try {
        const taking = operator.take(event, side, cells, firstCells[i] as number)
        if (taking !== undefined) await taking
      } catch (error) {
        this.#reject(event, error)
      }
    }
    return events.length
  }

  /** Runs `work` with the timed entries that are due before `untilMs`, including those that it adds itself. */
  async #withAgenda(
    untilMs: number,
    from: Position | undefined,
    work: (agenda: Agenda) => Promise<unknown>,
  ): Promise<void> {
    const { state } = this.#parts
    const due = await state.due(untilMs, firedAtOnce, from)
    for (const entry of due.entries) this.#cellForFire(entry)
    if (!state.isLoaded) await state.load()
    const agenda = new Agenda(due)
    state.added = agenda.newEntries
    await work(agenda)
    state.added = undefined
  }

  /** Fires the entries before a time. Resolves with false if it stopped early, as in a long chain of timers. */
  async #fireBefore(agenda: Agenda, timeMs: number): Promise<boolean> {
    const { state } = this.#parts
    const wanted = { timeMs, key: '' }
    const until = isBefore(agenda.until, wanted) ? agenda.until : wanted
    for (let fired = 0, entry = agenda.next(until); entry !== undefined; entry = agenda.next(until)) {
      const firing = this.#fire(entry, false)
      if (firing !== undefined) await firing
      state.passed = after(entry)
      if (++fired > firedAtOnce) return false
    }
    if (isBefore(state.passed, until)) state.passed = { timeMs: until.timeMs, key: until.key }
    return until === wanted
  }

  /** Fires entries ahead of the watermark. Each is deleted, since events may still come for their times. */
  async #fireAhead(): Promise<void> {
    const { aheadMs } = this.#progress
    this.firedAheadMs = Math.max(this.firedAheadMs, aheadMs)
    await this.#withAgenda(aheadMs, this.#unfiredFrom, async (agenda) => {
      const { until } = agenda
      for (let fired = 0, entry = agenda.next(until); entry !== undefined; entry = agenda.next(until)) {
        await this.#fire(entry, true)
        this.#aheadFrom = after(entry)
        if (++fired > firedAtOnce) return
      }
      this.#aheadFrom = until
    })
  }

  #fire(entry: DueEntry, isAhead: boolean): void | Promise<void> {
    const { state } = this.#parts
    const { timeMs, key } = entry
    this.#firstTimed = 'changed'
    if (this.#operator?.isPassive?.(key) === true) return
    // An event may have changed the entry since the scan.
    const cached = state.cached(timeMs, key)?.value
    if (cached !== undefined) entry.value = cached
    if (isAhead) state.replace(timeMs, key, undefined)
    const own = this.#cellForFire(entry)
    return state.isLoaded ? this.#call(entry, own) : state.load().then(() => this.#call(entry, own))
  }

  #call(entry: DueEntry, own: Cell | undefined): void | Promise<void> {
    const reject = (error: unknown): void =>
      this.#reject(timedEvent(entry.key, entry.timeMs, entry.value), error)
    try {
      return this.#operator?.fire?.(entry, own as Cell)?.catch(reject)
    } catch (error) {
      reject(error)
    }
  }

  #cellForFire(entry: DueEntry): Cell | undefined {
    const operator = this.#operator
    return operator?.isPassive?.(entry.key) === true ? undefined : operator?.cellForFire?.(entry)
  }

  /** An outage that the user's function has met is not the event's fault, so the instance restarts instead. */
  #reject(event: KeyedEvent, error: unknown): void {
    if (this.#operator?.isAsync === true && isOutage(error)) throw error
    this.#parts.lostEvents.reject(event, error)
  }
}
