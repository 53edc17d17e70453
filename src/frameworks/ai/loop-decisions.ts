// `stopWhen` and `prepareStep` steer the SDK's loop, and may read data that changes. They are no steps, which would cost
// a commit each. Instead the run marks what they have decided, and a replay gets that in place of their new answer.
// They still run in a replay, since they may set variables or call the workflow.
import { isStepCount, type PrepareStepResult, type StopCondition, type ToolSet } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { Generated, Part, Request, StoredReply } from './model-reply.ts'

export type StopWhen = StopCondition<ToolSet> | readonly StopCondition<ToolSet>[]
type Prepared = PrepareStepResult<ToolSet>

/** A larger limit of steps is marked as this one. */
const maxLimit = 1_000
const stepCountSource = String(isStepCount(1))

/** The first of the numbers from 1 to `maxLimit` that passes the test. */
function firstLimit(test: (limit: number) => boolean): number | undefined {
  for (let limit = 1; limit <= maxLimit; limit++) if (test(limit)) return limit
  return undefined
}

/** Names a choice that the SDK enforces. */
function demandOf(
  choice: string | { readonly type: string; readonly toolName?: string } = 'auto',
): string | undefined {
  const { type, toolName = '' } = typeof choice === 'string' ? { type: choice } : choice
  return type === 'auto' ? undefined : `${type} ${toolName}`
}

/** The decisions of one call of the SDK. */
export class LoopDecisions {
  readonly #pass: FunctionPass
  readonly #prefix: string
  /** Names the round that `prepareStep` has prepared last, until its model is called. */
  #round: string | undefined

  /** `prefix` tells this call of the SDK from others in the same run. */
  constructor(pass: FunctionPass, prefix: string) {
    this.#pass = pass
    this.#prefix = prefix
  }

  /** Joins the conditions into one, since a deploy may add or remove some. */
  stopWhen(given: StopWhen): StopWhen {
    const conditions = [given].flat()
    if (conditions.every((condition) => String(condition) === stepCountSource)) return this.#firstCount(given)
    const decide: StopCondition<ToolSet> = async (state) => {
      // After a resume, a repeated model call may have replied otherwise. That needs a new decision.
      const calls = state.steps.at(-1)?.toolCalls.map(({ toolCallId }) => toolCallId)
      const name = this.#next(`stopWhen ${state.steps.length} ${String(calls)}`)
      const recorded = this.#recorded(name)
      const answers = Promise.all(conditions.map(async (condition) => await condition(state)))
      if (recorded !== undefined)
        return await answers.then(
          () => recorded,
          () => recorded,
        )
      const stops = (await answers).some(Boolean)
      this.#record(name, stops)
      return stops
    }
    return Array.isArray(given) ? [decide] : decide
  }

  /**
   * The SDK knows `isStepCount` by identity, and lets a tool run in the background only under such a limit. So that is
   * not wrapped. The call keeps the limit that it began with.
   */
  #firstCount(given: StopWhen): StopWhen {
    const name = this.#next('step limit')
    const conditions = [given].flat()
    const stopsAt = (length: number) =>
      conditions.some((each) => each({ steps: { length } as never }) === true)
    const limit = firstLimit(stopsAt) ?? maxLimit
    const wasUsed = (each: number): boolean => this.#pass.hasMark(`${name} ${each}`)
    if (wasUsed(limit)) return given
    const earlier = this.#pass.isFirst ? undefined : firstLimit(wasUsed)
    if (earlier === undefined) this.#pass.mark(`${name} ${limit}`)
    if (earlier === undefined) return given
    return Array.isArray(given) ? [isStepCount(earlier)] : isStepCount(earlier)
  }

  /**
   * Adjusts what `prepareStep` has returned, so that the SDK accepts and refuses the calls of a stored reply as it did
   * at first. `active` are the tools that the round would have otherwise.
   */
  prepared(
    stepNumber: number,
    prepared: Prepared,
    tools: ToolSet,
    active: readonly string[] | undefined,
  ): Prepared {
    const round = (this.#round = this.#next(`prepareStep ${stepNumber}`))
    if (this.#recorded(`${round} replied`) !== true) return prepared
    const wanted = prepared?.activeTools ?? active
    const isWanted = (name: string): boolean => wanted?.includes(name) ?? true
    const names = Object.keys(tools)
    const activeTools = names.filter((name) => this.#recorded(`${round} offers ${name}`) ?? isWanted(name))
    const hasChanged = activeTools.join() !== names.filter(isWanted).join()
    const forced = demandOf(prepared?.toolChoice)
    const isNewChoice = forced !== undefined && this.#recorded(`${round} forces ${forced}`) !== true
    if (!hasChanged && !isNewChoice) return prepared
    return { ...prepared, ...(hasChanged && { activeTools }), ...(isNewChoice && { toolChoice: 'auto' }) }
  }

  /** Call it for each call of the model. The result takes its stored reply, and marks what that depends on. */
  watch({ tools = [], toolChoice: choice }: Request): (stored: StoredReply) => void {
    const round = this.#round
    this.#round = undefined
    return ({ reply }) => {
      if (round === undefined || this.#recorded(`${round} replied`) === true) return
      const parts = Array.isArray(reply) ? (reply as Part[]) : (reply as Generated).content
      const called = new Set(parts.flatMap((part) => (part.type === 'tool-call' ? part.toolName : [])))
      for (const name of called)
        this.#record(
          `${round} offers ${name}`,
          tools.some((tool) => tool.name === name),
        )
      const forced = demandOf(choice)
      if (forced !== undefined) this.#record(`${round} forces ${forced}`, true)
      this.#record(`${round} replied`, true)
    }
  }

  /** An agent may use its settings for several calls. */
  #next(event: string): string {
    return `${this.#prefix}${event} ${this.#pass.nextCount(this.#prefix + event)}`
  }

  #recorded(name: string): boolean | undefined {
    return [true, false].find((answer) => this.#pass.hasMark(`${name} ${answer}`))
  }

  #record(name: string, answer: boolean): void {
    this.#pass.mark(`${name} ${answer}`)
  }
}
