// Keeps replays out of the AI SDK's telemetry. A replay runs the SDK's loop again, and the SDK reports all of it.
// This integration sits before the application's own, and holds each span back until a step really calls the model or
// a tool.
import type { Telemetry, TelemetryOptions } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { activeTrace, inTrace } from '../agents/active-trace.ts'
import type { Generated, Part, StoredReply } from './model-reply.ts'

interface Event {
  readonly callId: string
  readonly toolCall?: { readonly toolCallId: string }
}

/** A span whose start the SDK has reported. It `isOpen` once the application's integrations have been told. */
interface Span {
  readonly event: Event
  isOpen?: boolean
  reply?: StoredReply
  /** The error of a tool's last attempt, if the SDK has not reported it. */
  failure?: { readonly error: unknown } | undefined
}

type Hook = Extract<keyof Telemetry, `on${string}`>
type Level = 'run' | 'step' | 'model' | `tool ${string}`
type Wrapper = (options: Event & { execute(): PromiseLike<unknown> }) => PromiseLike<unknown>

/** Runs one real attempt, and reports it. */
export type Report = <T>(attempt: () => Promise<T>) => Promise<T>

const paused = 'the workflow goes on in another task'

/** Wraps the application's integrations. Returns `undefined` if there are none. */
export function realTelemetry(pass: FunctionPass, options?: TelemetryOptions): RealTelemetry | undefined {
  const integrations = [options?.integrations ?? globalThis.AI_SDK_TELEMETRY_INTEGRATIONS ?? []].flat()
  if (options?.isEnabled === false || integrations.length === 0) return undefined
  return integrations.find((each) => each instanceof RealTelemetry) ?? new RealTelemetry(pass, integrations)
}

export class RealTelemetry implements Telemetry {
  readonly #pass: FunctionPass
  readonly #integrations: readonly Telemetry[]
  /** The spans of each SDK call, by its id. */
  readonly #calls = new Map<string, Map<Level, Span>>()
  readonly #modelCalls: string[] = []

  constructor(pass: FunctionPass, integrations: readonly Telemetry[]) {
    this.#pass = pass
    this.#integrations = integrations
  }

  onStart = (event: Event): void => void this.#calls.set(event.callId, new Map([['run', { event }]]))
  onStepStart = (event: Event): void => this.#hold('step', event)
  onLanguageModelCallStart = (event: Event): void => this.#hold('model', event)
  onToolExecutionStart = (event: Event): void => this.#hold(`tool ${event.toolCall?.toolCallId}`, event)
  onLanguageModelCallEnd = (event: Event) => this.#end('model', event, 'onLanguageModelCallEnd')
  onToolExecutionEnd = (event: Event) =>
    this.#end(`tool ${event.toolCall?.toolCallId}`, event, 'onToolExecutionEnd')
  onStepEnd = (event: Event) => this.#end('step', event, 'onStepEnd', 'onStepFinish')
  onStepError = (event: Event) => this.#end('step', event, 'onStepError')
  onEnd = (event: Event) => this.#end('run', event, 'onEnd')
  onAbort = (event: Event) => this.#end('run', event, 'onAbort')
  onError = (event: unknown) => this.#end('run', event as Event, 'onError')

  executeLanguageModelCall<T>({ callId, execute }: Event & { execute: () => PromiseLike<T> }) {
    this.#modelCalls.push(callId)
    return execute()
  }

  /** Call it once for each call of the model, in the SDK's order. A failed attempt ends all spans of its call. */
  nextModelCall(): Report {
    const callId = this.#modelCalls.shift() ?? ''
    return async (attempt) => {
      const span = this.#calls.get(callId)?.get('model')
      try {
        const result = await this.#run(callId, 'model', attempt)
        if (span !== undefined) span.reply = result as StoredReply
        return result
      } catch (error) {
        await this.#interrupt(callId, 'onError', { error })
        throw error
      }
    }
  }

  /** Returns the reporter for a tool's attempts. Each retry first ends the span of the attempt that failed. */
  toolCall(toolCallId: string): Report {
    const level = `tool ${toolCallId}` as const
    const [callId = '', spans] = [...this.#calls].findLast(([, each]) => each.has(level)) ?? []
    const span = spans?.get(level)
    return async (attempt) => {
      if (span !== undefined) await this.#endFailed(span)
      return await this.#run(callId, level, attempt).catch((error: unknown) => {
        if (span !== undefined) span.failure = { error }
        throw error
      })
    }
  }

  /** Runs a real attempt. It opens the held spans around it first, and lets each integration wrap it. */
  async #run<T>(callId: string, level: Level, attempt: () => Promise<T>): Promise<T> {
    const spans = this.#calls.get(callId)
    const span = spans?.get(level)
    if (spans === undefined || span === undefined) return await attempt()
    const isModel = level === 'model'
    const run = spans.get('run')
    if (run?.isOpen !== true) this.#pass.over.addEventListener('abort', () => void this.#pause(callId))
    await inTrace(this.#pass.trace, () => this.#open(run, 'onStart'))
    await this.#open(spans.get('step'), 'onStepStart')
    await this.#open(span, isModel ? 'onLanguageModelCallStart' : 'onToolExecutionStart')
    let execute = (): PromiseLike<unknown> => {
      this.#pass.trace ??= activeTrace()
      return attempt()
    }
    for (const integration of this.#integrations) {
      const wrap = Reflect.get(integration, isModel ? 'executeLanguageModelCall' : 'executeTool') as unknown
      const options = { ...span.event, toolCallId: span.event.toolCall?.toolCallId, execute }
      if (wrap !== undefined) execute = () => (wrap as Wrapper).call(integration, options)
    }
    return (await execute()) as T
  }

  #hold(level: Level, event: Event): void {
    this.#calls.get(event.callId)?.set(level, { event })
  }

  async #open(span: Span | undefined, hook: Hook): Promise<void> {
    if (span === undefined || span.isOpen === true) return
    span.isOpen = true
    await this.#notify(hook, span.event)
  }

  async #end(level: Level, event: Event, ...hooks: Hook[]): Promise<void> {
    const spans = this.#calls.get(event.callId)
    const isOpen = spans?.get(level)?.isOpen === true
    spans?.delete(level)
    if (level === 'run') this.#calls.delete(event.callId)
    if (isOpen) await Promise.all(hooks.map((hook) => this.#notify(hook, event)))
  }

  async #endFailed(span: Span): Promise<void> {
    const { event, failure, isOpen } = span
    if (failure === undefined || isOpen !== true) return
    Object.assign(span, { isOpen: false, failure: undefined })
    const toolOutput = { ...event.toolCall, type: 'tool-error', ...failure }
    await this.#notify('onToolExecutionEnd', { ...event, toolOutput, toolExecutionMs: 0 })
  }

  /** Ends a call's open spans when the workflow's task ends, since another process may continue the run. */
  async #pause(callId: string): Promise<void> {
    // The SDK may wait for an approval rule's step before it reads the end of a reply, which a replay does not report.
    const { event, reply, isOpen } = this.#calls.get(callId)?.get('model') ?? {}
    if (reply !== undefined && isOpen === true)
      void this.#notify('onLanguageModelCallEnd', { ...event, ...endOf(reply) })
    for (const span of this.#calls.get(callId)?.values() ?? []) void this.#endFailed(span)
    await this.#interrupt(callId, 'onAbort', { steps: [], reason: paused })
  }

  /** Ends the open spans of a call. Its next real attempt starts them again. */
  async #interrupt(callId: string, hook: Hook, fields: object): Promise<void> {
    const spans = this.#calls.get(callId)
    if (spans?.get('run')?.isOpen !== true) return
    for (const span of spans.values()) span.isOpen = false
    await this.#notify(hook, { callId, ...fields })
  }

  /** Calls the hook of every integration. As in the SDK, their errors are ignored. */
  async #notify(hook: Hook, event: object): Promise<void> {
    const notify = async (integration: Telemetry) => await integration[hook]?.(event as never)
    await Promise.allSettled(this.#integrations.map(notify))
  }
}

function endOf({ reply }: StoredReply): object {
  const end = Array.isArray(reply) ? (reply as Part[]).find(({ type }) => type === 'finish') : reply
  const { usage: used, finishReason } = end as Generated
  const { inputTokens: input, outputTokens: output } = used
  const usage = {
    inputTokens: input.total,
    inputTokenDetails: {
      noCacheTokens: input.noCache,
      cacheReadTokens: input.cacheRead,
      cacheWriteTokens: input.cacheWrite,
    },
    outputTokens: output.total,
    outputTokenDetails: { textTokens: output.text, reasoningTokens: output.reasoning },
    totalTokens: (input.total ?? 0) + (output.total ?? 0),
  }
  return { usage, finishReason: finishReason.unified, content: [], performance: {} }
}
