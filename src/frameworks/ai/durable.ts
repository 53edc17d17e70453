// The SDK's loop runs as workflow code, and everything that it waits for is a step (docs/decisions/0187-the-ai-sdk-runs-its-own-loop.md).
import type { PrepareStepFunction, ToolSet } from 'ai'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { durableModel } from './durable-model.ts'
import { checkOptions, type DurableOptions, type DurableSettings } from './durable-options.ts'
import { durableTools } from './durable-tools.ts'
import { ToolApprovals } from './tool-approvals.ts'

/**
 * Returns the settings for `streamText`, `generateText` or `ToolLoopAgent`, with each model call and tool call
 * as a step of this workflow. Call it in the workflow's function, and not inside a step.
 *
 * @example
 * ```ts
 * import { type LanguageModel, isStepCount, streamText, type ToolSet } from 'ai'
 * import { durable } from 'althing/ai'
 * declare const model: LanguageModel
 * declare const tools: ToolSet
 * althing.workflows.open('turn', async (workflow, prompt: string) => {
 *   return await streamText({ ...durable(workflow, { model, tools }), prompt, stopWhen: isStepCount(20) }).text
 * })
 * ```
 */
export function durable<Settings extends object, Tools extends ToolSet = {}>(
  workflow: WorkflowContext,
  settings: Settings & DurableSettings<Tools>,
  options: DurableOptions = {},
): Settings {
  if (typeof workflow?.step !== 'function')
    throw invalidArgument('workflow', typeof workflow, "the first argument of a workflow's function")
  const given = (settings ?? {}) as DurableSettings & { prepareStep?: PrepareStepFunction<ToolSet> }
  const { tools, toolApproval, prepareStep } = given
  checkOptions(options, tools)
  const turn = { ...options, workflow }
  const approvals = new ToolApprovals(turn, tools)
  const model = durableModel(turn, given.model, tools)
  const prepareDurableStep: typeof prepareStep = async (step) => {
    const prepared = await prepareStep?.(step)
    if (prepared?.model === undefined || prepared.model === model) return prepared
    return { ...prepared, model: durableModel(turn, prepared.model, tools) }
  }
  return {
    ...settings,
    model,
    ...(tools && { tools: durableTools(turn, tools, approvals) }),
    ...(toolApproval && { toolApproval: approvals.policy(toolApproval) }),
    ...(prepareStep && { prepareStep: prepareDurableStep }),
  }
}
