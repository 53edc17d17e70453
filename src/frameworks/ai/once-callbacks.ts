// A replay runs the SDK's loop again, but must not repeat the application's callbacks, such as one that bills.
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'

type Callback = (...given: never[]) => unknown
type Call = { readonly toolCallId?: string }

const callbackNames = /^(experimental_)?on[A-Z]/
/** These are called too often to be counted. A replay skips them until the model is really called. */
const chunkCallbacks = ['onChunk', 'onInputStart', 'onInputDelta']

/** The callbacks of one call of the SDK. */
export class OnceCallbacks {
  /** False once a streaming model has really been called. */
  isReplaying: boolean
  readonly #pass: FunctionPass
  readonly #prefix: string
  readonly #own = new WeakSet<object>()
  readonly #counts = new Map<string, number>()

  /** `prefix` keeps the calls of one run apart. */
  constructor(pass: FunctionPass, prefix: string) {
    this.#pass = pass
    this.#prefix = prefix
    this.isReplaying = !pass.isFirst
  }

  /** Replaces the callbacks among a call's settings, or among the fields of the tool with this name. */
  of(settings: object, toolName?: string): object {
    const owner = toolName === undefined ? '' : `${toolName} `
    const entries = Object.entries(settings).filter(([name]) => callbackNames.test(name))
    return Object.fromEntries(entries.map(([name, each]) => [name, this.#once(owner, name, each)]))
  }

  /** `prepareCall` hands most of the replaced functions back. */
  replaced(given: unknown, replace: (own: Callback) => Callback): unknown {
    if (typeof given !== 'function' || this.#own.has(given)) return given
    const replaced = replace(given as Callback)
    this.#own.add(replaced)
    return replaced
  }

  #once(owner: string, name: string, given: unknown): unknown {
    return this.replaced(given, (callback) => (event: never) => {
      if (chunkCallbacks.includes(name)) return this.isReplaying ? undefined : callback(event)
      // Tools end in any order.
      const { toolCall = event as Call } = (event ?? {}) as { toolCall?: Call }
      const kind = `${this.#prefix}${owner}${name} ${toolCall?.toolCallId ?? ''}`
      this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
      return this.#pass.once(`${kind} ${this.#counts.get(kind)}`, () => callback(event))
    })
  }
}
