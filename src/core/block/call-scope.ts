import { AsyncLocalStorage } from 'node:async_hooks'
import type { TraceContext } from '../contracts/trace-context.ts'

/** What a request brought along for all calls that are made on its behalf. */
export interface CallScope {
  /** On the monotonic clock. `Infinity`: none. */
  readonly deadlineMs: number
  /** Retries that all calls together may still make: else each layer would multiply those of the layer above. */
  retriesLeft: number
  /** Fires when nobody waits for the answer any more: the time is up, or the client has left. */
  readonly signal?: AbortSignal
  readonly trace?: TraceContext | undefined
}

const scopes = new AsyncLocalStorage<CallScope>()

/** The scope of the request, job or message that is being handled. */
export function currentScope(): CallScope | undefined {
  return scopes.getStore()
}

/** `undefined`: the work has no scope, though the code that starts it may have one. */
export function withinScope<T>(scope: CallScope | undefined, work: () => T): T {
  // Before Node.js 24 every promise of the process costs more once a scope was entered.
  return scope === scopes.getStore() ? work() : scopes.run(scope as CallScope, work)
}

/** For a caller's own function whose result others wait for. Like Go's `context.WithoutCancel`, it keeps values and the trace. */
export function withoutDeadline<T>(work: () => T): T {
  const trace = scopes.getStore()?.trace
  return withinScope(trace && { deadlineMs: Infinity, retriesLeft: Infinity, trace }, work)
}
