import type { UIMessageChunk } from 'ai'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { RunningStep, WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { leafStep, withEffect } from '../../core/block/step-origin.ts'
import { ifError, isAlthingError } from '../../core/contracts/errors.ts'
import { finalIfRefused } from '../../core/retries/retry-errors.ts'
import type { DurableOptions } from './durable-options.ts'
import type { OnceCallbacks } from './once-callbacks.ts'
import type { RealTelemetry } from './real-telemetry.ts'

/** What the model, the tools and the approvals of one call of `durable` share. */
export interface Turn extends DurableOptions {
  readonly workflow: WorkflowContext
  readonly pass: FunctionPass | undefined
  readonly telemetry: RealTelemetry | undefined
  /** Set within `durable`. */
  readonly callbacks?: OnceCallbacks | undefined
  readonly lateTools?: { refuse(): void } | undefined
  /** Set within `durableStream`, where the application's own stream goes to the page. */
  readonly pipe?: Pipe
}

export interface Pipe {
  readonly pass: FunctionPass
  /** Keeps the steps of parallel calls of the SDK apart. */
  readonly prefix: string
  /** A streaming model is really called. */
  onAttempt(): void
  onReply(): void
  /** Gets the error of a model's step that has failed for good. */
  onFailure(error: unknown): void
}

/** A step of its own, so that trouble with the stream never repeats a tool, nor hides its result from the model. */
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

/** What does not fit is left out. */
export function writeFitting(write: (chunk: UIMessageChunk) => void, chunk: UIMessageChunk): void {
  for (let next: UIMessageChunk | undefined = chunk; next !== undefined; )
    try {
      return write(next)
    } catch (error) {
      if (!isAlthingError(error, 'too-large')) throw error
      next = next === chunk ? shortened(chunk, error.message) : undefined
    }
}

/** Without a tool's first chunk, the page would refuse the others. Without its last, it would run for ever. */
export function shortened(chunk: UIMessageChunk, omitted: string): UIMessageChunk | undefined {
  if ('output' in chunk) return { ...chunk, output: { omitted } }
  if ('input' in chunk) return { ...chunk, input: { omitted } }
  return 'errorText' in chunk ? { ...chunk, errorText: chunk.errorText.slice(0, 1_000) } : undefined
}
