// Wraps the AI SDK's tools, so that each call is a workflow step.
import { generateId, type ToolExecutionOptions, type ToolSet } from 'ai'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { isSafeToRepeat } from '../agents/interrupted-calls.ts'
import { nameOf, thrownBy, type ToolCall, type ToolStep, toolStep } from '../agents/tool-step.ts'
import type { MakeDurable } from './stream-options.ts'
import { ToolInputs } from './tool-inputs.ts'
import type { Agent, Turn } from './turn.ts'

type Tool = ToolSet[string]
type Options = ToolExecutionOptions<unknown>
type Execute = (input: unknown, options: Options) => unknown
/** Gets the values that a tool yields before its last. */
type OnYield = (value: unknown) => void

/** Calls the application's `execute` with one call's input, and resolves with its result. */
type Invoke = (options: Options, onYield?: OnYield) => Promise<unknown>

/** What a tool needs from its call of the SDK. */
interface ToolParts {
  /** Resolves once a call may run. */
  approve(call: ToolCall): Promise<void>
  makeDurable(agent: Agent): MakeDurable
}

/** What a sub-agent gets from its parent. `failure` is the error of a model call that has failed for good. */
export interface SubAgentParts {
  readonly durable: MakeDurable
  failure?: unknown
}

/** Where the options of a tool of `inWorkflow` keep a function that returns its {@link SubAgentParts}. */
export const agentMark = Symbol.for('althing.ai.subAgent')
export const workflowMark = Symbol.for('althing.ai.inWorkflow')
const stepMark = Symbol.for('althing.ai.step')
/** Marks a tool that was made durable. The mark survives a copy with `...`, as when an application wraps the tool. */
export const durableMark = Symbol('althing.ai.durable')
/** Recognizes our `execute` functions by identity, in whichever tool the application has put them. */
const durableExecutes = new WeakSet<object>()
/** The stand-in steps of unit tests, by the options object that the test has passed. */
const standIns = new WeakMap<object, RunningStep>()

/**
 * Marks a tool whose `execute` is workflow code, and not a step. It can then sleep, wait for a signal or start a
 * child workflow. It runs again at each replay.
 */
export function inWorkflow<Tool extends ToolSet[string]>(tool: Tool): Tool {
  if (typeof tool?.execute !== 'function') throw invalidArgument('tool', typeof tool, 'a tool with execute')
  return { ...tool, [workflowMark]: true }
}

/**
 * Returns the step in which a tool runs, with its idempotency `key`. Pass the second argument of `execute`.
 * A unit test that calls `execute` with `messages: []` gets a stand-in with a new key.
 * @throws `invalid-argument` if the SDK runs the tool, and `durable` has not made it a step.
 */
export function stepOf(options: Pick<Options, 'toolCallId'>): RunningStep {
  const step = (options as { [stepMark]?: RunningStep } | undefined)?.[stepMark] ?? standIns.get(options)
  if (step !== undefined) return step
  const { messages, abortSignal: signal = new AbortController().signal } = (options ?? {}) as Partial<Options>
  // The SDK never calls a tool without messages.
  if (messages?.length === 0) {
    const standIn = { key: generateId(), attempt: 1, token: 1, signal, progress: undefined, heartbeat() {} }
    standIns.set(options, standIn)
    return standIn
  }
  const allowed = 'the second argument of execute, in a tool that durable() runs as a step'
  throw invalidArgument('options', typeof options, allowed)
}

export function isDurable(tool: Tool | undefined): boolean {
  return durableExecutes.has(tool?.execute as object)
}

/** A call as its steps name it. Those of a sub-agent are kept apart from its parent's, and from other sub-agents'. */
export function stepNameOf<Call extends Pick<ToolCall, 'toolName'>>({ scope }: Agent, call: Call): Call {
  return scope === undefined ? call : { ...call, toolName: `${scope}/${call.toolName}` }
}

/** Wraps a tool so that each call runs as a step. */
export function durableTool(turn: Turn, toolName: string, tool: Tool, parts: ToolParts): Tool {
  if (tool.execute === undefined) return tool
  const inputs = workflowMark in tool ? undefined : new ToolInputs(turn, toolName, tool)
  const runApproved = async (input: unknown, options: Options, onYield?: OnYield): Promise<unknown> => {
    const call = { toolName, toolCallId: options.toolCallId, input }
    await parts.approve(call)
    const invoke: Invoke = async (given, onValue) => {
      inputs?.assertCurrent(input)
      return await lastOf((tool.execute as Execute)(input, given), onValue)
    }
    const withParts = { ...options, [agentMark]: () => subAgentParts(turn, call, parts) }
    const running =
      workflowMark in tool
        ? runAsCode(turn, call, invoke, withParts, onYield)
        : runAsStep(
            turn,
            { ...call, isRepeatable: mayRepeat(turn, toolName, tool) },
            invoke,
            options,
            onYield,
          )
    // The model gets the tool's own error, as it does without Althing.
    return await running.catch((error: unknown) => Promise.reject(thrownBy(error)))
  }
  const run: typeof runApproved = (...given) =>
    turn.ending?.waitingFor(() => runApproved(...given)) ?? runApproved(...given)
  const isGenerator = Object.prototype.toString.call(tool.execute).includes('Generator')
  const execute: Execute = isGenerator
    ? (input, options) => withPreliminary((onYield) => run(input, options, onYield))
    : (input, options) => run(input, options)
  durableExecutes.add(execute)
  const marked = { ...tool, [durableMark]: true }
  return { ...marked, inputSchema: inputs?.schema ?? tool.inputSchema, execute } as Tool
}

/** Whether an interrupted call runs again. Without the SDK's flag, a tool that can use its idempotency key does. */
function mayRepeat({ toolSteps }: Turn, toolName: string, tool: Tool): boolean {
  if (tool.replay !== undefined) return tool.replay === 'safe'
  // `@ai-sdk/mcp` gives every tool this field, even without a value.
  if (!('_meta' in tool)) return true
  const { attempts, backoff, retryFor } = toolSteps?.[toolName] ?? {}
  const isRetried = attempts === undefined ? (backoff ?? retryFor) !== undefined : attempts > 1
  return isRetried || isSafeToRepeat(tool.metadata?.['annotations'])
}

/** While a page waits, a sub-agent's model calls are side calls. If one fails, the parent's model hears it and goes on. */
function subAgentParts(turn: Turn, call: ToolCall, { makeDurable }: ToolParts): SubAgentParts {
  const { workflow, pass, budget, onApproval, approvalTimeout } = turn
  const modelStep = turn.pipe ? { ...turn.modelStep, attempts: undefined } : turn.modelStep
  const onFailure = (error: unknown): void => void (parts.failure = error)
  const pipe = turn.pipe && { onAttempt() {}, onReply() {}, onFailure, isAwaiting: () => false }
  const scope = nameOf(stepNameOf(turn, call))
  const agent = { workflow, pass, budget, modelStep, onApproval, approvalTimeout, pipe, scope }
  const parts: SubAgentParts = { durable: makeDurable(agent) }
  return parts
}

/** Runs a tool of `inWorkflow`. Every replay runs it again, so its telemetry span is reported only once. */
async function runAsCode(turn: Turn, call: ToolCall, invoke: Invoke, options: Options, onYield?: OnYield) {
  try {
    return await invoke(options, onYield)
  } finally {
    const report = turn.telemetry?.toolCall(call.toolCallId)
    if (report !== undefined)
      await turn.pass?.once(`span of ${nameOf(stepNameOf(turn, call))}`, () => report(async () => {}))
  }
}

async function runAsStep(
  turn: Turn,
  call: ToolCall & Pick<ToolStep, 'isRepeatable'>,
  invoke: Invoke,
  options: Options,
  onYield?: OnYield,
) {
  const { workflow, toolSteps = {} } = turn
  const report = turn.telemetry?.toolCall(call.toolCallId)
  const limits = Object.hasOwn(toolSteps, call.toolName) ? toolSteps[call.toolName] : undefined
  let lastFailure: { readonly error: unknown } | undefined
  const attempt = async (step: RunningStep, abortSignal: AbortSignal): Promise<unknown> => {
    const onValue: OnYield = (value) => {
      step.heartbeat()
      onYield?.(value)
    }
    const execute = () => invoke({ ...options, abortSignal, [stepMark]: step } as Options, onValue)
    return await (report?.(execute) ?? execute()).catch((error: unknown) => {
      lastFailure = { error }
      throw error
    })
  }
  const nonce = turn.approved?.takeNonce(call)
  const step = { ...stepNameOf(turn, call), signal: options.abortSignal, options: limits, nonce }
  // The application's stream gets the tool's own error. Other code must see the same in a replay, so it gets the copy.
  return await toolStep(workflow, step, attempt).catch((error: unknown) =>
    Promise.reject(turn.pipe && lastFailure ? lastFailure.error : error),
  )
}

/** Returns a tool's result. For a generator, that is its last value, and the others are preliminary. */
async function lastOf(returned: unknown, onYield?: OnYield): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(returned))) return await returned
  let last: unknown
  for await (last of returned as AsyncIterable<unknown>) onYield?.(last)
  return last
}

/** Yields a tool's preliminary values, then its stored result. The SDK takes the last value as the result. */
function withPreliminary(run: (onYield: OnYield) => Promise<unknown>): AsyncIterable<unknown> {
  let last: { readonly value: unknown } | undefined
  return new ReadableStream({
    async start(out) {
      const result = await run((value) => {
        last = { value }
        out.enqueue(value)
      })
      if (last === undefined || JSON.stringify(last.value) !== JSON.stringify(result)) out.enqueue(result)
      out.close()
    },
  })
}
