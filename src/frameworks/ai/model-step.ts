// Runs one call of a model as a workflow step, with its budget, retries and telemetry. A `Turn` has these parts:
// `pass`: the current call of the workflow's function. It is absent with a test double.
// `live`: set by `durable`, if a page reads the answer from a live stream.
// `pipe`: set by `durableStream`, which passes text on to the application while the step is still running.
import { Budget, type ModelRequest } from '../../blocks/resilience/budgets/budget.ts'
import type { RunningStep, WorkflowStepOptions } from '../../blocks/workflows/engine/workflow-context.ts'
import { isError } from '../../core/base/any-realm.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { leafStep, withEffect } from '../../core/block/step-origin.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import { thrownBy } from '../agents/tool-step.ts'
import type { Request, StoredReply } from './model-reply.ts'
import type { Report } from './real-telemetry.ts'
import type { Turn } from './turn.ts'

/** One real call. `request` has the step's idempotency key, and a signal that ends with the attempt. */
export type ModelAttempt = (
  step: RunningStep,
  request: Request & { readonly abortSignal: AbortSignal },
) => Promise<StoredReply>

/** One call of the model, across the attempts that this pass makes. */
interface ModelCall {
  readonly turn: Turn
  readonly request: Request
  readonly callProvider: ModelAttempt
  /** Wraps an attempt in the application's telemetry spans. */
  readonly report: Report | undefined
  lastFailure?: { readonly error: unknown }
}

/** Returns the stored reply, or calls the provider. The step's name is `model`, so a deploy may change the model. */
export async function modelStep(
  turn: Turn,
  request: Request,
  isStreaming: boolean,
  callProvider: ModelAttempt,
): Promise<StoredReply> {
  const { workflow, pipe } = turn
  // A tool that has bypassed `durable` would run again in every replay, so refuse it before the model can call it.
  turn.lateTools?.assertNone()
  const call: ModelCall = { turn, request, callProvider, report: turn.telemetry?.nextModelCall() }
  try {
    const options = stepOptions(turn, request, isStreaming)
    return await workflow.step(`${pipe?.prefix ?? ''}model`, (step) => runAttempt(call, step), options)
  } catch (error) {
    if (pipe === undefined) throw error
    // The step has failed for good, so the replay that its attempts have asked for is not needed.
    pipe.pass.withdrawReplay(call)
    pipe.onFailure(error)
    // The application gets the provider's own error, as it does without Althing.
    throw call.lastFailure === undefined ? thrownBy(error) : call.lastFailure.error
  }
}

/** The step's code. It waits for the budget, if there is one, and then sends the request. */
async function runAttempt(call: ModelCall, step: RunningStep): Promise<StoredReply> {
  const { turn, request, callProvider, report = (work) => work() } = call
  const { pass, pipe, budget } = turn
  // A replay mutes callbacks such as `onChunk`. This call is real, so its chunks must reach them.
  turn.callbacks?.endReplay()
  const linked = new LinkedSignal([step.signal, request.abortSignal])
  const headers = { 'idempotency-key': step.key, ...request.headers }
  const attemptRequest = { ...request, headers, abortSignal: linked.signal }
  const send = () => report(() => callProvider(step, attemptRequest))
  try {
    const reply = await (budget ? Budget.callModel(budget, costOf(step, request), send) : send())
    return (pass?.storable(reply) ?? reply) as StoredReply
  } catch (error) {
    // The application's stream may have received this attempt's text. So the retry needs a new stream, from a replay.
    pipe?.pass.requestReplay(call)
    call.lastFailure = { error }
    // `reject` marks the error as final. With a pipe, a reason that is no `Error` must reach the application unchanged.
    const mustNotRetry = request.abortSignal?.aborted === true && (pipe === undefined || isError(error))
    throw mustNotRetry ? reject(error as Error) : finalIfRefused(error)
  } finally {
    linked.abort()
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

function costOf(during: RunningStep, request: Request): ModelRequest<StoredReply> {
  const { prompt, tools, maxOutputTokens, abortSignal: signal } = request
  return { during, signal, input: [prompt, tools], maxOutputTokens, tokensOf: ({ tokens }) => tokens }
}
