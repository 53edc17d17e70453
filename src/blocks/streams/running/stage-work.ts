import { Heap } from '../../../core/base/heap.ts'
import { isOutage } from '../../topics/outages.ts'
import type { Checkpoint } from '../jobs/job-records.ts'
import type { Stage } from '../jobs/plan.ts'
import type { DueEntry, InstanceTime, Operator } from '../operators/operator.ts'
import type { Cell, Due, KeyedState } from '../state/keyed-state.ts'
import { keyAfter, keyOf, timedKey, timeOf } from '../state/state-keys.ts'
import { isStorable } from '../state/value-codec.ts'
import { endOfTime, type KeyedEvent, madeAt, type StreamEvent } from '../stream-event.ts'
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
  /** Events wait for the watermark, also when all is read. */
  readonly isOrdered: boolean
}

const firedAtOnce = 20_000
const releasedAtOnce = 1_000

/** Timed entries in the order in which they fire: those that a scan has found, and those that are added meanwhile. */
class Agenda {
  readonly #due: Due
  readonly #added = new Heap<string>((a, b) => a < b)
  readonly #news: string[]
  #at = 0
  #last = ''

  constructor(due: Due, news: string[]) {
    this.#due = due
    this.#news = news
  }

  /** The next entry below the key. */
  next(below: string): string | undefined {
    if (this.#news.length > 0)
      for (const key of this.#news.splice(0)) if (key < this.#due.until) this.#added.push(key)
    for (;;) {
      const [found, added] = [this.#due.keys[this.#at], this.#added.peek()]
      const key = added === undefined || (found !== undefined && found < added) ? found : added
      if (key === undefined || key >= below) return undefined
      if (key === added) this.#added.pop()
      else this.#at++
      if (key > this.#last) return (this.#last = key)
    }
  }
}

/** Event time in one instance. It hands events to the operator, holds back those whose order matters, and fires timed entries between them. */
export class StageWork implements InstanceTime {
  latestMs: number
  firedAheadMs: number
  readonly firstFormatUntilMs: number
  eventsIn = 0
  readonly held: HeldEvents
  readonly #parts: WorkParts
  readonly #operator: Operator | undefined
  #progress: Progress
  /** Held events with an earlier clock have their turn. */
  #releaseMs = 0
  /** No timed entry before this is left to fire ahead of the watermark. */
  #aheadFrom = ''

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
    this.#operator = stage.operator?.create({
      state,
      shape,
      emit: outputs.results,
      late,
      guarded,
      time: this,
    })
  }

  get watermarkMs(): number {
    return this.#progress.watermarkMs
  }

  /** A held event has its turn. */
  get canRelease(): boolean {
    return this.held.earliestMs < this.#releaseMs
  }

  /** Something may be left to release or to fire. */
  get isBehind(): boolean {
    return this.canRelease || this.#parts.state.passedMs < this.watermarkMs || this.#mayFireAhead
  }

  /** What later stages may rely on. */
  get progress(): Progress {
    return this.isBehind ? progressAt(this.#parts.state.passedMs) : this.#progress
  }

  /** `tableMs`: how far the other side has come. `isSorted`: events arrive in their order, so none needs to wait for another of the same clock. */
  advance(progress: Progress, tableMs: number, isSorted: boolean): void {
    const { aheadMs, readMs } = progress
    this.#progress = progress
    if (this.#operator?.waitsForTable === true) this.#releaseMs = Math.max(progress.watermarkMs, tableMs)
    else this.#releaseMs = Math.max(aheadMs + (isSorted ? 1 : 0), this.#parts.isOrdered ? 0 : readMs)
  }

  /** `isDirect`: the events come straight from the user's functions. */
  async accept(events: readonly StreamEvent[], side: number, isDirect: boolean): Promise<void> {
    const [operator, { watermarkMs }] = [this.#operator, this]
    if (operator === undefined) {
      this.eventsIn += events.length
      for (const event of events) this.#parts.outputs.results(event)
      return
    }
    const mustBeStorable = isDirect && operator.waitsForTable !== true
    const taken: KeyedEvent[] = []
    for (const given of events as readonly KeyedEvent[]) {
      // Behind the watermark only after its partition was idle, or where a new stage sends to one from a savepoint.
      const event = given.clockMs < watermarkMs ? { ...given, clockMs: watermarkMs } : given
      this.eventsIn += event.count ?? 1
      if (event.timeMs > this.latestMs) this.latestMs = event.timeMs
      // An instance of a class would come back from a checkpoint as a plain object, so it does not wait.
      if (operator.holds?.(event, side) === true && (!mustBeStorable || isStorable(event.data)))
        this.held.add(event)
      else taken.push(event)
    }
    if (taken.length > 0) await this.#take(operator, taken, side)
  }

  /** Hands the next held events to the operator. */
  async release(): Promise<void> {
    const operator = this.#operator as Operator
    const events = await this.held.next(this.#releaseMs, releasedAtOnce)
    const untilMs = Math.min(this.watermarkMs, events.at(-1)?.clockMs ?? 0)
    if (operator.fire === undefined) return this.held.drop(await this.#take(operator, events, 0))
    await this.#withAgenda(untilMs, undefined, async (agenda, due) =>
      this.held.drop(
        await this.#take(operator, events, 0, (timeMs) => this.#fireBefore(agenda, due, timeMs)),
      ),
    )
  }

  /** Does the next part of what it is behind with. */
  async catchUp(): Promise<void> {
    if (this.canRelease) return await this.release()
    const { state } = this.#parts
    const { watermarkMs } = this
    if (this.#operator?.fire === undefined) state.frontier = timedKey(watermarkMs, '')
    else if (state.passedMs >= watermarkMs) await this.#fireAhead()
    else
      await this.#withAgenda(watermarkMs, undefined, (agenda, due) =>
        this.#fireBefore(agenda, due, watermarkMs),
      )
  }

  get #mayFireAhead(): boolean {
    const { aheadMs, watermarkMs } = this.#progress
    return (
      aheadMs > watermarkMs && this.#operator?.fire !== undefined && this.#aheadFrom < timedKey(aheadMs, '')
    )
  }

  /** Returns how many it has taken: all, unless `fireBefore` says that it has not come as far as the next. */
  async #take(
    operator: Operator,
    events: readonly KeyedEvent[],
    side: number,
    fireBefore?: (timeMs: number) => Promise<boolean>,
  ): Promise<number> {
    const { state } = this.#parts
    const keys: string[] = []
    const firsts = events.map((event) => {
      const first = keys.length
      operator.needs(event, side, keys)
      return first
    })
    const cells = await state.cells(keys)
    this.#aheadFrom = ''
    let { passedMs } = state
    for (let i = 0; i < events.length; i++) {
      const event = events[i] as KeyedEvent
      if (fireBefore !== undefined && passedMs < Math.min(event.clockMs, this.watermarkMs)) {
        passedMs = Math.min(event.clockMs, this.watermarkMs)
        if (!(await fireBefore(passedMs))) return i
      }
      try {
        const taking = operator.take(event, side, cells, firsts[i] as number)
        if (taking !== undefined) await taking
      } catch (error) {
        this.#reject(event, error)
      }
    }
    return events.length
  }

  async #withAgenda(
    untilMs: number,
    from: string | undefined,
    work: (agenda: Agenda, due: Due) => Promise<unknown>,
  ): Promise<void> {
    const { state } = this.#parts
    const due = await state.due(untilMs, firedAtOnce, from)
    const operator = this.#operator
    if (operator?.ownKey !== undefined)
      await state.cells(due.keys.flatMap((timed) => this.#ownKeyOf(entryOf(timed)) ?? []))
    state.added = []
    await work(new Agenda(due, state.added), due)
    state.added = undefined
  }

  /** Resolves with whether all before the time has fired. A chain of timers could go on for long, so it stops after a number of them. */
  async #fireBefore(agenda: Agenda, due: Due, timeMs: number): Promise<boolean> {
    const { state } = this.#parts
    const wanted = timedKey(timeMs, '')
    const until = wanted < due.until ? wanted : due.until
    for (let fired = 0, timed = agenda.next(until); timed !== undefined; timed = agenda.next(until)) {
      const firing = this.#fire(timed, due, false)
      if (firing !== undefined) await firing
      state.frontier = keyAfter(timed)
      if (++fired > firedAtOnce) return false
    }
    if (until > state.frontier) state.frontier = until
    return until === wanted
  }

  /** Entries that fire here are deleted one by one, because the frontier stays: events may still come for their times. */
  async #fireAhead(): Promise<void> {
    const { frontier } = this.#parts.state
    const { aheadMs } = this.#progress
    this.firedAheadMs = Math.max(this.firedAheadMs, aheadMs)
    const from = this.#aheadFrom > frontier ? this.#aheadFrom : frontier
    await this.#withAgenda(Math.min(aheadMs, endOfTime), from, async (agenda, due) => {
      for (
        let fired = 0, timed = agenda.next(due.until);
        timed !== undefined;
        timed = agenda.next(due.until)
      ) {
        await this.#fire(timed, due, true)
        this.#aheadFrom = keyAfter(timed)
        if (++fired > firedAtOnce) return
      }
      this.#aheadFrom = due.until
    })
  }

  #fire(timed: string, due: Due, isAhead: boolean): void | Promise<void> {
    const { state } = this.#parts
    const entry = entryOf(timed)
    if (this.#operator?.isPassive?.(entry.key) === true) return
    const cached = state.cached(timed)?.value
    entry.value = cached === undefined ? due.values.get(timed) : cached
    if (isAhead) state.replace(timed, undefined)
    const ownKey = this.#ownKeyOf(entry)
    const own = ownKey === undefined ? undefined : state.cached(ownKey)
    if (ownKey === undefined || own !== undefined) return this.#call(entry, own)
    return state.cells([ownKey]).then(([cell]) => this.#call(entry, cell))
  }

  #call(entry: DueEntry, own: Cell | undefined): void | Promise<void> {
    const reject = (error: unknown): void => this.#reject(madeAt(entry.key, entry.timeMs, entry.value), error)
    try {
      return this.#operator?.fire?.(entry, own as Cell)?.catch(reject)
    } catch (error) {
      reject(error)
    }
  }

  #ownKeyOf(entry: DueEntry): string | undefined {
    const operator = this.#operator
    return operator?.isPassive?.(entry.key) === true ? undefined : operator?.ownKey?.(entry)
  }

  /** An outage that the user's function has met may pass, and is not the fault of the event. */
  #reject(event: KeyedEvent, error: unknown): void {
    if (this.#operator?.isAsync === true && isOutage(error)) throw error
    this.#parts.lostEvents.reject(event, error)
  }
}

function entryOf(timed: string): DueEntry {
  return { timeMs: timeOf(timed), key: keyOf(timed), value: undefined }
}
