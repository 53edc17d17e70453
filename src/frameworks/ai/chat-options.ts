import type { UIMessage } from 'ai'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import type { WorkflowOptions } from '../../blocks/workflows/engine/workflow-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import type { AnswerStream, DurableStreamOptions, MakeDurable } from './stream-options.ts'

/** One request of a page, as its turn has stored it. */
export interface ChatRequest<Message extends UIMessage = UIMessage, Context = undefined> {
  /** The `user` that you passed to `handle`. */
  readonly user: string
  /** The chat's id, which the page has chosen. Two users may choose the same one. */
  readonly chatId: string
  /** The result of `handle`'s `messages`. Without that, the page's `messages`, or else its one `message`. */
  readonly messages: Message[]
  /** The other fields of the request's body, such as `trigger` and your own. They come from the page. */
  readonly body: Readonly<Record<string, unknown>>
  /** The `context` that you passed to `handle`. */
  readonly context: Context
}

/** What a chat's `answer` gets. */
export interface ChatTurn<Message extends UIMessage = UIMessage, Context = undefined>
  extends ChatRequest<Message, Context> {
  /** Pass the settings of each call of the AI SDK through this. */
  readonly durable: MakeDurable
  /** The turn's workflow, for steps of your own. */
  readonly workflow: WorkflowContext
}

/** What a chat's `onEnd` gets. */
export interface ChatEnding<Message extends UIMessage = UIMessage, Context = undefined>
  extends ChatRequest<Message, Context> {
  /** The request's messages with the answer, which replaces the last one if it continues that. */
  readonly messages: Message[]
  /** The answer, as the page has it. It has no parts if the turn ended before its first word. */
  readonly message: Message
  /** How the turn has ended. */
  readonly state: 'completed' | 'stopped' | 'failed'
  /** An idempotency key for this ending. */
  readonly key: string
}

/** Options for {@link openChat}. */
export interface ChatOptions<Message extends UIMessage = UIMessage, Context = undefined>
  extends Pick<DurableStreamOptions, 'budget' | 'onError'>,
    Pick<WorkflowOptions, 'perKey' | 'replace'> {
  /** Returns the stream for the page. It runs again after a crash or a failed model call, so put its writes in steps. */
  answer(this: void, turn: ChatTurn<Message, Context>): AnswerStream | PromiseLike<AnswerStream>
  /** Saves the answer. It runs as a step at every ending, and is repeated only if it throws or its process dies. */
  onEnd?(this: void, ending: ChatEnding<Message, Context>): unknown
  /** How long a turn, its request and its stream are kept after its end. Default `'1d'`. */
  readonly keepFor?: Duration
  /** The maximum number of turns that this process runs at once. Default 1,000. */
  readonly concurrency?: number
  /** False: this process serves requests, and leaves the turns to others. Default true. */
  readonly worker?: boolean
}

/** Options for {@link Chat.handle}. */
export interface ChatRequestOptions<Context = undefined, Message extends UIMessage = UIMessage> {
  /** The signed-in user. A request reaches only the turns of this user. */
  readonly user: string
  /** JSON that your server vouches for, such as the user's plan. Default: none. */
  readonly context?: Context
  /** The parsed body of a POST, if you have read it already. Default: the request's own. */
  readonly body?: unknown
  /**
   * Saves the page's message, and returns the conversation that ends with it. It runs before each new turn, after
   * waiting up to 10 s for the previous answer to be saved. Default: the messages that the page has sent.
   */
  readonly messages?: (
    sent: Pick<ChatRequest<Message>, 'chatId' | 'messages' | 'body'>,
  ) => Message[] | PromiseLike<Message[]>
}
