// Rewrites the settings of an AI SDK call so that every model and tool in them is durable. That includes those which
// `prepareStep` and `prepareCall` return later.
import type { PrepareStepFunction, TelemetryOptions, ToolApprovalConfiguration, ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { mapValues } from '../../core/base/map-values.ts'
import { durableModel } from './durable-model.ts'
import type { DurableSettings } from './durable-options.ts'
import { isDurable } from './durable-tools.ts'
import { type RealTelemetry, realTelemetry } from './real-telemetry.ts'
import type { Turn } from './turn.ts'

type Policy = ToolApprovalConfiguration<ToolSet, never>

export interface SdkSettings extends DurableSettings {
  readonly maxRetries?: number
  readonly prepareStep?: PrepareStepFunction<ToolSet>
  readonly prepareCall?: (call: SdkSettings) => PromiseLike<SdkSettings | undefined> | SdkSettings | undefined
  readonly telemetry?: TelemetryOptions
  readonly experimental_telemetry?: TelemetryOptions
}

/** The parts in which `durable` and `durableStream` differ. Each function may be given its own result again. */
export interface Replacements {
  tool(name: string, tool: ToolSet[string]): ToolSet[string]
  policy(policy: Policy, tools: ToolSet | undefined): Policy
  rest?(settings: SdkSettings): object
}

export function telemetryOf(pass: FunctionPass, settings: SdkSettings): RealTelemetry | undefined {
  return realTelemetry(pass, settings.telemetry ?? settings.experimental_telemetry)
}

export function durableSettings(turn: Turn, settings: SdkSettings, replace: Replacements): SdkSettings {
  const { tools, toolApproval, prepareStep, prepareCall } = settings
  const prepareDurableStep: typeof prepareStep = async (step) => {
    const prepared = await prepareStep?.(step)
    return prepared?.model === undefined
      ? prepared
      : { ...prepared, model: durableModel(turn, prepared.model, tools) }
  }
  const prepareDurableCall: typeof prepareCall = async (call) => {
    // Give the application its own model and tools back. It may wrap them, and a step cannot run inside a step.
    const prepared = await prepareCall?.({
      ...call,
      ...(call.model === model && { model: settings.model }),
      ...(call.tools === durableTools && { tools }),
    })
    return prepared && durableSettings(turn, { ...prepared, prepareCall: undefined }, replace)
  }
  // Runs of older releases have no steps for what `prepareCall` returns, and must replay that way.
  const findsLateTools = turn.pipe !== undefined || turn.pass?.findsLateTools !== false
  const durableTools = mapValues(tools ?? {}, (tool, name) =>
    isDurable(tool) ? tool : replace.tool(name, tool),
  )
  const model = durableModel(turn, settings.model, tools)
  // The SDK prefers `telemetry`. Use the older name if we can, so one set beside these settings still wins.
  const field = settings.telemetry === undefined ? 'experimental_telemetry' : 'telemetry'
  const isEnabled = turn.telemetry !== undefined && settings[field]?.isEnabled !== false
  return {
    ...settings,
    ...replace.rest?.(settings),
    model,
    ...(tools && { tools: durableTools }),
    ...(toolApproval && { toolApproval: replace.policy(toolApproval, tools) }),
    ...(prepareStep && { prepareStep: prepareDurableStep }),
    ...(prepareCall && findsLateTools && { prepareCall: prepareDurableCall }),
    ...(isEnabled && { [field]: { ...settings[field], integrations: turn.telemetry } }),
  }
}
