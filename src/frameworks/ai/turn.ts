import type { UIMessageChunk } from 'ai'
import type { RunningStep, WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { digestOf } from '../../core/block/digest.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { ifError, isAlthingError } from '../../core/contracts/errors.ts'
import { finalIfRefused } from '../../core/retries/retry-errors.ts'
import type { DurableOptions } from './durable-options.ts'

/** What the model, the tools and the approvals of one call of `durable` share. */
export interface Turn extends DurableOptions {
  readonly workflow: WorkflowContext
}

export interface ToolCall {
  readonly toolName: string
  readonly toolCallId: string
  readonly input: unknown
}

/** Names the steps of a call by its id, so parallel calls replay in any order. Some providers' ids are very long. */
export function nameOf({ toolName, toolCallId }: Omit<ToolCall, 'input'>): string {
  const short = (text: string): string => (/^[ -~]{1,100}$/.test(text) ? text : digestOf(text).slice(0, 16))
  return `${short(toolName)} ${short(toolCallId)}`
}

/** A step of its own, so that trouble with the stream never repeats a tool, nor hides its result from the model. */
export async function show({ workflow, live }: Turn, name: string, chunks: UIMessageChunk[]): Promise<void> {
  if (live === undefined) return
  const run = (step: RunningStep) =>
    live
      .produce(step, ({ write }) => chunks.forEach((chunk) => writeFitting(write, chunk)), { append: true })
      .catch((error: unknown) => Promise.reject(finalIfRefused(error)))
  await workflow.step(`show ${name}`, run, withEffect('none', {})).catch(ifError('failed'))
}

/** Without a tool's last chunk, the page would show it as running for ever. */
function writeFitting(write: (chunk: UIMessageChunk) => void, chunk: UIMessageChunk): void {
  try {
    write(chunk)
  } catch (error) {
    if (!isAlthingError(error, 'too-large')) throw error
    if (chunk.type === 'tool-output-available') write({ ...chunk, output: { omitted: error.message } })
    else if (chunk.type === 'tool-output-error')
      write({ ...chunk, errorText: chunk.errorText.slice(0, 1_000) })
    else throw error
  }
}
