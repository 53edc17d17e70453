// The state of one durable run of the OpenAI Agents SDK. The SDK's loop runs as workflow code, and everything that it
// waits for is a step. Agents are shared by all runs, so their parts find this state through the async context.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Budget } from '../../blocks/resilience/budgets/budget.ts'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type {
  RunningStep,
  WorkflowContext,
  WorkflowStepOptions,
} from '../../blocks/workflows/engine/workflow-context.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { failureKind } from '../../core/retries/failure-kind.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { thrownBy, wasInterrupted } from '../agents/tool-step.ts'
import type { ChangedAgents } from './changed-agents.ts'

export interface Turn {
  readonly workflow: WorkflowContext
  readonly pass: FunctionPass
  readonly changed: ChangedAgents
  readonly budget: Budget | undefined
  /** The attempts of a step during an outage. If absent, the workflow's setting applies. */
  readonly attempts: number | undefined
  readonly modelStep: WorkflowStepOptions | undefined
  /** The application's own context, which its tools may change. */
  readonly context: unknown
  /** Called before each real call of a streaming model. */
  readonly onAttempt: () => void
}

/** Inside a step there is no turn, so an agent that a tool or guardrail runs is part of that step. */
export const current = new AsyncLocalStorage<{
  readonly turn?: Turn
  readonly step?: RunningStep
  readonly followsInterruption?: boolean
}>()

/** Returns false if this is a replay, and the event was already reported. */
export function isNew(event: string): boolean {
  const turn = current.getStore()?.turn
  if (turn === undefined) return true
  const count = turn.pass.nextCount(`event ${event}`)
  let isFirst = false
  void turn.pass.once(`${event} ${count}`, () => void (isFirst = true))
  return isFirst
}

interface StepKind<Given extends unknown[]> {
  /** Default `none`. */
  readonly effect?: 'none' | 'external'
  /** Marks a side step. Returns what stands in for its result, if the run got further without it. */
  readonly ifPassed?: (changed: ChangedAgents, ...given: Given) => (() => unknown) | false
  /** Further fields for the step's result. */
  readonly notes?: () => object
}

/** Makes each call of an application's function a step. Only an outage is retried, since the SDK retries nothing. */
export function stepped<Given extends unknown[], Result>(
  name: string | ((...given: Given) => string),
  call: (...given: Given) => Result,
  { effect = 'none', ifPassed, notes }: StepKind<Given> = {},
): (...given: Given) => Promise<Awaited<Result>> {
  return async (...given): Promise<Awaited<Result>> => {
    const turn = current.getStore()?.turn
    if (turn === undefined) return await call(...given)
    const { workflow, pass, context, changed } = turn
    const ownName = typeof name === 'string' ? name : name(...given)
    if (ifPassed === undefined) changed.dropRemoved()
    const recordedName = ifPassed && changed.recordedHere(ownName)
    const standIn = recordedName === undefined && ifPassed?.(changed, ...given)
    if (standIn && changed.skip()) return (await current.run({}, standIn)) as Awaited<Result>
    let hasRun = false
    const run = async (step: RunningStep) => {
      const before = fieldsOf(context)
      try {
        const followsInterruption = wasInterrupted(pass, ownName, step)
        const output = pass.storable(await current.run({ step, followsInterruption }, call, ...given))
        const changes = [...fieldsOf(context)].filter(([field, text]) => before.get(field) !== text)
        hasRun = true
        return { output, changes: changes.length > 0 ? changes : undefined, ...notes?.() }
      } catch (error) {
        throw ['outage', 'rate-limit'].includes(failureKind(error)) ? error : reject(error as Error)
      }
    }
    const options = withEffect(effect, { attempts: effect === 'none' ? turn.attempts : pass.attempts })
    const { output, changes = [] } = await workflow
      .step(recordedName ?? ownName, run, options)
      .catch((error: unknown) => Promise.reject(thrownBy(error)))
    // A replay skips the function, so it applies the stored changes to the context instead.
    if (!hasRun) for (const [field, text] of changes) Reflect.set(context as object, field, JSON.parse(text))
    return output as Awaited<Result>
  }
}

/** The context's plain fields, as JSON. A step stores their changes. Clients and other instances are left out. */
function fieldsOf(context: unknown): Map<string, string> {
  const onlyData = function (this: Record<string, unknown>, key: string, value: unknown): unknown {
    const given = this[key]
    if (Object(given) !== given || [Object, Array].includes(given?.constructor as never)) return value
    throw new TypeError('it is no plain data')
  }
  const fields = new Map<string, string>()
  for (const [field, value] of Object.entries(Object(context)))
    try {
      fields.set(field, JSON.stringify(value, onlyData) ?? 'null')
    } catch {
      // A change to it is not replayed.
    }
  return fields
}
