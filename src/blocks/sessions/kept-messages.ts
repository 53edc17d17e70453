import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { storedJson } from '../../core/contracts/values.ts'
import { maxMessageCharacters, messageFrame } from './session-protocol.ts'

export interface KeptMessagesLimits {
  readonly messages: number
  readonly characters: number
}

/** One side's outgoing messages, numbered from 1. Each is kept for resending until the other side acknowledges it. */
export class KeptMessages {
  readonly #limits: KeptMessagesLimits
  /** The unacknowledged messages, as JSON. The final one has the number `last`. */
  #kept: string[]
  #last: number
  #characters: number

  constructor(limits: KeptMessagesLimits, last = 0, kept: readonly string[] = []) {
    this.#limits = limits
    this.#last = last
    this.#kept = [...kept]
    this.#characters = kept.reduce((sum, text) => sum + text.length, 0)
  }

  get last(): number {
    return this.#last
  }

  /** The number of the last acknowledged message. */
  get received(): number {
    return this.#last - this.#kept.length
  }

  get characters(): number {
    return this.#characters
  }

  /** The unacknowledged messages, as JSON. */
  get all(): readonly string[] {
    return this.#kept
  }

  /** Throws `invalid-argument` or `too-large` for a bad message, and `overloaded` if the buffer is full. */
  add(data: unknown): void {
    const text = jsonOf(data)
    if (text.length > maxMessageCharacters)
      throw refusal(
        'too-large',
        `a message may have ${maxMessageCharacters} characters as JSON, and this one has ${text.length}`,
      )
    const { messages, characters } = this.#limits
    if (this.#kept.length >= messages || this.#characters + text.length > characters)
      throw refusal(
        'overloaded',
        `the other side has not received the last ${this.#kept.length} messages (${this.#characters} characters): wait until it has`,
      )
    this.#kept.push(text)
    this.#characters += text.length
    this.#last++
  }

  /** Drops the messages up to `number`. Returns false if no such message was ever added. */
  acknowledge(number: number): boolean {
    if (number > this.#last) return false
    const count = number - this.received
    if (count <= 0) return true
    for (const text of this.#kept.splice(0, count)) this.#characters -= text.length
    return true
  }

  /** Returns the frame for a message that is still kept. */
  frame(number: number): string {
    return messageFrame(number, this.textOf(number))
  }

  textOf(number: number): string {
    return this.#kept[number - this.received - 1] as string
  }
}

function jsonOf(data: unknown): string {
  // The other side may be any program, so only plain JSON is sent. A value that JSON would alter is rejected.
  const text = storedJson('data', data, 'quiet')
  if (text === '') throw invalidArgument('data', data, 'a value that JSON can hold')
  return text
}
