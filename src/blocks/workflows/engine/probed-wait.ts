// Finds out whether a workflow's function still awaits a wait that is wrapped in an async helper. The helper hides
// what becomes of its result, but V8's async stack trace follows it. If the trace from a wait once reached the
// workflow's function and no longer does, the function has left that wait behind in a race.
import { callSites } from '../../../core/base/call-sites.ts'
import { onlyUseOf } from './promise-interest.ts'

type Gate = PromiseWithResolvers<() => unknown>

/** A trace that contains this function has reached the workflow's function. */
export async function awaitWorkflowFunction(result: unknown): Promise<unknown> {
  return await result
}

/** The promise of a wait. It follows a gate promise, so a probe can run in the same async chain without settling it. */
export class ProbedWait implements PromiseWithResolvers<unknown> {
  #gate: Gate = Promise.withResolvers()
  readonly promise: Promise<unknown> = this.#gate.promise.then((pass) => pass())
  /** Only an `awaited` wait is probed again. If in doubt, a wait stays `wanted` for good. */
  #state: 'new' | 'awaited' | 'abandoned' | 'wanted' = 'new'
  #probedAt = -1

  resolve(value: unknown): void {
    this.#state = 'wanted'
    this.#gate.resolve(() => value)
  }

  reject(reason: unknown): void {
    // This keeps the rejection handled. Attached any sooner, the second consumer would end the trace.
    this.promise.catch(() => {})
    this.resolve(Promise.reject(reason))
  }

  /** Returns `undefined` if it needs a probe, because the function has got more `outcomes` since the last one. */
  isAbandoned(outcomes: number): boolean | undefined {
    if (this.#state === 'wanted' || onlyUseOf(this.promise) === undefined) return false
    return this.#state === 'abandoned' || (this.#probedAt === outcomes ? false : undefined)
  }

  async probe(outcomes: number): Promise<void> {
    const use = onlyUseOf(this.promise)
    if (use === undefined) this.#state = 'wanted'
    if (use === undefined || this.#state === 'wanted') return
    const sites = await new Promise<NodeJS.CallSite[]>((answer) => {
      const next: Gate = Promise.withResolvers()
      const captureTrace = (): Promise<unknown> => {
        answer(callSites())
        return next.promise.then((pass) => pass())
      }
      // Tracking wraps the resolvers of a race, so the probe takes a path to them that never settles.
      if (use !== 'await') return void Promise.resolve().then(captureTrace).then(use[0], use[1])
      this.#gate.resolve(captureTrace)
      this.#gate = next
    })
    const isAwaited = sites.some((site) => site.getFunctionName() === awaitWorkflowFunction.name)
    this.#state = isAwaited ? 'awaited' : this.#state === 'new' ? 'wanted' : 'abandoned'
    this.#probedAt = outcomes
  }
}
