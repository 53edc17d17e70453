import { AlthingError, type CallLimit, isAlthingError } from '../../althing.ts'
import { limits } from '../limits.ts'
import type { Operation } from './operations.ts'

export interface RequestHandlerOptions {
  readonly operations: readonly Operation[]
  /** Of each agent's requests. */
  readonly limit: CallLimit | undefined
  readonly logError: (error: unknown) => void
}

/** What HTTP and links have in common: the operations, the limit of each agent, retry keys and errors. */
export class RequestHandler {
  readonly operations = new Map<string, Operation>()
  readonly #options: RequestHandlerOptions

  constructor(options: RequestHandlerOptions) {
    this.#options = options
    for (const each of options.operations) {
      if (this.operations.has(each.name)) throw new Error(`two operations are named ${each.name}`)
      this.operations.set(each.name, each)
    }
  }

  /** Counts a request of the agent. Throws `overloaded` with `details.retryAfterMs` if it asks too often. */
  admit(handle: string): void {
    const waitMs = this.#options.limit?.tryTake(handle) ?? 0
    if (waitMs === 0) return
    const details = { by: 'limit', retryAfterMs: Math.ceil(waitMs) }
    throw new AlthingError('overloaded', `${handle} sends too many requests`, { outcome: 'none', details })
  }

  /** What the caller is told. A failure that is ours goes to the log instead. */
  errorOf(error: unknown): AlthingError {
    if (isAlthingError(error)) return error
    this.#options.logError(error)
    return new AlthingError('internal', 'the worker failed; its log says why', { outcome: 'unknown' })
  }
}

/** Makes a caller's key unique among all agents and operations. Throws `invalid-argument`. */
export function retryKeyOf(operation: string, handle: string, key: unknown): string | undefined {
  if (key === undefined) return undefined
  if (typeof key === 'string' && key !== '' && key.length <= limits.retryKeyLengthMax)
    return `${operation} ${handle} ${key}`
  const message = `key: text of 1 to ${limits.retryKeyLengthMax} characters`
  throw new AlthingError('invalid-argument', message, { outcome: 'none', details: { fields: ['key'] } })
}
