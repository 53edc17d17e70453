// The SDK's timers for `timeout` start again in each replay, and do not reach a sub-agent. So the steps of a call also
// get a signal from here. The SDK itself must not: it would abort a call whose stored steps have yet to be replayed.
import type { TimeoutConfiguration, ToolExecutionOptions, ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { stepOf, workflowMark } from './durable-tools.ts'
import type { OnceCallbacks } from './once-callbacks.ts'
import { retriesOf } from './side-calls.ts'

type Options = ToolExecutionOptions<unknown>
type Timeout = TimeoutConfiguration<ToolSet> | undefined
type OnStart = (event: { readonly timeout?: Timeout }) => unknown
/** Returns the signals for a step that begins now. */
export type Signals = () => (AbortSignal | undefined)[]

/** Where the options of a sub-agent's tool, and the limits of its calls, keep the {@link Signals} of its parent. */
export const parentSignals = Symbol.for('althing.ai.parentSignals')
export interface WithParentSignals {
  readonly [parentSignals]?: Signals | undefined
}

/** Tells this timeout from a provider's, also in a stored copy of the error. */
export const timeIsUp = 'The call was aborted due to its timeout'
const noSignals: Signals = () => []

/**
 * Continues a timer that an earlier pass started at this point, just before its next step. A wait of the workflow
 * restarts it, as an approval ends a call of the SDK alone. An operator's resume lifts it.
 *
 * It continues only into the retry of a failed step. After a crash or a deploy, the downtime alone would use it up.
 */
function continuedTimer(pass: FunctionPass | undefined, limitMs: number | undefined): Signals {
  if (pass === undefined || limitMs === undefined) return noSignals
  const steps = [...pass.unreachedSteps]
  const first = steps[0]
  if (first === undefined || (pass.rerunId !== undefined && !pass.wasRestarted)) return noSignals
  if (!steps.some(({ state, failures }) => state === 'open' && failures > 0)) return noSignals
  const waits = steps.filter(({ kind }) => kind !== 'step')
  return () => {
    const startMs = Math.max(first.atMs, ...waits.map(({ name }) => pass.recorded(name)?.endMs ?? 0))
    const leftMs = Math.ceil(startMs + limitMs - pass.world.clock.wallMs())
    const timer = new AbortController()
    const abort = (): void => timer.abort(new DOMException(timeIsUp, 'TimeoutError'))
    if (leftMs <= 0) abort()
    else {
      const waiting = pass.world.timers.after(leftMs, abort)
      pass.over.addEventListener('abort', () => waiting.cancel())
    }
    return [timer.signal]
  }
}

/** The time limits of the SDK's calls with one set of settings. */
export class TimeLimits {
  readonly #pass: FunctionPass | undefined
  readonly #parent: Signals
  #timeout: Timeout
  #total = noSignals

  constructor(pass: FunctionPass | undefined, parent = noSignals) {
    this.#pass = pass
    this.#parent = parent
  }

  /** Returns the callbacks with an `onStart` that reads `timeout`, which may have been set beside the settings. */
  watching(callbacks: { onStart?: OnStart; experimental_onStart?: OnStart }, once: OnceCallbacks): object {
    const field = callbacks.onStart === undefined ? 'experimental_onStart' : 'onStart'
    const onStart: OnStart = (event) => {
      this.#timeout = event.timeout
      this.#total = continuedTimer(this.#pass, retriesOf(event).totalMs)
      return callbacks[field]?.(event)
    }
    return { ...callbacks, [field]: once.replaced(onStart, () => onStart) }
  }

  /** Adds the limits to the signal of a model's request, or of a tool's options. */
  limited<Call extends { readonly abortSignal?: AbortSignal | undefined }>(call: Call): Call {
    const signals = this.#signals().filter((signal) => signal !== undefined)
    if (signals.length === 0) return call
    const linked = new LinkedSignal([...signals, call.abortSignal])
    this.#pass?.over.addEventListener('abort', () => linked.release())
    return { ...call, abortSignal: linked.signal }
  }

  /** Wraps the application's tool, before it becomes a step. */
  tool(name: string, tool: ToolSet[string]): ToolSet[string] {
    const own = tool.execute as ((input: unknown, options: Options) => AsyncIterable<unknown>) | undefined
    if (own === undefined) return tool
    const execute: typeof own = (input, options) =>
      own.call(tool, input, workflowMark in tool ? this.#forCode(name, options) : this.#forStep(options))
    // `durableTool` reads the tag to tell a generator.
    Object.defineProperty(execute, Symbol.toStringTag, { value: Reflect.get(own, Symbol.toStringTag) })
    return { ...tool, execute } as ToolSet[string]
  }

  #signals(): ReturnType<Signals> {
    return [...this.#parent(), ...this.#total()]
  }

  /** No tool starts after the limit. One that a crash has interrupted still runs, to find out what it has done. */
  #forStep(options: Options): Options {
    const limited = this.limited(options)
    if (limited !== options && stepOf(options).attempt === 1) limited.abortSignal?.throwIfAborted()
    return limited
  }

  /** Workflow code runs again in a replay, so only the steps of a sub-agent may see that its time is up. */
  #forCode(name: string, options: Options): Options & WithParentSignals {
    const { tools, toolMs } = typeof this.#timeout === 'object' ? this.#timeout : {}
    const timer = continuedTimer(this.#pass, tools?.[`${name}Ms`] ?? toolMs)
    return { ...options, [parentSignals]: () => [options.abortSignal, ...timer(), ...this.#signals()] }
  }
}
