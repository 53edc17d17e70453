// Wraps the AI SDK's tools, so that each call is a workflow step. `turn.pipe` is set within `durableStream`, where the
// application's own stream shows the results. Otherwise they are written to `turn.live`, if there is one.
import { generateId, type ToolExecutionOptions, type ToolSet, type UIMessageChunk } from 'ai'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { nameOf, thrownBy, type ToolCall, toolStep } from '../agents/tool-step.ts'
import { ToolInputs } from './tool-inputs.ts'
import { show, type Turn } from './turn.ts'

type Tool = ToolSet[string]
type Options = ToolExecutionOptions<unknown>
type Execute = (input: unknown, options: Options) => unknown
/** Gets the values that a tool yields before its last. */
type OnYield = (value: unknown) => void

/** Calls the application's `execute` with one call's input, and resolves with its result. */
type Invoke = (options: Options, onYield?: OnYield) => Promise<unknown>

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

/** Wraps a tool so that each call runs as a step. `approve` resolves once a call may run. */
export function durableTool(
  turn: Turn,
  toolName: string,
  tool: Tool,
  approve?: (call: ToolCall) => Promise<void>,
): Tool {
  if (tool.execute === undefined || isDurable(tool)) return tool
  const inputs = workflowMark in tool ? undefined : new ToolInputs(turn, toolName, tool)
  const run = async (input: unknown, options: Options, onYield?: OnYield): Promise<unknown> => {
    const call = { toolName, toolCallId: options.toolCallId, input }
    await approve?.(call)
    const invoke: Invoke = async (given, onValue) => {
      inputs?.assertCurrent(input)
      return await lastOf((tool.execute as Execute)(input, given), onValue)
    }
    const start = workflowMark in tool ? runAsCode : runAsStep
    return await withLiveResult(turn, call, () => start(turn, call, invoke, options, onYield))
  }
  // Only `durableStream` passes a generator's preliminary values on to the page.
  const isGenerator = Object.prototype.toString.call(tool.execute).includes('Generator')
  const yields = isGenerator && turn.pipe !== undefined
  const execute: Execute = yields
    ? (input, options) => withPreliminary((onYield) => run(input, options, onYield))
    : (input, options) => run(input, options)
  durableExecutes.add(execute)
  const marked = { ...tool, [durableMark]: true }
  return { ...marked, inputSchema: inputs?.schema ?? tool.inputSchema, execute } as Tool
}

/** Runs a tool of `inWorkflow`. Every replay runs it again, so its telemetry span is reported only once. */
async function runAsCode(turn: Turn, call: ToolCall, invoke: Invoke, options: Options, onYield?: OnYield) {
  try {
    return await invoke(options, onYield)
  } finally {
    const report = turn.telemetry?.toolCall(call.toolCallId)
    if (report !== undefined) await turn.pass?.once(`span of ${nameOf(call)}`, () => report(async () => {}))
  }
}

async function runAsStep(turn: Turn, call: ToolCall, invoke: Invoke, options: Options, onYield?: OnYield) {
  const { workflow, pipe, toolSteps = {} } = turn
  const report = turn.telemetry?.toolCall(call.toolCallId)
  const stepOptions = Object.hasOwn(toolSteps, call.toolName) ? toolSteps[call.toolName] : undefined
  // The SDK does not retry a tool. So within `durableStream`, only `attempts` allows a retry, and not `backoff` alone.
  const limits = pipe === undefined ? stepOptions : { ...stepOptions, attempts: stepOptions?.attempts ?? 1 }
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
  const running = toolStep(workflow, { ...call, signal: options.abortSignal, options: limits }, attempt)
  // The application's stream gets the tool's own error, and not the stored copy.
  return await running.catch((error: unknown) =>
    Promise.reject(pipe && lastFailure ? lastFailure.error : error),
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

/** Runs the call, and writes its result or error to the turn's live stream. */
async function withLiveResult(turn: Turn, call: ToolCall, run: () => Promise<unknown>): Promise<unknown> {
  const { toolCallId } = call
  const write = (chunk: UIMessageChunk): Promise<void> => show(turn, nameOf(call), [chunk])
  const output = await run().catch(async (thrown: unknown) => {
    // The model gets the tool's own error, as it does without Althing.
    const error = thrownBy(thrown)
    await write({ type: 'tool-output-error', toolCallId, errorText: String(error) })
    throw error
  })
  await write({ type: 'tool-output-available', toolCallId, output: output ?? null })
  return output
}
