import type { UIMessageChunk } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { RunningStep, WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { leafStep, withEffect } from '../../core/block/step-origin.ts'
import { ifError, isAlthingError } from '../../core/contracts/errors.ts'
import { finalIfRefused } from '../../core/retries/retry-errors.ts'
import type { DurableOptions } from './durable-options.ts'
import type { OnceCallbacks } from './once-callbacks.ts'
import type { RealTelemetry } from './real-telemetry.ts'

/** What the model, tools and approvals of one AI SDK call share. `pass` is this call of the workflow's function. */
export interface Turn extends DurableOptions {
  readonly workflow: WorkflowContext
  readonly pass: FunctionPass | undefined
  readonly telemetry: RealTelemetry | undefined
  /** Set only by `durable`. */
  readonly callbacks?: OnceCallbacks | undefined
  readonly lateTools?: { assertNone(): void } | undefined
  /** Set only by `durableStream`. */
  readonly pipe?: Pipe
}

/** Connects model calls to the application's own stream, which `durableStream` sends to the page. */
export interface Pipe {
  readonly pass: FunctionPass
  /** Begins each step's name, to keep the steps of parallel SDK calls apart. */
  readonly prefix: string
  /** Called before each real call of a streaming model. `onReply` follows once a reply is stored. */
  onAttempt(): void
  onReply(): void
  /** Gets the error of a model's step that has failed for good. */
  onFailure(error: unknown): void
}

/** Writes chunks to `live` in a step of its own, so the stream's trouble never repeats a tool or hides its result. */
export async function show(
  { workflow, live, pass }: Turn,
  name: string,
  chunks: UIMessageChunk[],
): Promise<void> {
  if (live === undefined) return
  const run = (step: RunningStep) =>
    live
      .produce(step, ({ write }) => chunks.forEach((chunk) => writeFitting(write, chunk)), { append: true })
      .catch((error: unknown) => Promise.reject(finalIfRefused(error)))
  const options = withEffect('none', { attempts: pass?.attempts, [leafStep]: true })
  await workflow.step(`show ${name}`, run, options).catch(ifError('failed'))
}

/** Writes a chunk. One that is too large is shortened, or else left out. */
export function writeFitting(write: (chunk: UIMessageChunk) => void, chunk: UIMessageChunk): void {
  const problem = tryWrite(write, chunk)
  const short = problem && shortened(chunk, problem)
  if (short) tryWrite(write, short)
}

/** Returns the error's message if the chunk is too large. */
function tryWrite(write: (chunk: UIMessageChunk) => void, chunk: UIMessageChunk): string | undefined {
  try {
    write(chunk)
    return undefined
  } catch (error) {
    if (!isAlthingError(error, 'too-large')) throw error
    return error.message
  }
}

/** Leaves out a tool chunk's data. The chunk must stay: the page needs a tool's first chunk, and awaits its last. */
export function shortened(chunk: UIMessageChunk, omitted: string): UIMessageChunk | undefined {
  if ('output' in chunk) return { ...chunk, output: { omitted } }
  if ('input' in chunk) return { ...chunk, input: { omitted } }
  return 'errorText' in chunk ? { ...chunk, errorText: chunk.errorText.slice(0, 1_000) } : undefined
}
