import type { UIMessage, UIMessageChunk } from 'ai'
import type { LiveEncoder } from '../../blocks/bus/live/live-extensions.ts'
import type { LiveEvent } from '../../blocks/bus/live/live-types.ts'
import { lineOf, UiMessageEncoder } from '../../blocks/bus/live/ui-message-encoder.ts'
import { chunksOf } from './ui-message.ts'

export const isTransient = (chunk: UIMessageChunk): boolean =>
  'transient' in chunk && chunk.transient === true

/** One response of a chat. It sends each transient part at most once, and ends a stopped turn as the SDK does. */
export class ChatEncoder implements LiveEncoder {
  readonly #encoder: UiMessageEncoder
  #first: string
  /** How many transient parts the stream has had since its last reset, and how many need no sending. */
  #transients = 0
  #skipped: number

  /** A page that resumes gets the `continued` message first, and no transient part from before. */
  constructor(messageId: string, continued?: UIMessage, skipped = 0) {
    this.#encoder = new UiMessageEncoder(messageId)
    this.#first = continued === undefined ? '' : chunksOf(continued).map(lineOf).join('')
    this.#skipped = skipped
  }

  get isOver(): boolean {
    return this.#encoder.isOver
  }

  encode(event: LiveEvent<unknown>): string {
    const text = this.isOver ? '' : this.#first + this.#encode(event as LiveEvent<UIMessageChunk>)
    this.#first = ''
    return text
  }

  close(): string {
    return this.#encoder.close()
  }

  #encode(event: LiveEvent<UIMessageChunk>): string {
    if (event.type === 'reset') this.#transients = 0
    if (event.type === 'end' && (event.error === 'terminated' || event.error === 'cancelled'))
      return this.#end({ type: 'abort' })
    if (event.type !== 'chunk') return this.#encoder.encode(event)
    if (event.data.type === 'error') return this.#end(event.data)
    if (!isTransient(event.data)) return this.#encoder.encode(event)
    if (++this.#transients <= this.#skipped) return ''
    this.#skipped = this.#transients
    return lineOf(event.data)
  }

  #end(chunk: UIMessageChunk): string {
    const rewound = this.#encoder.rewind()
    if (this.isOver) return rewound
    this.#encoder.isOver = true
    return `${rewound}${lineOf(chunk)}data: [DONE]\n\n`
  }
}
