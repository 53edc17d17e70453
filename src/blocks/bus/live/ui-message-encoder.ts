// Turns a live stream's events into the UI message protocol of the `ai` package, for one response. After a `reset`,
// the stream repeats the chunks that it has kept, and those are skipped. At the first difference, `reset-step` clears
// the client's last step, and the part of that step which was kept is sent again.
import { textHash } from '../../../core/base/text-hash.ts'
import { valueJson } from '../../../core/contracts/values.ts'
import type { LiveEvent } from './live-types.ts'

interface UiChunk {
  readonly type?: string
  readonly messageId?: string
  readonly messageMetadata?: unknown
}

export class UiMessageEncoder {
  isOver = false
  readonly #name: string
  #messageId: string | undefined
  /** Hashes of the chunks that the client shows, and the position at which its last step begins. */
  readonly #shown: number[] = []
  #stepStart = 0
  /** The stream's position, and its lines since its last `start-step`. */
  #position = 0
  #step = ''
  /** The latest `finish` chunk. Each model call writes one, but the client must get it only at the end. */
  #finish: UiChunk = {}

  constructor(name: string) {
    this.#name = name
  }

  encode(event: LiveEvent<unknown>): string {
    if (this.isOver || event.type === 'interrupted') return ''
    if (event.type === 'chunk') return this.#chunk(event.data ?? {})
    if (event.type === 'end') return this.#end(event.error)
    this.#position = 0
    this.#step = ''
    this.#finish = {}
    return ''
  }

  /** Without an error, the client would take a partial answer for the whole. */
  close(errorText = 'the answer was interrupted; resume the stream'): string {
    if (this.isOver) return ''
    this.isOver = true
    return lineOf({ type: 'error', errorText })
  }

  /** Returns the text to send for a chunk. A chunk that the client already has at this position is not sent again. */
  #chunk(chunk: UiChunk): string {
    if (chunk.type === 'start')
      return lineOf({ ...chunk, messageId: (this.#messageId ??= chunk.messageId ?? this.#name) })
    if (chunk.type === 'finish') {
      this.#finish = chunk
      const { messageMetadata } = chunk
      return messageMetadata === undefined ? '' : this.#chunk({ type: 'message-metadata', messageMetadata })
    }
    const line = lineOf(chunk)
    const hash = textHash(line)
    let text = this.#messageId === undefined ? this.#chunk({ type: 'start' }) : ''
    if (this.#shown[this.#position] !== hash) {
      text += this.rewind()
      if (this.isOver) return text
      text += line
      this.#shown.push(hash)
      if (chunk.type === 'start-step') this.#stepStart = this.#shown.length
    }
    this.#position += 1
    this.#step = chunk.type === 'start-step' ? '' : this.#step + line
    return text
  }

  /** Takes back what the client shows beyond the position. If that is more than one step, the client must resume. */
  rewind(): string {
    if (this.#position === this.#shown.length) return ''
    if (this.#position < this.#stepStart) return this.close()
    this.#shown.length = this.#position
    return lineOf({ type: 'reset-step' }) + this.#step
  }

  #end(error: string | undefined): string {
    if (error !== undefined) return lineOf({ type: 'finish', finishReason: 'error' }) + this.close(error)
    const text = this.rewind()
    if (this.isOver) return text
    this.isOver = true
    return `${text}${lineOf({ type: 'finish', finishReason: 'stop', ...this.#finish })}data: [DONE]\n\n`
  }
}

export function lineOf(chunk: object): string {
  return `data: ${valueJson('chunk', chunk, 'shared')}\n\n`
}
