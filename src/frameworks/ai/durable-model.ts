import { gateway, type LanguageModel, simulateStreamingMiddleware, type ToolSet, wrapLanguageModel } from 'ai'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import type { Generated, Model, Part, Request } from './model-reply.ts'
import { packedResult, storedReply, unpacked, unpackedResult } from './model-reply.ts'
import { ModelStream, type Show } from './model-stream.ts'
import type { Turn } from './turn.ts'
import { uiChunksOf } from './ui-chunks.ts'

interface Caller extends Pick<Turn, 'live'> {
  readonly model: Model
  readonly tools: ToolSet
}

/** Its steps are all named `model`, so that a deploy can change the model of turns in flight. */
export function durableModel(turn: Turn, given: LanguageModel, tools: ToolSet = {}): Model {
  const model = wrapLanguageModel({ model: resolved(given), middleware: {} })
  const version: string = model.specificationVersion
  if (version !== 'v4')
    throw refusal('invalid-argument', `althing/ai needs version 7 of ai, but its models are ${version}`)
  const { silenceTimeout = '50s', ...limits } = turn.modelStep ?? {}
  const silenceMs = durationArgument('silenceTimeout', silenceTimeout, 1)
  const { workflow, live } = turn
  const caller = { model, tools, live }

  async function doGenerate(request: Request): Promise<Generated> {
    const generate = async (sent: Request, signal: AbortSignal, show: Show) => {
      const result = await untilAborted(Promise.resolve(model.doGenerate(sent)), signal, () => signal.reason)
      if (live !== undefined) await show(await streamOf(model, result, sent))
      return storedReply(model, result.usage, packedResult(result))
    }
    const run = (step: RunningStep) => attempt(caller, step, request, generate)
    const { reply } = await workflow.step('model', run, optionsFor(request, limits))
    return unpackedResult(reply as Generated)
  }

  async function doStream(request: Request): Promise<{ stream: ReadableStream<Part> }> {
    const run = (step: RunningStep) =>
      attempt(caller, step, request, (sent, signal, show) =>
        new ModelStream(step, signal, silenceMs).read(model, sent, show),
      )
    // The SDK reports a failed call to `onError`, and goes on as if the turn had succeeded. A broken stream fails the turn.
    const stream = new ReadableStream<Part>({
      async start(controller) {
        const options = optionsFor(request, { ...limits, timeout: limits.timeout ?? '1d' })
        const { reply } = await workflow.step('model', run, options)
        for (const part of reply as Part[]) controller.enqueue(unpacked(part))
        controller.close()
      },
    })
    return { stream }
  }

  return { ...model, doGenerate, doStream }
}

/** A model changes nothing, unless its provider runs tools. */
function optionsFor<Options extends object>({ tools = [] }: Request, options: Options): Options {
  return tools.some(({ type }) => type === 'provider') ? options : withEffect('none', options)
}

function resolved(model: LanguageModel): Exclude<LanguageModel, string> {
  if (typeof model === 'string') return (globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway).languageModel(model)
  if (typeof model?.doStream === 'function') return model
  throw invalidArgument('model', typeof model, 'a language model of the AI SDK, or its id')
}

/** With a live stream, the attempt writes one part of it, which replaces the part of an earlier attempt. */
async function attempt<Result>(
  { model, tools, live }: Caller,
  step: RunningStep,
  request: Request,
  call: (request: Request, signal: AbortSignal, show: Show) => Promise<Result>,
): Promise<Result> {
  const run = async (stopped: AbortSignal, show: Show): Promise<Result> => {
    const linked = new LinkedSignal([stopped, request.abortSignal])
    const headers = { 'idempotency-key': step.key, ...request.headers }
    try {
      return await call({ ...request, headers, abortSignal: linked.signal }, linked.signal, show)
    } catch (error) {
      throw request.abortSignal?.aborted === true ? reject(error as Error) : finalIfRefused(error)
    } finally {
      linked.abort()
    }
  }
  if (live === undefined) return await run(step.signal, (parts) => parts.pipeTo(new WritableStream()))
  return await live.produce(
    step,
    ({ write, signal }) =>
      run(signal, async (parts) => {
        // An error chunk would end the client's response, which a retry has to continue.
        for await (const chunk of uiChunksOf(model, parts, request, tools))
          if (chunk.type !== 'error') write(chunk)
      }),
    { append: true },
  )
}

async function streamOf(model: Model, result: Generated, request: Request): Promise<ReadableStream<Part>> {
  const finished = { ...model, doGenerate: async () => result }
  const streaming = wrapLanguageModel({ model: finished, middleware: simulateStreamingMiddleware() })
  return (await streaming.doStream(request)).stream
}
