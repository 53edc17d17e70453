// Runs one call of a model as a workflow step, with its budget, retries and telemetry. `turn.pass` is the current
// call of the workflow's function, and is absent with a test double. `turn.pipe` is set only within `durableStream`,
// which passes text on to the application while the step is still running.
import { Budget, type ModelRequest } from '../../blocks/resilience/budgets/budget.ts'
import type { RunningStep, WorkflowStepOptions } from '../../blocks/workflows/engine/workflow-context.ts'
import { isError } from '../../core/base/any-realm.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { leafStep, withEffect } from '../../core/block/step-origin.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import { thrownBy } from '../agents/tool-step.ts'
import type { Request, StoredReply } from './model-reply.ts'
import type { Turn } from './turn.ts'

/** One real call. `request` has the step's idempotency key, and a signal that ends with the attempt. */
export type ModelAttempt = (
  step: RunningStep,
  request: Request & { readonly abortSignal: AbortSignal },
) => Promise<StoredReply>

/** All these steps are named `model`, so that a deploy can change the model of turns in flight. */
export async function modelStep(
  turn: Turn,
  request: Request,
  isStreaming: boolean,
  attempt: ModelAttempt,
): Promise<StoredReply> {
  const { workflow, pass, pipe, budget } = turn
  turn.lateTools?.assertNone()
  const reportAttempt = turn.telemetry?.nextModelCall()
  let lastFailure: { readonly error: unknown } | undefined
  const run = async (step: RunningStep): Promise<StoredReply> => {
    turn.callbacks?.endReplay()
    const linked = new LinkedSignal([step.signal, request.abortSignal])
    const headers = { 'idempotency-key': step.key, ...request.headers }
    const call = () => attempt(step, { ...request, headers, abortSignal: linked.signal })
    try {
      const reported = () => reportAttempt?.(call) ?? call()
      const reply = await (budget ? Budget.callModel(budget, costOf(step, request), reported) : reported())
      return (pass?.storable(reply) ?? reply) as StoredReply
    } catch (error) {
      // The application's stream may have received this attempt's text. So the retry needs a new stream, from a replay.
      pipe?.pass.requestReplay(run)
      lastFailure = { error }
      // A call that the application has aborted is not retried: `reject` makes an error final.
      // With a pipe, that holds only for an `Error`, so another abort reason keeps its value for the application.
      const isAborted = request.abortSignal?.aborted === true && (pipe === undefined || isError(error))
      throw isAborted ? reject(error as Error) : finalIfRefused(error)
    } finally {
      linked.abort()
    }
  }
  try {
    return await workflow.step(`${pipe?.prefix ?? ''}model`, run, stepOptions(turn, request, isStreaming))
  } catch (error) {
    if (pipe === undefined) throw error
    // The step has failed for good, so there is no retry to replay for.
    pipe.pass.withdrawReplay(run)
    pipe.onFailure(error)
    // The application gets the provider's own error, as it does without Althing.
    throw lastFailure === undefined ? thrownBy(error) : lastFailure.error
  }
}

function stepOptions(turn: Turn, request: Request, isStreaming: boolean): WorkflowStepOptions<StoredReply> {
  // Without a waiting page, the attempts are not limited, so the step outlasts an outage.
  const isPageWaiting = turn.pipe !== undefined || turn.live !== undefined
  const defaultAttempts = isPageWaiting ? turn.pass?.attempts : undefined
  // `ModelStream` enforces `silenceTimeout`. The timeout of a day only overrides the definition's `stepTimeout`.
  const defaultTimeout = isStreaming ? '1d' : undefined
  const { silenceTimeout: _, attempts = defaultAttempts, timeout, ...limits } = turn.modelStep ?? {}
  // `leafStep` tells the engine that this code never calls the workflow, which saves it a check.
  const options = { ...limits, attempts, timeout: timeout ?? defaultTimeout, [leafStep]: true }
  // A model changes nothing that a rollback must report, unless its provider runs tools.
  const hasEffects = request.tools?.some(({ type }) => type === 'provider') === true
  return hasEffects ? options : withEffect('none', options)
}

function costOf(
  during: RunningStep,
  { prompt, tools, maxOutputTokens, abortSignal }: Request,
): ModelRequest<StoredReply> {
  return {
    during,
    signal: abortSignal,
    input: [prompt, tools],
    maxOutputTokens,
    tokensOf: ({ tokens }) => tokens,
  }
}
