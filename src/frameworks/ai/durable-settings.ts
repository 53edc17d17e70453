// Finds every way by which a model or a tool reaches the SDK.
import type { PrepareStepFunction, TelemetryOptions, ToolApprovalConfiguration, ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import { durableModel } from './durable-model.ts'
import type { DurableSettings } from './durable-options.ts'
import { isDurable } from './durable-tools.ts'
import { type RealTelemetry, realTelemetry } from './real-telemetry.ts'
import type { Turn } from './turn.ts'

type Policy = ToolApprovalConfiguration<ToolSet, never>

export interface SdkSettings extends DurableSettings {
  readonly prepareStep?: PrepareStepFunction<ToolSet>
  readonly prepareCall?: (call: SdkSettings) => PromiseLike<SdkSettings | undefined> | SdkSettings | undefined
  readonly telemetry?: TelemetryOptions
  readonly experimental_telemetry?: TelemetryOptions
}

/** What differs between `durable` and `durableStream`. Each may get its own results again. */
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
    const prepared = await prepareCall?.(call)
    if (prepared === undefined) return undefined
    // Version 0.6 ran such tools and models as workflow code, so its histories have no steps for them.
    const isOlder = turn.pipe === undefined && !turn.workflow.patched('althing/ai prepareCall')
    return isOlder ? prepared : durableSettings(turn, { ...prepared, prepareCall: undefined }, replace)
  }
  const entries = Object.entries(tools ?? {}).map(([name, tool]) => [
    name,
    isDurable(tool) ? tool : replace.tool(name, tool),
  ])
  // The newer name wins, so the older one leaves room for telemetry that is set beside these settings.
  const field = settings.telemetry === undefined ? 'experimental_telemetry' : 'telemetry'
  const isEnabled = turn.telemetry !== undefined && settings[field]?.isEnabled !== false
  return {
    ...settings,
    ...replace.rest?.(settings),
    model: durableModel(turn, settings.model, tools),
    ...(tools && { tools: Object.fromEntries(entries) }),
    ...(toolApproval && { toolApproval: replace.policy(toolApproval, tools) }),
    ...(prepareStep && { prepareStep: prepareDurableStep }),
    ...(prepareCall && { prepareCall: prepareDurableCall }),
    ...(isEnabled && { [field]: { ...settings[field], integrations: turn.telemetry } }),
  }
}
