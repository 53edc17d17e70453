import type { UIMessage, UIMessageChunk } from 'ai'
import type { LiveEncoder } from '../../blocks/bus/live/live-extensions.ts'
import { cursorOf } from '../../blocks/bus/live/live-records.ts'
import type { LiveEvent } from '../../blocks/bus/live/live-types.ts'
import { lineOf, UiMessageEncoder } from '../../blocks/bus/live/ui-message-encoder.ts'
import { messageIdOf } from './durable-stream.ts'
import { chunksOf, continuedBy, OpenApprovals } from './ui-message.ts'

export const isTransient = (chunk: UIMessageChunk): boolean =>
  'transient' in chunk && chunk.transient === true

function attemptOf(eventId: string): string | undefined {
  const cursor = cursorOf(eventId)
  return typeof cursor === 'object' ? cursor.id : undefined
}

const stopReasons: unknown[] = ['terminated', 'cancelled', 'erased']

/** Encodes a turn's live stream as one HTTP response for `useChat`. It sends each transient part at most once. */
export class ChatEncoder implements LiveEncoder {
  expectsDraft = false
  /** An event of an attempt that has been retried. The stream has its chunks until the next attempt replaces them. */
  failedAt: string | undefined
  readonly #encoder: UiMessageEncoder
  readonly #messageId: string
  readonly #messages: readonly UIMessage[]
  #approvals: OpenApprovals
  #hasStarted = false
  #preamble: string
  /** How many transient parts the stream has had since its last reset. */
  #transients = 0
  /** The number of transient parts to leave out: the page has had them, or they are older than its connection. */
  #skipped: number

  /** A page that has `resumed` starts empty, so it first gets the message that the turn continues (the preamble). */
  constructor(turnId: string, messages: readonly UIMessage[], resumed?: { readonly skipped: number }) {
    const continuedMessage = resumed && continuedBy(messages)
    this.#messageId = messageIdOf(turnId, messages)
    this.#encoder = new UiMessageEncoder(this.#messageId)
    this.#messages = messages.slice(-1)
    this.#approvals = new OpenApprovals(messages)
    this.#preamble = continuedMessage === undefined ? '' : chunksOf(continuedMessage).map(lineOf).join('')
    this.#skipped = resumed?.skipped ?? 0
  }

  get isOver(): boolean {
    return this.#encoder.isOver
  }

  encode(event: LiveEvent<unknown>): string {
    const text = this.isOver ? '' : this.#preamble + this.#encode(event as LiveEvent<UIMessageChunk>)
    this.#preamble = ''
    return text
  }

  close(): string {
    return this.#encoder.close()
  }

  /** A `reset` means that a new attempt writes the stream again. Transient parts are counted, so none is resent. */
  #encode(event: LiveEvent<UIMessageChunk>): string {
    if (event.type === 'reset') {
      this.#transients = 0
      this.#approvals = new OpenApprovals(this.#messages)
    }
    if (event.type === 'end' && stopReasons.includes(event.error)) return this.#stop()
    if (event.type !== 'chunk') return this.#encoder.encode(event)
    if (this.failedAt !== undefined && attemptOf(event.id) === attemptOf(this.failedAt)) return ''
    if (event.data.type === 'error') return this.#end(event.data)
    this.#approvals.see(event.data)
    this.#hasStarted ||= !isTransient(event.data)
    if (!isTransient(event.data)) return this.#encoder.encode(event)
    this.#transients += 1
    if (this.#transients <= this.#skipped) return ''
    this.#skipped = this.#transients
    return lineOf(event.data)
  }

  /** Ends a stopped turn. `useChat` ignores `abort`, but after `interrupted` it sends no follow-up request. */
  #stop(): string {
    const start = this.#hasStarted ? [] : [{ type: 'start', messageId: this.#messageId } as const]
    const finish = { type: 'finish', finishReason: 'interrupted' } as const
    return this.#end(...start, ...this.#approvals.closing(), { type: 'abort' }, finish)
  }

  #end(...chunks: UIMessageChunk[]): string {
    const rewound = this.#encoder.rewind(true)
    if (this.isOver) return rewound
    this.#encoder.isOver = true
    return `${rewound}${chunks.map(lineOf).join('')}data: [DONE]\n\n`
  }
}
