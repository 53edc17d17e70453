// Runs one call of a model as a workflow step, with its budget, retries and telemetry. A `Turn` has these parts:
// `pass`: the current call of the workflow's function. It is absent with a test double.
// `pipe`: set within `durableStream`, which passes text on to the application while the step is still running.
import { Budget, type ModelRequest } from '../../blocks/resilience/budgets/budget.ts'
import type { RunningStep, WorkflowStepOptions } from '../../blocks/workflows/engine/workflow-context.ts'
import { isError } from '../../core/base/any-realm.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { leafStep, stepLife, withEffect, type WithStepLife } from '../../core/block/step-origin.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import { thrownBy } from '../agents/tool-step.ts'
import type { Request, StoredReply } from './model-reply.ts'
import type { Report } from './real-telemetry.ts'
import { withoutStandIns } from './removed-tools.ts'
import { untilRetry } from './side-calls.ts'
import type { Turn } from './turn.ts'

type AttemptRequest = Request & { readonly abortSignal: AbortSignal }

/** How to call the provider. */
export interface Provider {
  readonly isStreaming: boolean
  /** One real call. `request` has the step's idempotency key, and a signal that ends with the attempt. */
  call(step: RunningStep, request: AttemptRequest): Promise<StoredReply>
  /** Set once the SDK has the reply's stream. `wasAwaited` was `isAwaiting` then. */
  answer?: { readonly wasAwaited: boolean | undefined }
  /** True once words have passed to the SDK, which cannot take them back. */
  hasSpoken?: boolean
}

/** One call of the model, across the attempts that this pass makes. */
interface ModelCall {
  readonly turn: Turn
  readonly request: Request
  readonly provider: Provider
  /** Wraps an attempt in the application's telemetry spans. */
  readonly report: Report | undefined
  lastFailure?: { readonly error: unknown }
}

const subAgentAdvice = '. A tool that calls a model can be a subAgent, or can use the model without durable()'
const noTokens = { inputTokens: { total: 0 }, outputTokens: { total: 0 } }
/** Ends the SDK's loop, so that the turn of a steering message can begin. */
const emptyReply: StoredReply = {
  model: 'steered',
  tokens: { input: 0, output: 0 },
  reply: [{ type: 'finish', usage: noTokens, finishReason: { unified: 'stop', raw: 'steered' } }],
}

/** Returns the stored reply, or calls the provider. The step's name is `model`, so a deploy may change the model. */
export async function modelStep(turn: Turn, given: Request, provider: Provider): Promise<StoredReply> {
  const { workflow, pass, pipe, ending } = turn
  const request = withoutStandIns(given)
  const onReply = turn.decisions?.watch(given)
  const call: ModelCall = { turn, request, provider, report: turn.telemetry?.nextModelCall() }
  try {
    // A tool that has bypassed `durable` would run again in every replay, so refuse it before the model can call it.
    turn.lateTools?.assertNone()
    const run = () =>
      workflow.step(`${turn.prefix}model`, (step) => runAttempt(call, step), stepOptions(call))
    const reply = await (ending?.waitingFor(run) ?? run())
    onReply?.(reply)
    if (reply.model === emptyReply.model) pipe?.onSteered?.()
    return reply
  } catch (error) {
    if (isAlthingError(error) && error.details?.['outerStep'] !== undefined) error.message += subAgentAdvice
    if (pipe === undefined) throw error
    // The step has failed for good, so the replay that its attempts have asked for is not needed.
    pass?.withdrawReplay(call)
    const endsStream = !isSideCall(call) || (turn.scope !== undefined && provider.isStreaming)
    if (endsStream || isAlthingError(error, 'invalid-argument')) pipe.onFailure(error)
    // The application gets the provider's own error, as it does without Althing.
    throw call.lastFailure === undefined ? thrownBy(error) : call.lastFailure.error
  }
}

/** The step's code. */
async function runAttempt(call: ModelCall, step: RunningStep & WithStepLife): Promise<StoredReply> {
  const { turn, request, provider } = call
  const { pass, pipe } = turn
  step[stepLife]?.().retryInPlace(request.abortSignal)
  // A replay mutes callbacks such as `onChunk`. This call is real, so its chunks must reach them.
  turn.callbacks?.endReplay()
  const linked = new LinkedSignal([step.signal, request.abortSignal])
  const headers = { 'idempotency-key': step.key, ...request.headers }
  try {
    request.abortSignal?.throwIfAborted()
    if (provider.isStreaming && (await pipe?.isSteered?.(request))) return (pipe?.onAttempt(), emptyReply)
    const reply = await send(call, step, { ...request, headers, abortSignal: linked.signal })
    return (pass?.storable(reply) ?? reply) as StoredReply
  } catch (error) {
    const isAborted = request.abortSignal?.aborted === true
    // A stream that has this attempt's words, or that is aborted, is of no use to a retry. A replay makes a new one.
    if (pipe !== undefined && (provider.hasSpoken === true || isAborted)) pass?.requestReplay(call)
    call.lastFailure = { error }
    // `reject` marks the error as final. With a pipe, a reason that is no `Error` must reach the application unchanged.
    const mustNotRetry = isAborted && (pipe === undefined || isError(error))
    throw mustNotRetry ? reject(error as Error) : finalIfRefused(error)
  } finally {
    linked.abort()
  }
}

/** Waits for the budget, if there is one, and sends the request. A side call is also retried here. */
async function send(call: ModelCall, step: RunningStep, request: AttemptRequest): Promise<StoredReply> {
  const { turn, provider, report = (work) => work() } = call
  const { budget, pass } = turn
  for (let failures = 1; ; failures++) {
    let hasSent = false
    const sendNow = () => ((hasSent = true), report(() => provider.call(step, request)))
    try {
      return await (budget ? Budget.callModel(budget, costOf(step, call.request), sendNow) : sendNow())
    } catch (error) {
      // The limit on silence is only our guess, so it ends no call. The step's next attempt doubles it.
      const isOfProvider = hasSent && !isAlthingError(error, 'timeout')
      if (!isOfProvider || request.abortSignal.aborted || pass === undefined || !isSideCall(call)) throw error
      const retry = () =>
        untilRetry(pass.world.timers, turn.retries, { error, failures }, request.abortSignal)
      if (provider.answer !== undefined || !(await retry())) throw reject(error as Error)
      request.abortSignal.throwIfAborted()
    }
  }
}

/**
 * Whether the call fails as it does without Althing, instead of outlasting an outage. In a stream, that is one whose
 * reply the stream does not show, or a sub-agent's. Elsewhere it is one with a `timeout`, which a replay starts again.
 */
function isSideCall({ turn: { pipe, retries, modelStep }, request, provider }: ModelCall): boolean {
  if (modelStep?.attempts !== undefined) return false
  if (pipe === undefined) return retries.totalMs !== undefined
  if (!provider.isStreaming) return true
  const isAwaited = pipe.isAwaiting(request)
  return provider.answer ? !(provider.answer.wasAwaited ?? isAwaited !== undefined) : isAwaited !== true
}

function stepOptions({ turn, request, provider }: ModelCall): WorkflowStepOptions<StoredReply> {
  const { maxRetries, totalMs } = turn.retries
  // Without a waiting page, the attempts are not limited, so the step outlasts an outage.
  const usualAttempts = turn.pipe === undefined ? undefined : turn.pass?.attempts
  const defaults = { attempts: maxRetries === undefined ? usualAttempts : maxRetries + 1, retryFor: totalMs }
  // `ModelStream` enforces `silenceTimeout`. The timeout of a day only overrides the definition's `stepTimeout`.
  const defaultTimeout = provider.isStreaming ? '1d' : undefined
  const {
    attempts = defaults.attempts,
    retryFor = defaults.retryFor,
    timeout,
    backoff,
  } = turn.modelStep ?? {}
  // `leafStep` tells the engine that this code never calls the workflow, which saves it a check.
  const options = { attempts, backoff, retryFor, timeout: timeout ?? defaultTimeout, [leafStep]: true }
  // A model changes nothing that a rollback must report, unless its provider runs tools.
  const hasEffects = request.tools?.some(({ type }) => type === 'provider') === true
  return hasEffects ? options : withEffect('none', options)
}

function costOf(during: RunningStep, request: Request): ModelRequest<StoredReply> {
  const { prompt, tools, maxOutputTokens, abortSignal: signal } = request
  return { during, signal, input: [prompt, tools], maxOutputTokens, tokensOf: ({ tokens }) => tokens }
}
