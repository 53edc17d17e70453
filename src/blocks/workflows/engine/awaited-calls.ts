// Creates the promises of a workflow's calls, and finds out which of them the function still awaits. A wait that the
// function has left behind in a `Promise.race` must not consume a signal.
import type { Components } from './components.ts'
import { ProbedWait } from './probed-wait.ts'
import { type Interest, interestIn, isCombined, trackInterest } from './promise-interest.ts'

export class AwaitedCalls {
  readonly #outcomes: Components['outcomes']
  readonly #unprobed: ProbedWait[] = []
  readonly #openSteps = new Set<PromiseWithResolvers<unknown>>()

  constructor(outcomes: Components['outcomes']) {
    this.#outcomes = outcomes
  }

  newOutcome(isOpenWait: boolean): PromiseWithResolvers<unknown> {
    const outcome = isOpenWait ? new ProbedWait() : Promise.withResolvers<unknown>()
    if (outcome instanceof ProbedWait) this.#unprobed.push(outcome)
    // The function may await another step first, and Node.js must not report this failure as unhandled.
    else outcome.promise.catch(() => {})
    void trackInterest(outcome.promise)
    return outcome
  }

  openStep(outcome: PromiseWithResolvers<unknown>): void {
    this.#openSteps.add(outcome)
  }

  closeStep(outcome: PromiseWithResolvers<unknown>): void {
    this.#openSteps.delete(outcome)
  }

  /** True if a step is open that is in no race, so the function may be on its way to another wait. */
  get awaitsStep(): boolean {
    return [...this.#openSteps].some(({ promise }) => !isCombined(promise))
  }

  get needsProbe(): boolean {
    return this.#unprobed.length > 0
  }

  /** Call it between the function's turns of the event loop. */
  async probe(): Promise<void> {
    await Promise.all(this.#unprobed.splice(0).map((wait) => wait.probe(this.#outcomes.count)))
  }

  /** Returns `undefined` if the answer needs another probe. */
  interestIn(outcome: PromiseWithResolvers<unknown>): Interest | undefined {
    const interest = interestIn(outcome.promise)
    if (interest !== 'wanted' || !(outcome instanceof ProbedWait)) return interest
    const isAbandoned = outcome.isAbandoned(this.#outcomes.count)
    if (isAbandoned === undefined) return void this.#unprobed.push(outcome)
    return isAbandoned ? 'callbacks' : 'wanted'
  }
}
