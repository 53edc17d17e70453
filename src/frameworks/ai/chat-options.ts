import type { UIMessage } from 'ai'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import type { WorkflowOptions } from '../../blocks/workflows/engine/workflow-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import type { WhenBusy } from './conversation.ts'
import type { AnswerStream, DurableStreamOptions, MakeDurable } from './stream-options.ts'

/** One message of a page or of the server, as its turn has stored it. */
export interface ChatRequest<Message extends UIMessage = UIMessage, Context = undefined> {
  /** The `user` that you passed to `handle`. */
  readonly user: string
  /** The chat's id, which the page has chosen. Two users may choose the same one. */
  readonly chatId: string
  /** The conversation, from `loadMessages` or `handle`'s `messages`. Without those, what the page has sent. */
  readonly messages: Message[]
  /** The other fields of the request's body, such as `trigger` and your own. They come from the page. */
  readonly body: Readonly<Record<string, unknown>>
  /** The `context` that you passed to `handle` or `send`. */
  readonly context: Context
}

/** What a chat's `answer` gets. */
export interface ChatTurn<Message extends UIMessage = UIMessage, Context = undefined>
  extends ChatRequest<Message, Context> {
  /** Pass the settings of each call of the AI SDK through this. */
  readonly durable: MakeDurable
  /** The turn's workflow, for steps of your own. */
  readonly workflow: WorkflowContext
  /** Pass these when you start a workflow in the background. An edit of the message then cancels it, and `erase` erases it. */
  readonly tags: readonly string[]
  /** Closes a resource, such as an MCP client, when this run of `answer` is over, however it ends. Returns it. */
  use<Given extends Resource>(this: void, resource: Given): Given
}

/** Something that a turn can hold. A function is called in place of `close`. */
export type Resource = AsyncDisposable | Disposable | { close(): unknown } | (() => unknown)

/** What a chat's `onMessage` gets. */
export interface ChatMessage<Message extends UIMessage = UIMessage, Context = undefined>
  extends ChatRequest<Message, Context> {
  /** The conversation, which ends with `message`. It lacks the messages that an edit has replaced. */
  readonly messages: Message[]
  /** The new or edited message, or an answer with the user's approvals. It replaces any message with its id. */
  readonly message: Message
  /** An idempotency key for this save. */
  readonly key: string
}

/** What a chat's `onEnd` gets. */
export interface ChatEnding<Message extends UIMessage = UIMessage, Context = undefined>
  extends ChatRequest<Message, Context> {
  /** The conversation with the answer. If a later request has saved its own already, it is that conversation. */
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
  /** Returns the stream for the page. It runs again after a crash or a broken reply, so put its writes in steps. */
  answer(this: void, turn: ChatTurn<Message, Context>): AnswerStream | PromiseLike<AnswerStream>
  /** Saves the answer, at every ending. A chat's saves go in order. One is repeated if it throws or its process dies. */
  onEnd?(this: void, ending: ChatEnding<Message, Context>): unknown
  /**
   * Returns the whole saved conversation, when a turn begins. Of a page's request, only the last message then counts.
   * Queueing, steering and `send` need it. It comes with `onMessage` and `onEnd`. Default: none.
   */
  loadMessages?(
    this: void,
    chat: Pick<ChatRequest<Message, Context>, 'user' | 'chatId' | 'context'>,
  ): Message[] | PromiseLike<Message[]>
  /** Saves the message that a turn answers, in order with `onEnd`. It comes with `loadMessages`. Default: none. */
  onMessage?(this: void, saving: ChatMessage<Message, Context>): unknown
  /** What a page's message does to a busy chat, unless its request has a field `whenBusy`. Default `'stop'`. */
  readonly whenBusy?: WhenBusy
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
   * waiting up to 5 s for the previous answer to be saved. Not with `loadMessages`. Default: the messages that the page has sent.
   */
  readonly messages?: (
    sent: Pick<ChatRequest<Message>, 'chatId' | 'messages' | 'body'>,
  ) => Message[] | PromiseLike<Message[]>
}

/** A message for {@link Chat.send}, which gives it an id and the role `'user'`. */
export type NewMessage<Message extends UIMessage = UIMessage> = Pick<Message, 'parts' | 'metadata'>

/** Options for {@link Chat.send}. */
export interface SendOptions<Context = undefined> {
  /** An idempotency key. Further messages with it are dropped while this one's turn is kept. Default: none. */
  readonly key?: string
  /** What the message does if the chat is busy. Default `'queue'`. */
  readonly whenBusy?: WhenBusy
  /** JSON for `answer` and the saves, as in `handle`. Default: none. */
  readonly context?: Context
}
