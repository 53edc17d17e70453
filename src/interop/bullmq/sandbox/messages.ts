// Remote calls in both directions between a worker and its sandbox, the process or thread that runs a processor file.
import { exactJson, parseExactJson } from '../../../core/base/exact-json.ts'
import type { Any } from '../any.ts'

/** The methods of a job that a sandboxed processor can call. */
export const jobMethods = [
  'updateProgress',
  'updateData',
  'log',
  'moveToDelayed',
  'moveToWait',
  'moveToWaitingChildren',
  'getChildrenValues',
  'getIgnoredChildrenFailures',
  'getDependencies',
  'getDependenciesCount',
] as const

type Message = { readonly id: number } & (
  | { readonly method: string; readonly args: readonly { readonly value: unknown }[] }
  | { readonly value?: unknown; readonly error?: object }
)

export class Calls {
  readonly #post: (envelope: object) => void
  readonly #serve: (method: string, args: Any[]) => unknown
  readonly #open = new Map<number, PromiseWithResolvers<unknown>>()
  #lastId = 0

  constructor(post: (envelope: object) => void, serve: (method: string, args: Any[]) => unknown) {
    this.#post = post
    this.#serve = serve
  }

  async ask(method: string, ...args: unknown[]): Promise<unknown> {
    const answer = Promise.withResolvers<unknown>()
    this.#lastId += 1
    // Each argument is wrapped, because in a plain list JSON would turn `undefined` into `null`.
    this.#send({ id: this.#lastId, method, args: args.map((value) => ({ value })) })
    this.#open.set(this.#lastId, answer)
    return await answer.promise
  }

  /** Serves a call, or settles the one that a reply answers. It ignores messages that the user's code has sent. */
  async receive(envelope: unknown): Promise<void> {
    const { althing } = Object(envelope) as { althing?: unknown }
    if (typeof althing !== 'string') return
    const message = parseExactJson(althing) as Message
    const { id } = message
    if ('method' in message) {
      const args = message.args.map(({ value }) => value)
      try {
        return this.#send({ id, value: await this.#serve(message.method, args) })
      } catch (thrown) {
        return this.#send({ id, error: errorFields(thrown) })
      }
    }
    if (message.error === undefined) this.#open.get(id)?.resolve(message.value)
    else this.#open.get(id)?.reject(Object.assign(new Error(), message.error))
    this.#open.delete(id)
  }

  failAll(error: Error): void {
    for (const answer of this.#open.values()) answer.reject(error)
    this.#open.clear()
  }

  #send(message: Message): void {
    this.#post({ althing: exactJson(message) })
  }
}

/** Returns an error's fields as plain data, which can be sent. */
export function errorFields(thrown: unknown): object {
  const error =
    (Object(thrown) as Error).message === undefined ? new Error(String(thrown)) : (thrown as Error)
  const seen = new Set<unknown>([error])
  const fields = Object.assign({ name: error.name, message: error.message, stack: error.stack }, error)
  const text = JSON.stringify(fields, (_, value: unknown) => {
    if (seen.has(value)) return '[Circular]'
    if (typeof value === 'object' && value !== null) seen.add(value)
    return typeof value === 'bigint' ? String(value) : value
  })
  return JSON.parse(text) as object
}
