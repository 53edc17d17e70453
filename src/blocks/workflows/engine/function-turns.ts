// Gives a workflow's function turns of the event loop to itself, and collects the errors of async helpers that it has
// not awaited. Node.js reports unhandled rejections between two immediates, so those of such a turn are the function's.
import { housekeepingTimers } from '../../../core/block/skipped-time.ts'
import type { World } from '../../../core/contracts/world.ts'
import { isUsed, trackInterest } from './promise-interest.ts'
import { isStepFailure } from './unawaited-failures.ts'

let current: FunctionTurns | undefined

/** Set while a workflow's function runs, outside its steps. */
export function currentTurn(): FunctionTurns | undefined {
  return current
}

const ignore = (): void => {}

export class FunctionTurns {
  /** The path of the run. */
  readonly path: string
  readonly #world: World
  #rejected: (readonly [Promise<unknown>, unknown])[] = []

  constructor(world: World, path: string) {
    this.#world = world
    this.path = path
  }

  /** The first error that nothing has awaited or caught. Failed steps are reported as unresolved instead. */
  get unawaited(): { readonly error: unknown } | undefined {
    const found = this.#rejected.find(([promise, error]) => !isUsed(promise) && !isStepFailure(error))
    return found && { error: found[1] }
  }

  /** Whether an async helper has passed this step's error on, and nothing has awaited or caught that. */
  hasIgnored(error: Error): boolean {
    return this.#rejected.some(
      ([promise, thrown]) =>
        !isUsed(promise) &&
        (thrown === error || thrown === error.cause || (thrown as Error | undefined)?.cause === error),
    )
  }

  /** Resolves at the start of a turn in which nothing else has run. */
  next(): Promise<void> {
    const timers = housekeepingTimers(this.#world)
    return new Promise((resolve) => {
      timers.immediate(resolve)
      timers.immediate(this.#end)
    })
  }

  /** Gives the rest of the turn from {@link next} to the function. */
  enter(): void {
    if (this.#world.isSimulated === true) return
    if (current !== undefined) current.#end()
    // oxlint-disable-next-line typescript/no-this-alias -- A process runs one function at a time.
    current = this
    process.on('unhandledRejection', this.keep)
    // Without a listener, Node.js warns of a rejection that is handled late.
    if (this.#rejected.length > 0) process.on('rejectionHandled', ignore)
  }

  readonly keep = (error: unknown, promise: Promise<unknown>): void => {
    // Tracking replaces the prototype, so it would break a subclass of `Promise`.
    if (promise.constructor !== Promise) return
    this.#rejected = this.#rejected.filter(([each]) => !isUsed(each))
    this.#rejected.push([trackInterest(promise), error])
  }

  readonly #end = (): void => {
    if (current !== this) return
    current = undefined
    process.off('unhandledRejection', this.keep)
    if (this.#rejected.length > 0) process.off('rejectionHandled', ignore)
  }
}
