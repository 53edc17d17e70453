// The settings of one call of the SDK within `durableStream`. Approvals are the SDK's own, and callbacks run once.
import type { ToolSet } from 'ai'
import { withEffect } from '../../core/block/step-origin.ts'
import { nameOf, type ToolCall } from '../agents/tool-step.ts'
import { durableSettings, type SdkSettings } from './durable-settings.ts'
import { durableTool } from './durable-tools.ts'
import { checked } from './tool-approvals.ts'
import type { Pipe, Turn } from './turn.ts'

type Callback = (...given: never[]) => unknown
type Call = Omit<ToolCall, 'input'> & { readonly providerExecuted?: boolean | undefined }

const callbackNames = /^(experimental_)?on[A-Z]/
/** These are called too often to be counted. A replay skips them until the model is really called. */
const chunkCallbacks = ['onChunk', 'onInputStart', 'onInputDelta']

export class PipedSettings {
  readonly #turn: Turn & { readonly pipe: Pipe }
  readonly #own = new WeakSet<object>()
  readonly #counts = new Map<string, number>()
  #isReplaying = false

  constructor(turn: Turn, pipe: Pipe) {
    const onAttempt = (): void => ((this.#isReplaying = false), pipe.onAttempt())
    this.#isReplaying = !pipe.pass.isFirst
    this.#turn = { ...turn, pipe: { ...pipe, onAttempt } }
  }

  of(settings: SdkSettings): SdkSettings {
    return durableSettings(this.#turn, settings, {
      tool: (toolName, tool) => this.#tool(toolName, tool),
      policy: (policy) => this.#policy(policy) as typeof policy,
      rest: (given) => ({
        ...this.#callbacks('', given),
        ...this.#repairs(given),
        // The steps retry instead, also after a restart.
        maxRetries: 0,
        streamRetries: undefined,
      }),
    })
  }

  #tool(toolName: string, tool: ToolSet[string]): ToolSet[string] {
    const { needsApproval } = tool
    return {
      ...durableTool(this.#turn, toolName, tool),
      ...this.#callbacks(`${toolName} `, tool),
      ...(needsApproval && { needsApproval: this.#toolRule(toolName, needsApproval) }),
    } as ToolSet[string]
  }

  #policy(policy: object): unknown {
    if (typeof policy === 'function')
      return this.#rule(policy, ([question]) => (question as { toolCall: Call }).toolCall)
    return Object.fromEntries(
      Object.entries(policy).map(([name, rule]) => [name, this.#toolRule(name, rule)]),
    )
  }

  #toolRule(toolName: string, rule: unknown): unknown {
    return this.#rule(rule, ([, options]) => ({ toolName, toolCallId: (options as Call).toolCallId }))
  }

  /** A provider's call passes before its reply is stored, so a step for it might not match a replay. */
  #rule(rule: unknown, callOf: (given: unknown[]) => Call): unknown {
    return this.#replaced(rule, (own) => (...given) => {
      const call = callOf(given)
      return call.providerExecuted === true ? own(...given) : checked(this.#turn, call, own, given)
    })
  }

  /** A repair often asks a model. */
  #repairs(settings: object): object {
    const given =
      Reflect.get(settings, 'repairToolCall') ?? Reflect.get(settings, 'experimental_repairToolCall')
    const repairToolCall = this.#replaced(given, (repair) => (question: never) => {
      const { toolCall } = question as { toolCall: Call }
      if (toolCall.providerExecuted === true) return repair(question)
      const options = withEffect('none', { attempts: 1 })
      return this.#turn.workflow.step(`repair ${nameOf(toolCall)}`, () => repair(question), options)
    })
    return given === undefined ? {} : { repairToolCall }
  }

  #callbacks(owner: string, settings: object): object {
    const entries = Object.entries(settings).filter(([name]) => callbackNames.test(name))
    return Object.fromEntries(entries.map(([name, each]) => [name, this.#once(owner, name, each)]))
  }

  #once(owner: string, name: string, given: unknown): unknown {
    const { pass, prefix } = this.#turn.pipe
    return this.#replaced(given, (callback) => (event: never) => {
      if (chunkCallbacks.includes(name)) return this.#isReplaying ? undefined : callback(event)
      // Tools end in any order.
      const { toolCall = event as Partial<Call> } = (event ?? {}) as { toolCall?: Call }
      const kind = `${prefix}${owner}${name} ${toolCall?.toolCallId ?? ''}`
      this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
      return pass.once(`${kind} ${this.#counts.get(kind)}`, () => callback(event))
    })
  }

  /** `prepareCall` hands most of the replaced functions back. */
  #replaced(given: unknown, replace: (own: Callback) => Callback): unknown {
    if (typeof given !== 'function' || this.#own.has(given)) return given
    const replaced = replace(given as Callback)
    this.#own.add(replaced)
    return replaced
  }
}
