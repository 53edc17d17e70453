// Makes the settings of one AI SDK call durable within `durableStream`. Models, tools and approval rules become
// steps, and callbacks run once. The SDK handles the approvals themselves.
import type { ToolSet } from 'ai'
import { mapValues } from '../../core/base/map-values.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { nameOf, type ToolCall } from '../agents/tool-step.ts'
import { durableSettings, type SdkSettings } from './durable-settings.ts'
import { durableTool } from './durable-tools.ts'
import { OnceCallbacks } from './once-callbacks.ts'
import { checked } from './tool-approvals.ts'
import type { Pipe, Turn } from './turn.ts'

type Call = Omit<ToolCall, 'input'> & { readonly providerExecuted?: boolean | undefined }

export class PipedSettings {
  readonly #turn: Turn & { readonly pipe: Pipe }
  readonly #callbacks: OnceCallbacks

  constructor(turn: Turn, pipe: Pipe) {
    const callbacks = (this.#callbacks = new OnceCallbacks(pipe.pass, pipe.prefix))
    const onAttempt = (): void => {
      callbacks.endReplay()
      pipe.onAttempt()
    }
    this.#turn = { ...turn, pipe: { ...pipe, onAttempt } }
  }

  of(settings: SdkSettings): SdkSettings {
    return durableSettings(this.#turn, settings, {
      tool: (toolName, tool) => this.#tool(toolName, tool),
      policy: (policy) => this.#policy(policy) as typeof policy,
      rest: (given) => ({
        ...this.#callbacks.of(given),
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
      ...this.#callbacks.of(tool, toolName),
      ...(needsApproval && { needsApproval: this.#toolRule(toolName, needsApproval) }),
    } as ToolSet[string]
  }

  #policy(policy: object): unknown {
    if (typeof policy === 'function')
      return this.#rule(policy, ([question]) => (question as { toolCall: Call }).toolCall)
    return mapValues(policy as Record<string, unknown>, (rule, name) => this.#toolRule(name, rule))
  }

  #toolRule(toolName: string, rule: unknown): unknown {
    return this.#rule(rule, ([, options]) => ({ toolName, toolCallId: (options as Call).toolCallId }))
  }

  /** Makes an approval rule a step, unless the provider runs the tool: such a call comes before the reply is stored. */
  #rule(rule: unknown, callOf: (given: unknown[]) => Call): unknown {
    return this.#callbacks.replaced(rule, (original) => (...given) => {
      const call = callOf(given)
      return call.providerExecuted === true ? original(...given) : checked(this.#turn, call, original, given)
    })
  }

  /** Makes `repairToolCall` a step, since it often calls a model. */
  #repairs(settings: object): object {
    const given =
      Reflect.get(settings, 'repairToolCall') ?? Reflect.get(settings, 'experimental_repairToolCall')
    const repairToolCall = this.#callbacks.replaced(given, (repair) => (question: never) => {
      const { toolCall } = question as { toolCall: Call }
      if (toolCall.providerExecuted === true) return repair(question)
      const options = withEffect('none', { attempts: 1 })
      return this.#turn.workflow.step(`repair ${nameOf(toolCall)}`, () => repair(question), options)
    })
    return given === undefined ? {} : { repairToolCall }
  }
}
