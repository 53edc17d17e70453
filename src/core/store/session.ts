import { invalidArgument } from '../contracts/errors.ts'
import type { StoreSession } from '../contracts/store.ts'

/** A token is the format number `1`, then `~NAME-VALUE` for each counter, with the value in base 36. */
const tokenForm = /^1(?:~[\w.:]{1,40}-[0-9a-z]{1,11})*$/
const maxTokenChars = 16_384

/**
 * Tracks one user's reads and writes for session consistency, as counters of how far it has seen. Pass it with each
 * call, and carry its {@link Session.token} between requests.
 */
export class Session implements StoreSession {
  readonly #counters = new Map<string, number>()

  /** Restores a session from its token, or starts an empty one. Throws `invalid-argument` for a bad token. */
  constructor(token?: string | null) {
    if (token !== undefined && token !== null && token !== '') this.add(token)
  }

  /** The serialized session. It is safe in a cookie, header or URL, and contains no keys or values. */
  get token(): string {
    return ['1', ...[...this.#counters].map(([name, value]) => `${name}-${value.toString(36)}`)].join('~')
  }

  /** Merges another session's token into this session, so that reads reflect what either has seen. */
  add(token: string): void {
    const isToken = typeof token === 'string' && token.length <= maxTokenChars && tokenForm.test(token)
    const counters = (isToken ? token.split('~').slice(1) : []).map((counter) => {
      const [name = '', value = ''] = counter.split('-')
      return [name, Number.parseInt(value, 36)] as const
    })
    if (!isToken || counters.some(([, value]) => !Number.isSafeInteger(value)))
      throw invalidArgument('token', token, 'a token taken from an earlier store session')
    for (const [name, value] of counters) this.raise(name, value)
  }

  /** Returns a counter's value, or 0 if it is not set. */
  get(name: string): number {
    return this.#counters.get(name) ?? 0
  }

  /** Raises the named counter to `value`, unless it is already higher. */
  raise(name: string, value: number): void {
    if (value > this.get(name)) this.#counters.set(name, value)
  }

  /** Removes a counter. */
  forget(name: string): void {
    this.#counters.delete(name)
  }

  /** Lists the names of the counters. */
  names(): Iterable<string> {
    return this.#counters.keys()
  }
}
