// Sends the application's own UI stream to the page
// (docs/design/agents.md#the-browser-gets-the-stream-of-the-application).
// A "pass" is one call of the workflow's function. A crash or a retry starts another, which makes the stream again.
import type { UIMessage, UIMessageChunk } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { digestOf } from '../../core/block/digest.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { requiredPass, thrownBy } from '../agents/tool-step.ts'
import type { ApprovedCalls } from './approved-calls.ts'
import { checkBudget } from './durable-options.ts'
import { makeDurable } from './durable-settings.ts'
import { passOverShownSteps } from './migrations/live-turns.ts'
import { PageStream } from './page-stream.ts'
import { answeredCallIn } from './side-calls.ts'
import type { AnswerStream, DurableStreamOptions, MakeDurable } from './stream-options.ts'
import { timeIsUp } from './time-limits.ts'
import type { Pipe } from './turn.ts'
import { continuedBy, messageOf, OpenApprovals } from './ui-message.ts'

/**
 * Sends your own UI message stream to a live stream, and returns its message. After a crash or a broken reply,
 * `answer` runs again: stored calls return at once, and the page gets only what it lacks. `openChat` is built on it.
 * @throws The error of a model call that has failed for good, or the text of any other `error` chunk.
 *
 * @example
 * ```ts
 * import { type LanguageModel, streamText, type UIMessageChunk } from 'ai'
 * import { durableStream } from 'althing/ai'
 * declare const model: LanguageModel
 * const output = (id: string) => althing.bus.live<UIMessageChunk>(`answer/${id}`)
 * althing.workflows.open('turn', (workflow, prompt: string) =>
 *   durableStream(workflow, { live: output(workflow.id) }, (durable) =>
 *     streamText({ ...durable({ model }), prompt }).toUIMessageStream(),
 *   ), { output })
 * ```
 */
export async function durableStream<Message extends UIMessage = UIMessage>(
  workflow: WorkflowContext,
  options: DurableStreamOptions,
  answer: (durable: MakeDurable) => AnswerStream | PromiseLike<AnswerStream>,
): Promise<Message> {
  const chunks = await streamToPage(workflow, options, answer)
  return (await messageOf(chunks, options.messages, messageIdOf(workflow.id, options.messages))) as Message
}

export function messageIdOf(runId: string, messages: readonly UIMessage[] | undefined): string {
  return continuedBy(messages)?.id ?? digestOf(runId).slice(0, 16)
}

/** What a chat adds to the stream of its turn. */
interface ChatHooks {
  readonly approved?: ApprovedCalls | undefined
  /** Whether a message waits to steer the turn. */
  readonly isSteered?: (() => Promise<boolean>) | undefined
  /** Called once the stored stream has the results of all approved calls, also in a replay. It must not throw. */
  readonly onApprovedResults?: () => Promise<void>
}

/** Runs `answer`, writes its stream to `options.live`, and resolves with all chunks of the message. */
export async function streamToPage(
  workflow: WorkflowContext,
  options: DurableStreamOptions,
  answer: (durable: MakeDurable) => AnswerStream | PromiseLike<AnswerStream>,
  { approved, isSteered, onApprovedResults }: ChatHooks = {},
): Promise<UIMessageChunk[]> {
  const pass = checkedPass(workflow, options, answer)
  const page = new PageStream(pass, options.live, options.onError)
  // The engine then tells the page of retries and failures, and waits for its writes.
  pass.outputStreams.set(options.live.name, page)
  // The error of a model step that has failed for good. The SDK turns it into a chunk or an error of its own.
  let modelFailure: unknown
  // After `interrupted`, `useChat` does not send the finished tool calls back for an answer.
  let ending: { readonly finishReason: 'interrupted' } | undefined
  const pipe: Pipe = {
    onSteered: () => void (ending = { finishReason: 'interrupted' }),
    onAttempt: () => page.onAttempt(),
    onReply: () => page.onReply(),
    onFailure: (error) => void (modelFailure = error),
    isAwaiting: (request) => page.isAwaiting(answeredCallIn(request)),
    // Only a request that continues the page's own tool loop gives way.
    isSteered:
      isSteered && (async (request) => page.hasToolCall(answeredCallIn(request)) && (await isSteered())),
  }
  passOverShownSteps(pass)
  try {
    await page.load()
    const stream = await answer(makeDurable({ workflow, pass, pipe, approved, budget: options.budget }))
    const expected = 'a function that returns a UI message stream, such as result.toUIMessageStream()'
    if (!(Symbol.asyncIterator in Object(stream))) throw invalidArgument('answer', typeof stream, expected)
    const messageId = messageIdOf(workflow.id, options.messages)
    const approvals = new OpenApprovals(options.messages ?? [])
    for await (const chunk of stream) {
      page.take(
        chunk.type === 'finish' ? { ...chunk, ...ending } : abortIfTimedOut(chunk, modelFailure),
        messageId,
      )
      const wasRunning = approvals.isRunning
      approvals.see(chunk)
      if (wasRunning && !approvals.isRunning && onApprovedResults) await page.flush().then(onApprovedResults)
    }
    page.end()
  } catch (error) {
    pass.noteFailure(error)
    // The function has thrown. By default that parks the run for an operator, but a page is waiting, so it fails.
    pass.failRunOn((thrown) => thrown === error)
    throw modelFailure ?? error
  }
  const { chunks } = page
  if (!page.hasError) return chunks
  // `reject` makes an error that fails the run without a retry.
  throw modelFailure ?? reject(chunks.find((chunk) => chunk.type === 'error')?.errorText ?? '')
}

/** The SDK aborts its stream at its `timeout`. In a replay, it sees only that a model's step has failed. */
function abortIfTimedOut(chunk: UIMessageChunk, modelFailure: unknown): UIMessageChunk {
  const hasTimedOut = chunk.type === 'error' && Object(thrownBy(modelFailure)).message === timeIsUp
  return hasTimedOut ? { type: 'abort', reason: timeIsUp } : chunk
}

/** Checks the arguments, and returns the workflow's current pass. */
function checkedPass(
  workflow: WorkflowContext,
  options: DurableStreamOptions,
  answer: unknown,
): FunctionPass {
  const pass = requiredPass(workflow)
  assertKnownOptions(options, ['live', 'messages', 'budget', 'onError'])
  checkBudget(options?.budget)
  if (typeof options?.live?.produce !== 'function')
    throw invalidArgument('live', typeof options?.live, 'a stream from althing.bus.live')
  if (typeof answer !== 'function') throw invalidArgument('answer', typeof answer, 'a function')
  if (typeof (options.onError ?? answer) !== 'function')
    throw invalidArgument('onError', typeof options.onError, 'a function')
  if (pass.outputStreams.has(options.live.name))
    throw refusal(
      'invalid-argument',
      'a live stream takes one durableStream; merge the answers with createUIMessageStream',
    )
  return pass
}
