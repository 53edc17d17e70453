// Keeps a page in step with its chat. `useChat` reads one answer for each request, so it misses the turns that other
// tabs or the server begin. This polls for news, and lets an idle page load the messages and resume the running turn.
import type { UIMessage } from 'ai'
import { type ChatNews, turnHeader, type WhenBusy, withMessages } from '../conversation.ts'
import type { FollowedChat } from './followed-chat.ts'
import { isCut, LoadedCalls, markBusy, ShownErrors, withUnsent } from './page-state.ts'
import { webSurroundings } from './web-surroundings.ts'

/** Options for {@link followChat}. */
export interface FollowOptions<Message extends UIMessage = UIMessage> {
  /** Fetches the saved messages from a route of your own. */
  load(this: void): PromiseLike<Message[]>
  /** Gets the messages that wait for their turn, whenever those change. Default: none. */
  onWaiting?(this: void, messages: readonly Message[]): void
  /** The address of the route that calls `chat.handle`. Default `'/api/chat'`. */
  readonly api?: string
  /** Makes each request, for example with a header of your own. Default: the global one. */
  fetch?(this: void, url: string, init: RequestInit): Promise<Response>
}

const idleCheckMs = 50
const retryMs = 1_000
const sendAttempts = 5
/** A hidden tab holds no connection, since a browser has only six for a site without HTTP/2. */
const hiddenPollMs = 3_000
/** The application deletes its own rows after an erasure. A page that still has messages loads them this often more. */
const loadsAfterErasure = 30

/**
 * Shows the turns that the server or another tab begins, and resumes an answer whose connection was cut. It runs in a
 * browser. Call `close` when the page goes.
 */
export function followChat<Message extends UIMessage>(
  chat: FollowedChat<Message>,
  options: FollowOptions<Message>,
): ChatFollower<Message> {
  if (typeof chat?.resumeStream !== 'function' || 'setMessages' in chat)
    throw new TypeError('followChat needs a Chat, as in useChat({ chat }), and not the result of useChat')
  if (typeof options?.load !== 'function')
    throw new TypeError('load must be a function that fetches the messages')
  return new ChatFollower(chat, options, webSurroundings)
}

/** The result of {@link followChat}. */
export class ChatFollower<Message extends UIMessage = UIMessage> {
  readonly #chat: FollowedChat<Message>
  readonly #options: FollowOptions<Message>
  readonly #surroundings: typeof webSurroundings
  readonly #closed = new AbortController()
  readonly #calls: LoadedCalls<Message>
  readonly #errors = new ShownErrors()
  /** The ids of the messages that the server has not confirmed yet, in order. */
  readonly #unsent: string[] = []
  /** The ids of all messages that this page has seen on the server. */
  readonly #stored = new Set<string>()
  #lastRequest: Promise<unknown> = Promise.resolve()
  #news: ChatNews<Message> | undefined
  /** The news that the page shows. */
  #shown: ChatNews<Message> | undefined
  #isShowing = false

  /** @internal */
  constructor(
    chat: FollowedChat<Message>,
    options: FollowOptions<Message>,
    surroundings: typeof webSurroundings,
  ) {
    this.#chat = chat
    this.#options = options
    this.#surroundings = surroundings
    this.#calls = new LoadedCalls(chat)
    void this.#listen()
  }

  /**
   * Sends a message, also while an answer is streaming. It resolves once the server has stored the message, which
   * joins the page when its turn begins. `whenBusy` defaults to that of `openChat`, and `body` adds fields of your own.
   * A lost connection is retried for 10 s. To send again after that without a duplicate, give the message an `id`.
   */
  async send(
    message: { readonly id?: string } & ({ readonly text: string } | Pick<Message, 'parts' | 'metadata'>),
    { whenBusy, body }: { readonly whenBusy?: WhenBusy; readonly body?: object } = {},
  ): Promise<void> {
    const { id = this.#surroundings.newId() } = message
    const fields = 'text' in message ? { parts: [{ type: 'text', text: message.text }] } : message
    const post = {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': id, prefer: 'respond-async' },
      body: JSON.stringify({
        ...body,
        id: this.#chat.id,
        message: { ...fields, id, role: 'user' },
        whenBusy,
      }),
    }
    this.#unsent.push(id)
    await this.#inOrder(() => this.#post(post).finally(() => this.#unsent.shift()))
  }

  /** Stops the running turn. The user's waiting messages are saved, but get no answer. */
  async stop(): Promise<void> {
    const stopAt = (id = '') =>
      this.#request(`${this.#streamPath}?message=${encodeURIComponent(id)}`, { method: 'DELETE' })
    const [first, last] = [this.#unsent[0], this.#unsent.at(-1)]
    // A Stop reaches the one message that it names, even if that arrives later. The others need a second one.
    await Promise.all([
      stopAt(first ?? this.#chat.messages.at(-1)?.id),
      last !== undefined && this.#inOrder(() => stopAt(last)),
    ])
  }

  /** Stops following. The turns go on. */
  readonly close = (): void => this.#closed.abort()

  get #streamPath(): string {
    return `/${encodeURIComponent(this.#chat.id)}/stream`
  }

  async #request(path: string, init: RequestInit): Promise<Response> {
    const { api = '/api/chat', fetch = this.#surroundings.fetch } = this.#options
    const response = await fetch(api + path, init)
    if (response.ok) return response
    const { status: statusCode } = response
    const text = (await response.text()) || `the chat answered with status ${statusCode}`
    throw Object.assign(new Error(text), { statusCode })
  }

  #inOrder(request: () => Promise<unknown>): Promise<unknown> {
    return (this.#lastRequest = this.#lastRequest.then(request, request))
  }

  async #post(init: RequestInit): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return void (await this.#request('', init))
      } catch (error) {
        if (attempt === sendAttempts || !isCut(error as Error)) throw error
        await this.#surroundings.pause(retryMs * attempt)
      }
    }
  }

  /** Resolves with `null` if nothing has changed in time. An empty cursor is answered at once. */
  async #newsAfter(cursor: string): Promise<ChatNews<Message> | null> {
    const { signal } = this.#closed
    const response = await this.#request(`${this.#streamPath}?after=${cursor}`, { signal })
    return (await response.json()) as ChatNews<Message> | null
  }

  async #listen(): Promise<void> {
    const { signal } = this.#closed
    for (let failures = 0, loadsLeft = 0; !signal.aborted;) {
      try {
        const last = this.#news
        const isHidden = last !== undefined && this.#surroundings.isHidden()
        if (isHidden || loadsLeft > 0) await this.#surroundings.pause(isHidden ? hiddenPollMs : retryMs)
        const after = isHidden || loadsLeft > 0 ? '' : (last?.cursor ?? '')
        const news = (await this.#newsAfter(after)) ?? (last as ChatNews<Message>)
        const isNew = news.cursor !== last?.cursor
        failures = 0
        if (signal.aborted || !(isNew || loadsLeft > 0)) continue
        if (isNew) loadsLeft = news.isEmpty && last !== undefined ? loadsAfterErasure : 0
        else loadsLeft = this.#chat.messages.length === 0 ? 0 : loadsLeft - 1
        this.#news = { ...news }
        for (const id of news.accepted) this.#stored.add(id)
        void this.#show()
        this.#options.onWaiting?.(news.waiting)
      } catch {
        await this.#surroundings.pause(retryMs * Math.min(++failures, 10))
      }
    }
  }

  /** Runs until the page has the newest news, and no turn is running. */
  async #show(): Promise<void> {
    if (this.#isShowing) return
    const { pause } = this.#surroundings
    this.#isShowing = true
    while (
      !this.#closed.signal.aborted &&
      (this.#shown !== this.#news || this.#news?.running !== undefined)
    ) {
      if (!this.#isIdle) this.#errors.reads(this.#news?.running)
      const isCutOff = this.#isIdle && isCut(this.#chat.error)
      if (this.#isIdle && (this.#shown !== this.#news || isCutOff))
        await this.#showNews().catch(() => pause(retryMs))
      await pause(isCut(this.#chat.error) ? retryMs : idleCheckMs)
    }
    this.#isShowing = false
  }

  get #isIdle(): boolean {
    return this.#chat.status === 'ready' || this.#chat.status === 'error'
  }

  async #showNews(): Promise<void> {
    const chat = this.#chat
    const news = this.#news as ChatNews<Message>
    const saved = await this.#options.load()
    const isOtherBranch = news.isWhole && !saved.some(({ id }) => id === (news.unsaved[0]?.id ?? id))
    const messages = withMessages(isOtherBranch ? [] : saved, news.unsaved)
    for (const { id } of messages) this.#stored.add(id)
    // Old news could add a message that an edit has since replaced. Newer news is on its way then.
    if (news.unsaved.length > 0 && (await this.#newsAfter(''))?.cursor !== news.cursor)
      return void (this.#shown = news)
    // The user has sent something meanwhile, or what was loaded may be newer than the news.
    if (!this.#isIdle || this.#news !== news || this.#closed.signal.aborted) return
    const hasError = this.#errors.has(chat.error, news)
    // The turn is parked, or about to fail. Only its stream has the words that the page shows.
    if (hasError && news.running !== undefined) return void (this.#shown = news)
    this.#calls.show(withUnsent(messages, chat, news, this.#stored), news)
    this.#shown = news
    // The error of a cut connection would stay, although the page now has the whole answer. A resume clears it.
    const hasOldError = isCut(chat.error) && chat.messages.at(-1)?.role === 'assistant'
    const turn = news.running ?? news.failed ?? (hasOldError ? 'none' : undefined)
    if (news.running !== undefined) markBusy(chat)
    if (turn === undefined || hasError) return
    this.#errors.reads(turn)
    await chat.resumeStream({ headers: { [turnHeader]: turn } })
  }
}
