// Makes calls of the AI SDK durable. The SDK's own loop runs as workflow code, and everything that it waits for is a
// step (docs/decisions/0187-the-ai-sdk-runs-its-own-loop.md).
import { AISDKError, type ToolSet } from 'ai'
import { passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import {
  assertWorkflow,
  checkOptions,
  type DurableOptions,
  type DurableSettings,
  modelStepOf,
} from './durable-options.ts'
import { durableSettings, type SdkSettings, telemetryOf } from './durable-settings.ts'
import { durableTool } from './durable-tools.ts'
import { LateTools } from './late-tools.ts'
import { OnceCallbacks } from './once-callbacks.ts'
import { ToolApprovals } from './tool-approvals.ts'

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
  // `pass` is the current call of the workflow's function. A test double has none, and so never replays.
  const callbacks = pass && new OnceCallbacks(pass, `durable ${pass.nextCount('durable')} `)
  const lateTools = pass && callbacks && new LateTools(pass, callbacks)
  const modelStep = modelStepOf(options, given)
  const telemetry = pass && telemetryOf(pass, given)
  const turn = { ...options, modelStep, workflow, pass, callbacks, lateTools, telemetry }
  const approvals = new ToolApprovals(turn)
  const durablePolicies = new Set<unknown>()
  return durableSettings(turn, given, {
    tool: (name, tool) => ({
      ...durableTool(turn, name, tool, (call) => approvals.pass(call)),
      ...callbacks?.of(tool, name),
      ...(tool.execute && { needsApproval: approvals.needOf(name, tool) }),
    }),
    policy(policy, tools) {
      const wrapped = durablePolicies.has(policy) ? policy : approvals.policy(policy, tools)
      durablePolicies.add(wrapped)
      return wrapped
    },
    rest: (each) => lateTools?.watching(callbacks?.of(each) ?? {}) ?? {},
  }) as Settings
}
