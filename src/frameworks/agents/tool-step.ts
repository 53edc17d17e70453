// Runs an agent's tool call as a workflow step. It depends on no agent framework, and each binding builds on it.
import { FunctionPass, passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type {
  RunningStep,
  WorkflowContext,
  WorkflowStepOptions,
} from '../../blocks/workflows/engine/workflow-context.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { digestOf } from '../../core/block/digest.ts'
import { givenNonce, withEffect } from '../../core/block/step-origin.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { responseError, retryHintFor } from '../../core/retries/judge-failure.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { interruptedText } from './interrupted-calls.ts'

export interface ToolCall {
  readonly toolName: string
  readonly toolCallId: string
  readonly input: unknown
}

export interface ToolStep extends Omit<ToolCall, 'input'> {
  /** The framework's own signal. Once it has fired, the tool gets no further attempt. */
  readonly signal?: AbortSignal | undefined
  readonly options?: WorkflowStepOptions | undefined
  /** Gives the call the same idempotency key in any run. */
  readonly nonce?: string | undefined
  /** If false, an interrupted call fails instead of running again. Default true. */
  readonly isRepeatable?: boolean
}

/** Applies if a tool sets `backoff` or `retryFor` without `attempts`. The model learns of a failure within 30 s. */
const toolRetries = { attempts: 3, retryFor: '15s', backoff: { first: '1s', max: '4s' } }

/** Names a call's steps by its id, so parallel calls replay in any order. Long or odd ids are hashed. */
export function nameOf({ toolName, toolCallId }: Omit<ToolCall, 'input'>): string {
  const short = (text: string): string => (/^[ -~]{1,100}$/.test(text) ? text : digestOf(text).slice(0, 16))
  return `${short(toolName)} ${short(toolCallId)}`
}

/** Runs a tool as a step, whose `key` is the same in every attempt. An unstorable result is converted to JSON. */
export function toolStep(
  workflow: WorkflowContext,
  call: ToolStep,
  execute: (step: RunningStep, signal: AbortSignal) => Promise<unknown>,
): Promise<unknown> {
  const pass = passOf(workflow)
  const run = (step: RunningStep) =>
    withAnySignal([step.signal, call.signal], async (signal) => {
      if (call.isRepeatable === false && pass && wasInterrupted(pass, nameOf(call), step))
        throw reject(Object.assign(new Error(interruptedText), { name: 'ToolCallInterrupted' }))
      let output: unknown
      try {
        output = await execute(step, signal)
        const refused = responseError(output)
        if (refused !== undefined) throw refused
      } catch (error) {
        // A 401 or 403 would park the turn, although the model may only have asked for a forbidden page.
        const isFinal = call.signal?.aborted === true || retryHintFor(error).needsRepair === true
        throw isFinal ? reject(error as Error) : error
      }
      return pass === undefined ? output : pass.storable(output)
    })
  // The frameworks do not retry a tool, which may have had its effect before it threw.
  const { attempts, backoff, retryFor } = call.options ?? {}
  const asksForRetries = attempts === undefined && (backoff ?? retryFor) !== undefined
  const limits = asksForRetries
    ? { ...toolRetries, ...call.options }
    : { ...call.options, attempts: attempts ?? 1 }
  return workflow.step(nameOf(call), run, withEffect('external', { ...limits, [givenNonce]: call.nonce }))
}

/** Whether the attempt before this one ended without an outcome. Some providers give several calls the same name. */
export function wasInterrupted(pass: FunctionPass, name: string, { attempt }: RunningStep): boolean {
  for (let count = 1; attempt > 1; count++) {
    const step = pass.recorded(count === 1 ? name : `${name}#${count}`)
    if (step === undefined) break
    // `unended` includes this attempt.
    if (step.state === 'open' && (step.unended ?? 0) > 1) return true
  }
  return false
}

/** The current call of the workflow's function. Throws `invalid-argument` for anything but a real context. */
export function requiredPass(workflow: WorkflowContext): FunctionPass {
  const pass = passOf(Object(workflow))
  if (pass !== undefined) return pass
  throw invalidArgument('workflow', typeof workflow, "the first argument of a workflow's function")
}

/** Unwraps a step's `failed` error, and returns the stored copy of the error that the step threw. */
export function thrownBy(failure: unknown): unknown {
  let error = failure
  while (isAlthingError(error, 'failed') && error.cause) error = error.cause
  return error
}
