// Runs one call of a model as a workflow step. `durable` and `durableStream` both use it. Only the latter sets
// `turn.pipe`, and then passes text on to the application while the step is still running.
import { Budget, type ModelRequest } from '../../blocks/resilience/budgets/budget.ts'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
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
  turn.lateTools?.refuse()
  const reportAttempt = turn.telemetry?.nextModelCall()
  let failure: { readonly error: unknown } | undefined
  const run = async (step: RunningStep): Promise<StoredReply> => {
    if (turn.callbacks) turn.callbacks.isReplaying = false
    const linked = new LinkedSignal([step.signal, request.abortSignal])
    const headers = { 'idempotency-key': step.key, ...request.headers }
    const call = () => attempt(step, { ...request, headers, abortSignal: linked.signal })
    try {
      const reported = () => reportAttempt?.(call) ?? call()
      const reply = await (budget ? Budget.callModel(budget, costOf(step, request), reported) : reported())
      return (pass?.storable(reply) ?? reply) as StoredReply
    } catch (error) {
      // The application's stream has received this attempt's text. Only a replay can take that back.
      if (pipe !== undefined && failure === undefined) pipe.pass.spoiled += 1
      failure = { error }
      const isAborted = request.abortSignal?.aborted === true && (pipe === undefined || isError(error))
      throw isAborted ? reject(error as Error) : finalIfRefused(error)
    } finally {
      linked.abort()
    }
  }
  // Limit the attempts only if a page is waiting. Otherwise the step outlasts an outage.
  const defaultAttempts = (pipe ?? turn.live) && pass?.attempts
  const { silenceTimeout: _, attempts = defaultAttempts, timeout, ...limits } = turn.modelStep ?? {}
  // A streaming call is limited by `silenceTimeout`, instead of the definition's `stepTimeout`.
  const options = {
    ...limits,
    attempts,
    timeout: timeout ?? (isStreaming ? '1d' : undefined),
    [leafStep]: true,
  }
  // A model changes nothing, unless its provider runs tools.
  const hasEffects = request.tools?.some(({ type }) => type === 'provider') === true
  try {
    return await workflow.step(
      `${pipe?.prefix ?? ''}model`,
      run,
      hasEffects ? options : withEffect('none', options),
    )
  } catch (error) {
    if (pipe === undefined) throw error
    if (failure !== undefined) pipe.pass.spoiled -= 1
    pipe.onFailure(error)
    // The application gets the provider's own error, as it does without Althing.
    throw failure === undefined ? thrownBy(error) : failure.error
  }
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
