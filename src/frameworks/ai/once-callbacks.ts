// A replay runs the SDK's loop again, but must not repeat the application's callbacks, such as one that bills.
import * as sdk from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'

type Callback = (...given: never[]) => unknown
type Call = { readonly toolCallId?: string }

const callbackNames = /^(experimental_)?on[A-Z]/
/** These fire too often to record each call. A replay skips them until the model is really called. */
const chunkCallbacks = ['onChunk', 'onInputStart', 'onInputDelta']

/** Older versions of the SDK lack `tokenUsage`, and bundlers refuse a named import that is missing. */
const usageCounterSource = String(Reflect.get(sdk, 'tokenUsage')?.().onStepEnd)
/** The pass that first used each `onStepEnd` of the SDK's `tokenUsage()`, by its `counts`. */
const firstUsers = new WeakMap<Callback, object>()

/** Wraps the callbacks of one call of the SDK. `pass.once` records each call in the run, and skips it on a replay. */
export class OnceCallbacks {
  #isReplaying: boolean
  readonly #pass: FunctionPass
  readonly #prefix: string
  readonly #wrappers = new WeakSet<object>()
  readonly #counts = new Map<string, number>()

  /** `prefix` tells this call of the SDK from others in the same run. */
  constructor(pass: FunctionPass, prefix: string) {
    this.#pass = pass
    this.#prefix = prefix
    this.#isReplaying = !pass.isFirst
  }

  /** Call it before a real call of the model. Its chunks are new, so the chunk callbacks run again from then on. */
  endReplay(): void {
    this.#isReplaying = false
  }

  /** Replaces the callbacks among a call's settings, or among the fields of the tool with this name. */
  of(settings: object, toolName?: string): object {
    const owner = toolName === undefined ? '' : `${toolName} `
    const entries = Object.entries(settings).filter(([name]) => callbackNames.test(name))
    return Object.fromEntries(entries.map(([name, each]) => [name, this.#once(owner, name, each)]))
  }

  /** Wraps a function, unless it is one of our wrappers, which `prepareCall` often hands back. */
  replaced(given: unknown, replace: (own: Callback) => Callback): unknown {
    if (typeof given !== 'function' || this.#wrappers.has(given)) return given
    const replaced = replace(given as Callback)
    this.#wrappers.add(replaced)
    return replaced
  }

  /** A `tokenUsage()` of this pass starts empty, so it needs the replayed steps too. One that outlives passes has them. */
  #isNewUsageCounter(callback: Callback): boolean {
    const { counts } = this.#pass
    return String(callback) === usageCounterSource && firstUsers.getOrInsert(callback, counts) === counts
  }

  #once(owner: string, name: string, given: unknown): unknown {
    return this.replaced(given, (callback) => (event: never) => {
      if (chunkCallbacks.includes(name)) return this.#isReplaying ? undefined : callback(event)
      // Tools end in any order, so each tool call has its own count.
      const { toolCall = event as Call } = (event ?? {}) as { toolCall?: Call }
      const kind = `${this.#prefix}${owner}${name} ${toolCall?.toolCallId ?? ''}`
      const count = (this.#counts.get(kind) ?? 0) + 1
      this.#counts.set(kind, count)
      const mark = `${kind} ${count}`
      if (this.#isNewUsageCounter(callback) && this.#pass.hasMark(mark)) return callback(event)
      return this.#pass.once(mark, () => callback(event))
    })
  }
}
