// Sends the application's own UI stream to the page (docs/decisions/0203-the-applications-stream-is-the-pages.md).
// A "pass" is one call of the workflow's function. A crash or a retry starts another, which makes the stream again.
import type { UIMessage, UIMessageChunk } from 'ai'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { digestOf } from '../../core/block/digest.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { requiredPass } from '../agents/tool-step.ts'
import { checkBudget, checkOptions, modelStepOf } from './durable-options.ts'
import { type SdkSettings, telemetryOf } from './durable-settings.ts'
import { PageStream } from './page-stream.ts'
import { PipedSettings } from './piped-settings.ts'
import type { AnswerStream, CallLimits, DurableStreamOptions, MakeDurable } from './stream-options.ts'
import type { Pipe } from './turn.ts'
import { continuedBy, messageOf } from './ui-message.ts'

/**
 * Sends your own UI message stream to a live stream, and returns its message. After a crash or a failed model call,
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

/** Runs `answer`, writes its stream to `options.live`, and resolves with all chunks of the message. */
export async function streamToPage(
  workflow: WorkflowContext,
  options: DurableStreamOptions,
  answer: (durable: MakeDurable) => AnswerStream | PromiseLike<AnswerStream>,
): Promise<UIMessageChunk[]> {
  const pass = checkedPass(workflow, options, answer)
  const page = new PageStream(pass, options.live, options.onError)
  // The engine then tells the page of retries and failures, and waits for its writes.
  pass.outputStreams.set(options.live.name, page)
  // The error of a model step that has failed for good. The SDK turns it into a chunk or an error of its own.
  let modelFailure: unknown
  const events = {
    onAttempt: () => page.onAttempt(),
    onReply: () => page.onReply(),
    onFailure: (error: unknown) => void (modelFailure = error),
  }
  try {
    await page.load()
    const stream = await answer(durableIn(workflow, { pass, ...events }, options.budget))
    const expected = 'a function that returns a UI message stream, such as result.toUIMessageStream()'
    if (!(Symbol.asyncIterator in Object(stream))) throw invalidArgument('answer', typeof stream, expected)
    const messageId = messageIdOf(workflow.id, options.messages)
    for await (const chunk of stream) page.take(chunk, messageId)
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

/** Makes the `durable` function that `answer` gets. `pipe` tells the page's stream of each model attempt and reply. */
function durableIn(
  workflow: WorkflowContext,
  pipe: Omit<Pipe, 'prefix'>,
  defaultBudget: DurableStreamOptions['budget'],
): MakeDurable {
  const { pass } = pipe
  return (given: object, limits: CallLimits = {}) => {
    const settings = (given ?? {}) as SdkSettings
    assertKnownOptions(limits, ['budget', 'modelStep', 'toolSteps'])
    checkOptions(limits, settings.tools)
    // From the second SDK call on, step names get a prefix, so that parallel calls cannot clash.
    const callNumber = pass.nextCount('durableStream')
    const prefix = callNumber === 1 ? '' : `call ${callNumber} `
    const modelStep = modelStepOf(limits, settings)
    const { budget = defaultBudget } = limits
    const turn = { ...limits, budget, modelStep, workflow, pass, telemetry: telemetryOf(pass, settings) }
    return new PipedSettings(turn, { ...pipe, prefix }).of(settings) as never
  }
}

/** Checks the arguments, and returns the workflow's current pass. */
function checkedPass(
  workflow: WorkflowContext,
  options: DurableStreamOptions,
  answer: unknown,
): Pipe['pass'] {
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
