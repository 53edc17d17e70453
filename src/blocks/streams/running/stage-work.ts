import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { OperatorNode } from '../graph.ts'
import type { Checkpoint } from '../jobs/job-records.ts'
import type { Operator } from '../operators/operator.ts'
import type { Cell, KeyedState } from '../state/keyed-state.ts'
import { keyAfter, keyOf, plainKey, timedKey, timeOf } from '../state/state-keys.ts'
import type { KeyedEvent, StreamEvent } from '../stream-event.ts'
import { UserFailure } from './inputs.ts'
import type { Outputs } from './outputs.ts'

const firedAtOnce = 20_000

/** Event time in one instance: it hands events to the operator, sorts out the late ones, and fires what the watermark has passed. */
export class StageWork {
  watermarkMs: number
  latestMs: number
  eventsIn = 0
  eventsLate = 0
  readonly #operator: Operator | undefined
  readonly #state: KeyedState
  readonly #outputs: Outputs

  constructor(node: OperatorNode | undefined, state: KeyedState, outputs: Outputs, saved: Checkpoint) {
    this.watermarkMs = saved.watermarkMs
    this.latestMs = saved.latestMs
    this.#state = state
    this.#outputs = outputs
    const emit = outputs.results
    this.#operator = node?.create({
      state,
      emit,
      watermarkMs: () => this.watermarkMs,
      latestMs: () => this.latestMs,
    })
  }

  /** Something may be left to fire. */
  get isBehind(): boolean {
    return this.#state.passedMs < this.watermarkMs
  }

  /** For a stage without an operator. */
  passOn(event: StreamEvent): void {
    this.eventsIn++
    if (event.clockMs > event.timeMs) this.eventsLate++
    this.#outputs.results(event)
  }

  async process(events: readonly StreamEvent[], input: number): Promise<void> {
    this.eventsIn += events.length
    await this.#asUser(async () => {
      const operator = this.#operator
      if (operator === undefined) return
      const takesLate = operator.takesLate.includes(input)
      const taken: StreamEvent[] = []
      for (const given of events) {
        // Behind the watermark only where a new stage sends to one from a savepoint.
        const event = given.clockMs < this.watermarkMs ? { ...given, clockMs: this.watermarkMs } : given
        if (event.timeMs > this.latestMs) this.latestMs = event.timeMs
        if (event.clockMs > event.timeMs) this.eventsLate++
        if (event.clockMs === event.timeMs || takesLate) taken.push(event)
        else this.#outputs.late(event)
      }
      await operator.process(taken as KeyedEvent[], input)
    })
  }

  /** Fires the next of the timed entries that are due, in the order of their times. */
  async fire(): Promise<void> {
    const [operator, state] = [this.#operator, this.#state]
    const due = operator?.fire === undefined ? [] : await state.due(this.watermarkMs, firedAtOnce)
    if (due.length === 0) {
      state.frontier = timedKey(this.watermarkMs, '')
      return
    }
    const cells =
      operator?.firesAlone === true ? [] : await state.cells(due.map(([timed]) => plainKey(keyOf(timed))))
    await this.#asUser(async () => {
      for (const [i, [timed, value]] of due.entries()) {
        // A timer that was set just now comes first.
        if (state.lowestMarked !== undefined && state.lowestMarked < timed) return
        const firing = operator?.fire?.({ timeMs: timeOf(timed), key: keyOf(timed), value }, cells[i] as Cell)
        if (firing !== undefined) await firing
        state.frontier = keyAfter(timed)
      }
    })
  }

  /** A failure to fetch state is the engine's, and may pass. So may an outage that the user's own function meets. */
  async #asUser(work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      throw isAlthingError(error) ? error : new UserFailure(error)
    }
  }
}
