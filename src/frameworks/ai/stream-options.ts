import type { Output, PrepareStepFunction, streamText, ToolApprovalConfiguration, ToolChoice } from 'ai'
import type { ToolSet, UIMessage, UIMessageChunk } from 'ai'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { Budget } from '../../blocks/resilience/budgets/budget.ts'
import type { WorkflowStepOptions } from '../../blocks/workflows/engine/workflow-context.ts'
import type { FailureKind } from '../../core/retries/failure-kind.ts'
import type { ModelStepOptions } from './durable-options.ts'

/** Limits for the steps of one call of the AI SDK. */
export interface CallLimits {
  /** The budget of this call's model. Default: that of the chat or stream. */
  readonly budget?: Budget | undefined
  /** Options for each model call. Default: 10 attempts for the page's reply, and the SDK's retries for others. */
  readonly modelStep?: ModelStepOptions
  /** Options for the steps of each tool, by its name. Default: one attempt, as in the SDK. */
  readonly toolSteps?: Readonly<Record<string, WorkflowStepOptions>>
}

/**
 * Returns the settings for `streamText`, `generateText` or `ToolLoopAgent`. Each model call and tool call becomes a
 * step, and each callback runs once.
 */
export interface MakeDurable {
  /** With a transform, TypeScript infers the types of the tools only from this signature. */
  <
    Tools extends ToolSet,
    Context extends Record<string, unknown> = Record<string, unknown>,
    Result extends Output.Output = Output.Output<string, string, never>,
  >(
    settings: StreamSettings<Tools, Context, Result> & { readonly experimental_transform: object },
    limits?: CallLimits,
  ): StreamSettings<Tools, Context, Result>
  <
    Settings extends { readonly model: unknown },
    Tools extends ToolSet = ToolSet,
    // oxlint-disable-next-line no-explicit-any -- rules for any context must fit, if none can be inferred
    Context extends Record<string, unknown> = any,
  >(
    settings: { [Field in keyof Settings]: Settings[Field] } & ToolRules<Tools, Context>,
    limits?: CallLimits,
  ): Settings
}

/** Keeps TypeScript from widening the names of tools, and words such as `'user-approval'`, to `string`. */
interface ToolRules<Tools extends ToolSet, Context extends Record<string, unknown>>
  extends ToolChoices<NoInfer<Tools>> {
  readonly tools?: Tools | undefined
  readonly runtimeContext?: Context | undefined
  readonly toolApproval?: ToolApprovalConfiguration<NoInfer<Tools>, NoInfer<Context>> | undefined
  readonly prepareStep?: PrepareTools<NoInfer<Tools>, NoInfer<Context>> | undefined
}

interface ToolChoices<Tools extends ToolSet> {
  readonly activeTools?: readonly (keyof Tools)[] | undefined
  readonly toolChoice?: ToolChoice<Tools> | undefined
}

/** With the SDK's own result type, a returned `model` is too complex for TypeScript. */
type PrepareTools<Tools extends ToolSet, Context extends Record<string, unknown>> = (
  ...step: Parameters<PrepareStepFunction<Tools, Context>>
) => ToolChoices<Tools> | undefined | PromiseLike<ToolChoices<Tools> | undefined>

type StreamSettings<
  Tools extends ToolSet,
  Context extends Record<string, unknown>,
  Result extends Output.Output,
> = Parameters<typeof streamText<Tools, Context, Result>>[0]

/** The stream for the page, as `toUIMessageStream` and `createUIMessageStream` return it. */
export type AnswerStream = ReadableStream<UIMessageChunk> | AsyncIterable<UIMessageChunk>

/** What has become of a turn after an error. */
export interface TurnTrouble {
  /** `retrying`: it goes on by itself. `parked`: it waits for a fix, such as a new API key, or for its user's quota. */
  readonly state: 'retrying' | 'parked' | 'failed'
  /** Why the call failed, in terms that are safe to show. */
  readonly kind: FailureKind
}

/** The data of the transient part `data-retry`, which `useChat` passes to `onData`. */
export interface RetryNotice {
  /** The result of `onError`. */
  readonly text: string
  /** Why the call failed. */
  readonly kind: FailureKind
  /** The time of the next attempt, in Unix milliseconds. */
  readonly retryAtMs: number
}

/** Options for {@link durableStream}. */
export interface DurableStreamOptions {
  /** Gets the stream's chunks, and no others. Pass the workflow's `output`. */
  readonly live: LiveStream<UIMessageChunk>
  /** The conversation. If it ends with the assistant's message, the stream continues that one. Default: none. */
  readonly messages?: readonly UIMessage[]
  /** Each model call waits for its turn in this budget, with the run's key and priority. Default: none. */
  readonly budget?: Budget | undefined
  /**
   * Returns the text that the page gets for a retry, a parked turn, or an error outside your stream.
   * Default: `'An error occurred.'`
   */
  readonly onError?: ((error: unknown, trouble: TurnTrouble) => string) | undefined
}
