import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { checkedName } from '../../core/block/names.ts'
import type { ChoreographedStep, StepResults } from '../workflows/api/choreographed-step.ts'
import type { CompensationContext } from '../workflows/engine/workflow-context.ts'
import { valueIn } from '../workflows/model/values.ts'
import type { RunContext } from '../workflows/engine/run-context.ts'

/**
 * A step that this service runs in `transactions.choreography`. Its `compensate` function also receives
 * `stepKey`, the idempotency key of the step to undo.
 */
export interface OwnStep<Input> extends ChoreographedStep<Input> {
  /** Undoes the step when the workflow rolls back. */
  compensate?(input: Input, context: CompensationContext & { readonly results: StepResults }): unknown
}

export function checkOrder(order: readonly string[], own: Readonly<Record<string, OwnStep<never>>>): void {
  if (!Array.isArray(order) || order.length === 0 || new Set(order).size < order.length)
    throw invalidArgument('order', order, 'a list of different step names')
  for (const name of order) checkedName('order', name)
  for (const [name, step] of Object.entries(own)) {
    if (!order.includes(name)) throw invalidArgument('steps', name, `one of ${order.join(', ')}`)
    if (typeof step?.run !== 'function') throw invalidArgument(`steps.${name}.run`, step?.run, 'a function')
    assertKnownOptions(step, ['run', 'compensate', 'attempts', 'backoff', 'timeout'])
  }
}

/** Builds the workflow function of one service. It runs that service's step, then hands the run to `nextQueue`. */
export function choreographed<Input>(name: string, step: OwnStep<Input>, nextQueue: string | undefined) {
  return async (workflow: RunContext, input: Input): Promise<StepResults> => {
    const results = (): StepResults =>
      Object.fromEntries(
        workflow.record.steps
          .filter(({ state }) => state === 'done')
          .map((each) => [each.name, valueIn(each.result)]),
      )
    await workflow.step(name, (context) => step.run(input, { ...context, results: results() }), {
      attempts: step.attempts,
      backoff: step.backoff,
      timeout: step.timeout,
      compensate:
        step.compensate && ((_, context) => step.compensate?.(input, { ...context, results: results() })),
    })
    return nextQueue === undefined ? results() : await workflow.handTo(nextQueue)
  }
}
