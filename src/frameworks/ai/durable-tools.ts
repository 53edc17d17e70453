import type { ToolExecutionOptions, ToolSet, UIMessageChunk } from 'ai'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { responseError, wishFor } from '../../core/retries/judge-failure.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import type { ToolApprovals } from './tool-approvals.ts'
import { ToolInputs } from './tool-inputs.ts'
import { nameOf, show, type ToolCall, type Turn } from './turn.ts'

type Options = ToolExecutionOptions<unknown>
type Execute = (input: unknown, options: Options) => unknown

const newest = { compatibility: '0.6' } as const
const workflowMark = Symbol.for('althing.ai.inWorkflow')
const stepMark = Symbol.for('althing.ai.step')

/** The model hears of a tool that is down within 30 s, even if each attempt waits 10 s for a connection. */
const toolRetries = { attempts: 3, retryFor: '15s', backoff: { first: '1s', max: '4s' } }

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
 * @throws `invalid-argument` unless `durable` runs the tool as a step.
 */
export function stepOf(options: Pick<Options, 'toolCallId'>): RunningStep {
  const step = (options as { [stepMark]?: RunningStep } | undefined)?.[stepMark]
  if (step !== undefined) return step
  const allowed = 'the second argument of execute, in a tool that durable() runs as a step'
  throw invalidArgument('options', typeof options, allowed)
}

export function durableTools(turn: Turn, tools: ToolSet, approvals: ToolApprovals): ToolSet {
  const entries = Object.entries(tools).map(([toolName, tool]) => {
    if (tool.execute === undefined) return [toolName, tool]
    const inputs = workflowMark in tool ? undefined : new ToolInputs(turn, toolName, tool)
    const own: Execute = (input, options) => {
      inputs?.assertCurrent(input)
      return (tool.execute as Execute)(input, options)
    }
    const inputSchema = inputs?.schema ?? tool.inputSchema
    const execute: Execute = async (input, options) => {
      const call = { toolName, toolCallId: options.toolCallId, input }
      await approvals.pass(call)
      return await shown(turn, call, async () =>
        workflowMark in tool ? await lastOf(own(input, options)) : await asStep(turn, call, own, options),
      )
    }
    return [toolName, { ...tool, inputSchema, execute, needsApproval: approvals.needOf(toolName, tool) }]
  })
  return Object.fromEntries(entries)
}

function asStep({ workflow, toolSteps = {} }: Turn, call: ToolCall, execute: Execute, options: Options) {
  const run = (step: RunningStep) =>
    withAnySignal([step.signal, options.abortSignal], async (abortSignal) => {
      try {
        const given = { ...options, abortSignal, [stepMark]: step }
        const output = await lastOf(execute(call.input, given), step)
        const refused = responseError(output)
        if (refused !== undefined) throw refused
        return output
      } catch (error) {
        // A 401 or 403 would park the turn, although the model may have asked for a forbidden page.
        const isFinal = options.abortSignal?.aborted === true || wishFor(newest, error).needsRepair === true
        throw isFinal ? reject(error as Error) : error
      }
    })
  const own = Object.hasOwn(toolSteps, call.toolName) ? toolSteps[call.toolName] : undefined
  // Whoever sets `attempts` wants them all.
  const limits = own?.attempts === undefined ? { ...toolRetries, ...own } : own
  return workflow.step(nameOf(call), run, withEffect('external', limits))
}

/** A tool may yield preliminary results. Each counts as a heartbeat, and the last is its result. */
async function lastOf(returned: unknown, step?: RunningStep): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(returned))) return await returned
  let last: unknown
  for await (last of returned as AsyncIterable<unknown>) step?.heartbeat()
  return last
}

async function shown(turn: Turn, call: ToolCall, run: () => Promise<unknown>): Promise<unknown> {
  const { toolCallId } = call
  const tell = (chunk: UIMessageChunk): Promise<void> => show(turn, nameOf(call), [chunk])
  const output = await run().catch(async (thrown: unknown) => {
    // The model gets the tool's own error, as it does without Althing.
    let error = thrown
    while (isAlthingError(error, 'failed') && error.cause) error = error.cause
    await tell({ type: 'tool-output-error', toolCallId, errorText: String(error) })
    throw error
  })
  await tell({ type: 'tool-output-available', toolCallId, output: output ?? null })
  return output
}
