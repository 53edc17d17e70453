import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import type { ApprovedCalls } from './approved-calls.ts'
import type { CallEnding } from './call-ending.ts'
import type { DurableOptions } from './durable-options.ts'
import type { LoopDecisions } from './loop-decisions.ts'
import type { Request } from './model-reply.ts'
import type { OnceCallbacks } from './once-callbacks.ts'
import type { RealTelemetry } from './real-telemetry.ts'
import type { SdkRetries } from './side-calls.ts'

/** Where calls of the AI SDK run. `pass` is this call of the workflow's function, and a test double has none. */
export interface Agent extends DurableOptions {
  readonly workflow: WorkflowContext
  readonly pass: FunctionPass | undefined
  /** For a sub-agent: the name of the tool call that runs it. It begins the names of its steps. */
  readonly scope?: string | undefined
  /** Set if the replies pass through the application's own stream while they arrive. */
  readonly pipe?: Pipe | undefined
  /** In a chat: the calls that the turn's request approves. */
  readonly approved?: ApprovedCalls | undefined
}

/** What the model, tools and approvals of one AI SDK call share. */
export interface Turn extends Agent {
  /** Begins the name of each model step, to keep those of parallel calls apart. */
  readonly prefix: string
  readonly retries: SdkRetries
  readonly telemetry: RealTelemetry | undefined
  readonly callbacks: OnceCallbacks | undefined
  readonly ending: CallEnding | undefined
  readonly decisions: LoopDecisions | undefined
  readonly lateTools: { assertNone(): void } | undefined
}

/** Connects model calls to the stream that their words pass through. */
export interface Pipe {
  /** Called before each real call of a streaming model. `onReply` follows once a reply is stored. */
  onAttempt(): void
  onReply(): void
  /** Gets the error of a model's step that has failed for good. */
  onFailure(error: unknown): void
  /**
   * Whether the reply to this request will be the stream's own next step, unlike a title, for example. The result is
   * `undefined` before the stream has started.
   */
  isAwaiting(request: Request): boolean | undefined
  /** Whether the turn should end instead of sending this request, because a message waits to steer it. */
  readonly isSteered?: ((request: Request) => Promise<boolean>) | undefined
  /** Called when the turn has given way, also in a replay. */
  onSteered?(): void
}
