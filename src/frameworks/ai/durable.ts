// Makes calls of the AI SDK durable. The SDK's own loop runs as workflow code, and everything that it waits for is a
// step (docs/design/agents.md#the-ai-sdk-runs-its-own-loop).
import { AISDKError, type ToolSet } from 'ai'
import { passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { assertWorkflow, checkOptions, type DurableOptions, type DurableSettings } from './durable-options.ts'
import { durableCall, type SdkSettings } from './durable-settings.ts'
import { passOverShownSteps } from './migrations/live-turns.ts'

/** The SDK's errors fail the run instead of parking it: they follow from a stored reply, so every replay throws. */
const isSdkError = (error: unknown): boolean => AISDKError.isInstance(error)

/**
 * Returns the settings for `streamText`, `generateText` or `ToolLoopAgent`, with each model call and tool call
 * as a step of this workflow. A replay skips the callbacks among them. Call it in the workflow's function, and not inside a step.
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
  assertWorkflow(workflow)
  const given = (settings ?? {}) as SdkSettings
  checkOptions(options, given.tools)
  const pass = passOf(workflow)
  pass?.failRunOn(isSdkError)
  const callNumber = pass?.nextCount('durable')
  if (pass !== undefined && callNumber === 1) passOverShownSteps(pass)
  const names = { steps: '', callbacks: `durable ${callNumber} ` }
  return durableCall({ ...options, workflow, pass }, names, given) as Settings
}
