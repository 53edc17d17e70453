// Rewrites the settings of an AI SDK call: every model, tool and rule in them becomes a step, and each callback runs
// once. That includes what `prepareStep` and `prepareCall` return later. `durable`, `durableStream` and `openChat`
// all come here, and differ only in who answers an approval.
import type { PrepareStepFunction, TelemetryOptions, ToolApprovalConfiguration, ToolSet } from 'ai'
import { mapValues } from '../../core/base/map-values.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { nameOf, type ToolCall } from '../agents/tool-step.ts'
import { CallEnding } from './call-ending.ts'
import { durableModel } from './durable-model.ts'
import { checkOptions, type DurableSettings } from './durable-options.ts'
import { durableTool, isDurable, stepNameOf } from './durable-tools.ts'
import { LateTools } from './late-tools.ts'
import { LoopDecisions, type StopWhen } from './loop-decisions.ts'
import { ranWithoutStep } from './migrations/live-turns.ts'
import { OnceCallbacks } from './once-callbacks.ts'
import { PageApprovals } from './page-approvals.ts'
import { realTelemetry } from './real-telemetry.ts'
import { standInsFor } from './removed-tools.ts'
import { retriesOf } from './side-calls.ts'
import type { CallLimits, MakeDurable } from './stream-options.ts'
import { parentSignals, TimeLimits, type WithParentSignals } from './time-limits.ts'
import { type Approvals, ToolApprovals } from './tool-approvals.ts'
import type { Agent, Turn } from './turn.ts'

type Repair = (question: { toolCall: ToolCall & { providerExecuted?: boolean } }) => unknown

export interface SdkSettings extends DurableSettings {
  readonly maxRetries?: number
  readonly timeout?: number | { readonly totalMs?: number }
  readonly stopWhen?: StopWhen
  readonly activeTools?: readonly string[]
  readonly prepareStep?: PrepareStepFunction<ToolSet>
  readonly prepareCall?: (call: SdkSettings) => PromiseLike<SdkSettings | undefined> | SdkSettings | undefined
  readonly repairToolCall?: unknown
  readonly experimental_repairToolCall?: unknown
  readonly telemetry?: TelemetryOptions
  readonly experimental_telemetry?: TelemetryOptions
  readonly experimental_steering?: unknown
}

/** What the names of a call's model steps, and of its recorded callbacks, begin with. */
interface Prefixes {
  readonly steps: string
  readonly callbacks: string
}

/** Makes the `durable` function that a stream's `answer`, or a sub-agent, gets. */
export function makeDurable(agent: Agent): MakeDurable {
  const scope = agent.scope === undefined ? '' : `${agent.scope}/`
  return (given: object, limits: CallLimits = {}) => {
    const settings = (given ?? {}) as SdkSettings
    assertKnownOptions(limits, ['budget', 'modelStep', 'toolSteps'])
    checkOptions(limits, settings.tools)
    // From the second SDK call on, step names get its number, so that parallel calls cannot clash.
    const callNumber = agent.pass?.nextCount(`${scope}durableStream`) ?? 1
    const prefix = callNumber === 1 ? scope : `${scope}call ${callNumber} `
    const own = { ...agent, ...limits, budget: limits.budget ?? agent.budget }
    return durableCall(own, { steps: prefix, callbacks: prefix }, settings) as never
  }
}

export function durableCall(
  agent: Agent & WithParentSignals,
  prefixes: Prefixes,
  settings: SdkSettings,
): SdkSettings {
  const { pass } = agent
  if (settings.experimental_steering !== undefined) {
    const message = "experimental_steering cannot be replayed after a crash; use a chat's whenBusy: 'steer'"
    throw refusal('invalid-argument', message, { field: 'experimental_steering' })
  }
  const callbacks = pass && new OnceCallbacks(pass, prefixes.callbacks)
  const lateTools = pass && callbacks && new LateTools(pass, callbacks)
  const turn = {
    ...agent,
    prefix: prefixes.steps,
    retries: retriesOf(settings),
    telemetry: pass && realTelemetry(pass, settings.telemetry ?? settings.experimental_telemetry),
    ending: pass && callbacks && new CallEnding(pass, callbacks, agent.pipe === undefined),
    decisions: pass && new LoopDecisions(pass, prefixes.callbacks),
    callbacks,
    lateTools,
  }
  return new CallSettings(turn, new TimeLimits(pass, agent[parentSignals])).of(settings)
}

class CallSettings {
  readonly #turn: Turn & { readonly lateTools: LateTools | undefined }
  readonly #approvals: Approvals
  readonly #limits: TimeLimits
  /** `prepareCall` often hands our own policy back. */
  readonly #policies = new Set<unknown>()

  constructor(turn: Turn & { readonly lateTools: LateTools | undefined }, limits: TimeLimits) {
    this.#turn = turn
    this.#limits = limits
    this.#approvals = turn.pipe === undefined ? new ToolApprovals(turn) : new PageApprovals(turn)
  }

  of(settings: SdkSettings): SdkSettings {
    const turn = this.#turn
    const { decisions } = turn
    const { toolApproval, stopWhen, prepareStep, prepareCall } = settings
    const standIns = standInsFor(turn, settings.tools ?? {})
    const removed = Object.keys(standIns)
    const tools = removed.length === 0 ? settings.tools : { ...settings.tools, ...standIns }
    const activeTools = settings.activeTools && [...settings.activeTools, ...removed]
    const prepareDurableStep: typeof prepareStep = async (step) => {
      const own = await prepareStep?.(step)
      const prepared = decisions ? decisions.prepared(step.stepNumber, own, tools ?? {}, activeTools) : own
      return prepared?.model === undefined
        ? prepared
        : { ...prepared, model: durableModel(turn, prepared.model, this.#limits) }
    }
    const prepareDurableCall: typeof prepareCall = async (call) => {
      // Give the application its own model and tools back. It may wrap them, and a step cannot run inside a step.
      const prepared = await prepareCall?.({
        ...call,
        ...(call.model === model && { model: settings.model }),
        ...(call.tools === durableTools && { tools: settings.tools }),
        ...(call.stopWhen === durableStop && { stopWhen }),
        ...(call.prepareStep === prepareDurableStep && { prepareStep }),
      })
      return prepared && this.of({ ...prepared, prepareCall: undefined })
    }
    // Runs of older releases have no steps for what `prepareCall` returns, and must replay that way.
    const findsLateTools = turn.pipe !== undefined || turn.pass?.findsLateTools !== false
    const durableTools = mapValues(tools ?? {}, (tool, name) => this.#tool(name, tool))
    const model = durableModel(turn, settings.model, this.#limits)
    const durableStop = stopWhen && (decisions?.stopWhen(stopWhen) ?? stopWhen)
    // The SDK prefers `telemetry`. Use the older name if we can, so one set beside these settings still wins.
    const field = settings.telemetry === undefined ? 'experimental_telemetry' : 'telemetry'
    const isEnabled = turn.telemetry !== undefined && settings[field]?.isEnabled !== false
    return {
      ...settings,
      ...this.#callbacks(settings),
      ...this.#repairs(settings),
      // The steps retry instead, also after a restart.
      ...{ maxRetries: 0, streamRetries: undefined },
      model,
      ...(tools && { tools: durableTools }),
      ...(toolApproval && { toolApproval: this.#policy(toolApproval, tools) }),
      ...(activeTools && { activeTools }),
      ...(stopWhen && { stopWhen: durableStop }),
      ...(prepareStep && { prepareStep: prepareDurableStep }),
      ...(prepareCall && findsLateTools && { prepareCall: prepareDurableCall }),
      ...(isEnabled && { [field]: { ...settings[field], integrations: turn.telemetry } }),
    }
  }

  #callbacks(settings: SdkSettings): object {
    const { callbacks, lateTools, ending } = this.#turn
    if (callbacks === undefined) return {}
    const once = this.#limits.watching(callbacks.of(settings), callbacks)
    return { ...lateTools?.watching(once), ...ending?.watching(settings, once) }
  }

  #tool(name: string, tool: ToolSet[string]): ToolSet[string] {
    if (isDurable(tool)) return tool
    const parts = { approve: (call: ToolCall) => this.#approvals.pass(call), makeDurable }
    return {
      ...durableTool(this.#turn, name, this.#limits.tool(name, tool), parts),
      ...this.#turn.callbacks?.of(tool, name),
      ...(tool.needsApproval && { needsApproval: this.#approvals.needOf(name, tool) }),
    } as ToolSet[string]
  }

  #policy(policy: ToolApprovalConfiguration<ToolSet, never>, tools: ToolSet | undefined): typeof policy {
    const wrapped = this.#policies.has(policy) ? policy : this.#approvals.policy(policy, tools)
    this.#policies.add(wrapped)
    return wrapped
  }

  /** Makes `repairToolCall` a step, since it often calls a model. */
  #repairs({ repairToolCall, experimental_repairToolCall }: SdkSettings): object {
    const turn = this.#turn
    const asStep =
      (repair: Repair): Repair =>
      (question) => {
        const name = `repair ${nameOf(stepNameOf(turn, question.toolCall))}`
        // A call that the provider runs comes before the reply is stored.
        if (question.toolCall.providerExecuted === true || ranWithoutStep(turn, name)) return repair(question)
        return turn.workflow.step(name, () => repair(question), withEffect('none', { attempts: 1 }))
      }
    const given = repairToolCall ?? experimental_repairToolCall
    const durable = turn.callbacks?.replaced(given, (repair) => asStep(repair as Repair))
    return durable === undefined ? {} : { repairToolCall: durable }
  }
}
