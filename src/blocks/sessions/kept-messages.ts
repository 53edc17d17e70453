import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { storedJson } from '../../core/contracts/values.ts'
import { maxMessageCharacters, messageFrame } from './session-protocol.ts'

export interface KeptMessagesLimits {
  readonly messages: number
  readonly characters: number
}

/** The messages of one side that the other has not received yet, numbered from 1. */
export class KeptMessages {
  readonly #limits: KeptMessagesLimits
  /** As JSON: the last one is number `last`. */
  #kept: string[]
  #last: number
  #characters: number

  constructor(limits: KeptMessagesLimits, last = 0, kept: readonly string[] = []) {
    this.#limits = limits
    this.#last = last
    this.#kept = [...kept]
    this.#characters = kept.reduce((sum, each) => sum + each.length, 0)
  }

  get last(): number {
    return this.#last
  }

  /** The number of the last one that was received. */
  get received(): number {
    return this.#last - this.#kept.length
  }

  get characters(): number {
    return this.#characters
  }

  /** Those that are kept, as JSON. */
  get all(): readonly string[] {
    return this.#kept
  }

  /** Throws `invalid-argument` or `too-large` for what is no message, and `overloaded` when too many are kept. */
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

  /** The other side has all up to `number`. False when there is no such message. */
  acknowledge(number: number): boolean {
    if (number > this.#last) return false
    const count = number - this.received
    if (count <= 0) return true
    for (const text of this.#kept.splice(0, count)) this.#characters -= text.length
    return true
  }

  /** Message `number`, which must be one that is kept. */
  frame(number: number): string {
    return messageFrame(number, this.textOf(number))
  }

  textOf(number: number): string {
    return this.#kept[number - this.received - 1] as string
  }
}

function jsonOf(data: unknown): string {
  // Plain JSON, since the other side may be any program. A part that JSON would lose is refused.
  const text = storedJson('data', data, 'quiet')
  if (text === '') throw invalidArgument('data', data, 'a value that JSON can hold')
  return text
}
