// Wraps the AI SDK's models. `durable` gives the SDK a reply only once it is stored. `durableStream` sets `turn.pipe`,
// and lets the text through as it arrives.
import { gateway, type LanguageModel, wrapLanguageModel } from 'ai'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { assertSupported } from '../agents/supported-versions.ts'
import {
  assertComplete,
  type Generated,
  type Model,
  packedResult,
  type Part,
  partsOf,
  type Request,
  storedReply,
  type Streamed,
  unpackedResult,
} from './model-reply.ts'
import { modelStep, type Provider } from './model-step.ts'
import { ModelStream, type PartReader } from './model-stream.ts'
import type { TimeLimits } from './time-limits.ts'
import type { Pipe, Turn } from './turn.ts'

interface Caller {
  readonly turn: Turn
  readonly model: Model
  readonly silenceMs: number
}

/** After only these parts, another attempt can continue the same stream. */
const wordless: readonly Part['type'][] = ['stream-start', 'response-metadata', 'raw', 'ping']

/** Recognizes our wrappers by identity, since the application may copy one with `...` and change its methods. */
const durableModels = new WeakSet<object>()

/** Wraps a model of the AI SDK so that each call is a workflow step, and a replay gets the stored reply. */
export function durableModel(turn: Turn, given: LanguageModel, limits: TimeLimits): Model {
  if (durableModels.has(given as object)) return given as Model
  assertSupported('ai')
  const model = wrapLanguageModel({ model: resolveModel(given), middleware: {} })
  const silenceMs = durationArgument('silenceTimeout', turn.modelStep?.silenceTimeout ?? '50s', 1)
  const caller = { turn, model, silenceMs }
  const durable: Model = {
    ...model,
    doGenerate: (request) => generate(caller, limits.limited(request)),
    doStream: (request) =>
      turn.pipe
        ? streamThrough(caller, turn.pipe, limits.limited(request))
        : streamStored(caller, limits.limited(request)),
  }
  durableModels.add(durable)
  return durable
}

function resolveModel(model: LanguageModel): Exclude<LanguageModel, string> {
  if (typeof model === 'string') return (globalThis.AI_SDK_DEFAULT_PROVIDER ?? gateway).languageModel(model)
  if (typeof model?.doStream === 'function') return model
  throw invalidArgument('model', typeof model, 'a language model of the AI SDK, or its id')
}

async function generate({ turn, model }: Caller, request: Request): Promise<Generated> {
  const call: Provider['call'] = async (_, attemptRequest) => {
    const generating = Promise.resolve(model.doGenerate(attemptRequest))
    const result = await untilAborted(generating, attemptRequest.abortSignal, ({ reason }) => reason)
    assertComplete(result)
    return storedReply(model, result.usage, packedResult(result))
  }
  return unpackedResult((await modelStep(turn, request, { isStreaming: false, call })).reply as Generated)
}

/** Streams for `durable`: the SDK gets the reply only once it is stored. */
async function streamStored({ turn, model, silenceMs }: Caller, request: Request): Promise<Streamed> {
  const call: Provider['call'] = (step, attemptRequest) =>
    new ModelStream(step, attemptRequest, silenceMs).read(model, { onPart() {} })
  // The step runs inside the stream, so that its failure breaks the stream. The SDK would only report and ignore it.
  const stream = new ReadableStream<Part>({
    async start(controller) {
      const stored = await modelStep(turn, request, { isStreaming: true, call })
      turn.ending?.beginReading()
      for (const part of partsOf(stored)) controller.enqueue(part)
      controller.close()
    },
  })
  return { stream }
}

/** Streams for `durableStream`. Text passes at once, but parts that can start a tool or end the call are held. */
function streamThrough({ turn, model, silenceMs }: Caller, pipe: Pipe, request: Request): Promise<Streamed> {
  const started = Promise.withResolvers<Streamed>()
  let output: ReadableStreamDefaultController<Part> | undefined
  // The parts that wait until the reply is stored. Absent until an attempt has succeeded, and so in a replay.
  let heldParts: Part[] | undefined
  const stream = new ReadableStream<Part>({
    start: (controller) => void (output = controller),
    cancel: () => (output = undefined),
  })
  const call: Provider['call'] = async (step, attemptRequest) => {
    const waiting: Part[] = []
    const hasStarted = provider.answer !== undefined
    const onStart: PartReader['onStart'] = (streamed) => {
      provider.answer ??= { wasAwaited: pipe.isAwaiting(request) }
      started.resolve({ ...streamed, stream })
    }
    const onPart = (part: Part): void => {
      if (waiting.length > 0 || mustWait(part)) return void waiting.push(part)
      provider.hasSpoken ||= !wordless.includes(part.type)
      if (!hasStarted || part.type !== 'stream-start') output?.enqueue(part)
    }
    pipe.onAttempt()
    const reply = await new ModelStream(step, attemptRequest, silenceMs).read(model, {
      onStart,
      onPart,
      isExact: true,
    })
    heldParts = waiting
    return reply
  }
  const provider: Provider = { isStreaming: true, call }
  const end = (parts: readonly Part[]): void => {
    for (const part of parts) output?.enqueue(part)
    output?.close()
    started.resolve({ stream })
  }
  modelStep(turn, request, provider).then(
    (stored) => {
      pipe.onReply()
      end(heldParts ?? partsOf(stored))
    },
    (error: unknown) => (provider.answer ? end([{ type: 'error', error }]) : started.reject(error)),
  )
  return started.promise
}

function mustWait(part: Part): boolean {
  if (part.type === 'tool-call') return part.providerExecuted !== true
  return part.type === 'finish' || part.type === 'tool-approval-request'
}
