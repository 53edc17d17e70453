// Refuses "late" tools, which the SDK has got without `durable`, as in `{ ...durable(workflow, { model }), tools }`.
// They are not steps, so every replay would run them again.
import type { ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { durableMark, workflowMark } from './durable-tools.ts'
import type { OnceCallbacks } from './once-callbacks.ts'

type OnStart = (event: { readonly tools?: ToolSet | undefined }) => unknown

const replayedWithLateTool = 'replayed with a late tool'

/** Watches one call of the SDK. `FunctionPass` is the current call of the workflow's function. */
export class LateTools {
  readonly #pass: FunctionPass
  readonly #callbacks: OnceCallbacks
  #lateToolName: string | undefined

  constructor(pass: FunctionPass, callbacks: OnceCallbacks) {
    this.#pass = pass
    this.#callbacks = callbacks
  }

  /** Returns the callbacks with an `onStart` that looks for a late tool. */
  watching(callbacks: { onStart?: OnStart; experimental_onStart?: OnStart }): object {
    // The SDK prefers `onStart`. Use the older name if we can, so one set beside these settings still wins.
    const field = callbacks.onStart === undefined ? 'experimental_onStart' : 'onStart'
    const onStart: OnStart = (event) => {
      const isLate = ([, tool]: [string, ToolSet[string] | undefined]): boolean =>
        tool?.execute !== undefined && !(durableMark in tool) && !(workflowMark in tool)
      this.#lateToolName = Object.entries(event.tools ?? {}).find(isLate)?.[0]
      return callbacks[field]?.(event)
    }
    return { ...callbacks, [field]: this.#callbacks.replaced(onStart, () => onStart) }
  }

  /** Throws `invalid-argument` if the call has a late tool. Call it before each model step. */
  assertNone(): void {
    if (this.#lateToolName === undefined || !this.#pass.findsLateTools) return
    // A history that already has model calls with such a tool would not match code that makes it a step.
    if (this.#pass.isBehind) this.#pass.nextCount(replayedWithLateTool)
    if (this.#pass.counts.has(replayedWithLateTool)) return
    const field = `tools.${this.#lateToolName}`
    const message = `${field} is no step, so every replay would run it again. Pass it to durable(), or mark it with inWorkflow()`
    throw refusal('invalid-argument', message, { field })
  }
}
