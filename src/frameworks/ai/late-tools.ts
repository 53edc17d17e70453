// In `{ ...durable(workflow, { model }), tools }`, the tools are no steps, and every replay would run them again.
import type { ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { durableMark, workflowMark } from './durable-tools.ts'
import type { OnceCallbacks } from './once-callbacks.ts'

type OnStart = (event: { readonly tools?: ToolSet | undefined }) => unknown

/** Their histories have model calls with such tools, so they would not fit code that makes those steps. */
const exempt = new WeakSet<FunctionPass>()

/** Finds the tools that one call of the SDK has got past `durable`. */
export class LateTools {
  readonly #pass: FunctionPass
  readonly #callbacks: OnceCallbacks
  #name: string | undefined

  constructor(pass: FunctionPass, callbacks: OnceCallbacks) {
    this.#pass = pass
    this.#callbacks = callbacks
  }

  /** Adds a look at the SDK's tools to these callbacks. */
  watching(callbacks: { onStart?: OnStart; experimental_onStart?: OnStart }): object {
    // The newer name wins, so the older one leaves room for a callback that is set beside these settings.
    const field = callbacks.onStart === undefined ? 'experimental_onStart' : 'onStart'
    const onStart: OnStart = (event) => {
      const isLate = ([, tool]: [string, ToolSet[string] | undefined]): boolean =>
        tool?.execute !== undefined && !(durableMark in tool) && !(workflowMark in tool)
      this.#name = Object.entries(event.tools ?? {}).find(isLate)?.[0]
      return callbacks[field]?.(event)
    }
    return { ...callbacks, [field]: this.#callbacks.replaced(onStart, () => onStart) }
  }

  /** Call it before a model's step. Throws `invalid-argument`. */
  refuse(): void {
    if (this.#name === undefined || !this.#pass.findsLateTools) return
    if (this.#pass.isBehind) exempt.add(this.#pass)
    if (exempt.has(this.#pass)) return
    const field = `tools.${this.#name}`
    const message = `${field} is no step, so every replay would run it again. Pass it to durable(), or mark it with inWorkflow()`
    throw refusal('invalid-argument', message, { field })
  }
}
