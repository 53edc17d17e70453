import { type Model, ModelBehaviorError, type ModelRequest, type StreamEvent, Usage } from '@openai/agents'
import { Budget } from '../../blocks/resilience/budgets/budget.ts'
import { openAiAgentsTokens as tokensOf } from '../../blocks/resilience/budgets/model-tokens.ts'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { leafStep, stepLife, withEffect, type WithStepLife } from '../../core/block/step-origin.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import { thrownBy } from '../agents/tool-step.ts'
import { digestOfInput } from './changed-agents.ts'
import { current, type Turn } from './turn.ts'

type Attempt<Reply> = (
  request: ModelRequest,
  step: RunningStep,
) => Promise<{ usage: Partial<Usage>; reply: Reply }>

/** The description of a tool that only a replay needs. No model sees it. */
export const removedTool = 'This tool no longer exists.'

/** Wraps a model of the OpenAI Agents SDK. Inside a durable run, each call is a workflow step. */
export function durableModel(model: Model): Model {
  return {
    supportsPromptModelSelection: model.supportsPromptModelSelection,
    getRetryAdvice: model.getRetryAdvice?.bind(model),
    async getResponse(request) {
      const turn = current.getStore()?.turn
      if (turn === undefined) return await model.getResponse(request)
      const reply = await modelStep(turn, request, {}, async (attemptRequest) => {
        const response = await model.getResponse(attemptRequest)
        return { usage: response.usage, reply: response }
      })
      return { ...reply, usage: new Usage(reply.usage) }
    },
    getStreamedResponse(request) {
      const turn = current.getStore()?.turn
      return turn === undefined ? model.getStreamedResponse(request) : streamOf(turn, model, request)
    },
  }
}

/**
 * Streams a call. Events pass at once, except that `response_done` starts the tools, so it waits until the reply is
 * stored. Events cannot be taken back: if an attempt fails after its first one, the retry happens in a replay of the
 * workflow's function (a new `pass`), with a new stream.
 */
async function* streamOf(turn: Turn, model: Model, request: ModelRequest): AsyncGenerator<StreamEvent> {
  let out!: ReadableStreamDefaultController<StreamEvent>
  const stream = new ReadableStream<StreamEvent>({ start: (controller) => void (out = controller) })
  let sentCount = 0
  const attempt: Attempt<StreamEvent[]> = async (attemptRequest, step) => {
    const reply = [] as StreamEvent[]
    // Each event counts as a heartbeat of the step.
    const life = (step as WithStepLife)[stepLife]?.()
    let finalUsage: Partial<Usage> | undefined
    turn.onAttempt()
    life?.awaitReply()
    try {
      for await (const event of model.getStreamedResponse(attemptRequest)) {
        attemptRequest.signal?.throwIfAborted()
        life?.touch()
        life?.generated()
        reply.push(event)
        if (event.type === 'response_done') finalUsage = event.response.usage as Partial<Usage>
        if (finalUsage !== undefined) continue
        out.enqueue(event)
        sentCount += 1
      }
      if (finalUsage === undefined) throw new Error("the model's stream ended before its reply was complete")
      return { usage: finalUsage, reply }
    } catch (error) {
      if (sentCount > 0) turn.pass.requestReplay(attempt)
      throw withReason(error, reply.at(-1))
    }
  }
  const stored = modelStep(turn, request, { heartbeatTimeout: '5m' }, attempt).finally(() => out.close())
  // A step that has failed for good has no retry to replay for.
  stored.catch(() => turn.pass.withdrawReplay(attempt))
  yield* stream.values({ preventCancel: true })
  yield* (await stored).slice(sentCount)
}

/** The SDK's error for a failed response omits the reason, which decides on a retry. The last raw event has it. */
function withReason(error: unknown, last: StreamEvent | undefined): unknown {
  const event = last?.type === 'model' ? last.event : undefined
  const reason: unknown = event?.type === 'error' ? event : event?.response?.error
  return reason && error instanceof ModelBehaviorError ? Object.assign(error, { error: reason }) : error
}

/** Runs the attempts as one step. Inside it, `current` has no turn, so nested calls are not steps of their own. */
async function modelStep<Reply>(
  turn: Turn,
  request: ModelRequest,
  limits: object,
  attempt: Attempt<Reply>,
): Promise<Reply> {
  const { workflow, pass, budget, changed } = turn
  const tools = request.tools.filter((tool) => Reflect.get(tool, 'description') !== removedTool)
  const run = (step: RunningStep & WithStepLife) =>
    withAnySignal([step.signal, request.signal], async (signal) => {
      step[stepLife]?.().retryInPlace(request.signal)
      const call = async () => {
        request.signal?.throwIfAborted()
        return await current.run({ step }, attempt, { ...request, tools, signal }, step)
      }
      const input = [request.systemInstructions, request.input, tools]
      const maxOutputTokens = request.modelSettings.maxTokens
      const estimate = { input, maxOutputTokens, during: step, signal, tokensOf }
      const calling = budget
        ? Budget.callModel<Awaited<ReturnType<typeof attempt>>>(budget, estimate, call)
        : call()
      const answer = await calling.catch((error: unknown) => {
        // `reject` makes the error final: a call that the application has aborted is not retried.
        throw request.signal?.aborted === true ? reject(error as Error) : finalIfRefused(error)
      })
      const reply = pass.storable(answer.reply) as Reply
      return { tokens: tokensOf(answer), reply, asked: digestOfInput(request.input) }
    })
  // A model changes nothing, unless its provider runs tools.
  const effect = request.tools.some(({ type }) => type === 'hosted_tool') ? 'external' : 'none'
  const settings = { attempts: turn.attempts, ...limits, ...turn.modelStep, [leafStep]: true }
  const options = withEffect(effect, settings)
  const stored = await workflow
    .step(changed.modelStepName(request.input), run, options)
    .catch((error: unknown) => Promise.reject(thrownBy(error)))
  return (stored as { readonly reply: Reply }).reply
}
