import type { MachineEffect } from '../machine.ts'
import type { Entry, NodeId, RestoredState } from '../raft/types.ts'

/** The term of every entry. A leaderless group has no elections, so it never changes. */
export const journalTerm = 1

/**
 * Uses the group's log as one replica's private journal. It holds back messages and answers until all earlier changes
 * are on disk, so a crash never undoes anything that a peer or a client was told.
 */
export class Journal {
  readonly #self: NodeId
  #firstIndex: number
  #lastIndex: number
  #persistedIndex: number
  #sequence = 0
  #durableSequence = 0
  /** The entries that are being written to disk, oldest first. */
  readonly #unwritten: Entry[] = []
  #unwrittenBytes = 0
  /** The answers that wait until the write with sequence number `after` is durable. */
  readonly #heldAnswers: { readonly after: number; readonly id: number; readonly answer: unknown }[] = []
  #needsTerm: boolean
  #effects: MachineEffect[] = []
  #messages: (readonly [to: NodeId, data: Uint8Array])[] = []
  #newAnswers: (readonly [id: number, answer: unknown])[] = []

  constructor(self: NodeId, { snapshot, entries, hardState }: RestoredState) {
    const snapshotIndex = snapshot?.index ?? 0
    const afterSnapshot = entries.filter(({ index }) => index > snapshotIndex)
    this.#self = self
    this.#firstIndex = snapshotIndex + 1
    this.#lastIndex = afterSnapshot.at(-1)?.index ?? snapshotIndex
    this.#persistedIndex = this.#lastIndex
    this.#needsTerm = hardState.term < journalTerm
    if (afterSnapshot.length > 0) this.#effects.push({ type: 'apply', entries: afterSnapshot })
  }

  get firstIndex(): number {
    return this.#firstIndex
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  get persistedIndex(): number {
    return this.#persistedIndex
  }

  get unwrittenBytes(): number {
    return this.#unwrittenBytes
  }

  get heldAnswers(): number {
    return this.#heldAnswers.length
  }

  emit(effect: MachineEffect): void {
    this.#effects.push(effect)
  }

  send(to: NodeId, data: Uint8Array): void {
    this.#messages.push([to, data])
  }

  answer(id: number, answer: unknown): void {
    this.#newAnswers.push([id, answer])
  }

  persisted(sequence: number): void {
    const entries = this.#unwritten.splice(0, sequence - this.#durableSequence)
    if (entries.length === 0) return
    this.#durableSequence = sequence
    this.#persistedIndex += entries.length
    for (const { data } of entries) this.#unwrittenBytes -= data.byteLength
    this.emit({ type: 'apply', entries })
  }

  /** Discards the log up to a snapshot. No other replica reads it, so nothing needs to be kept. */
  compacted(index: number): void {
    if (index < this.#firstIndex) return
    this.#firstIndex = index + 1
    this.emit({ type: 'compactLog', index })
  }

  /** Journals a step's changes, and returns its effects with the answers that have become durable. */
  endStep(record: Uint8Array | undefined): MachineEffect[] {
    if (record !== undefined) this.#append(record)
    const after = this.#sequence > this.#durableSequence ? this.#sequence : 0
    for (const [to, data] of this.#messages) {
      const message = { type: 'protocol', from: this.#self, to, term: journalTerm, data } as const
      this.emit({ type: 'send', message, after })
    }
    for (const [id, answer] of this.#newAnswers) this.#heldAnswers.push({ after, id, answer })
    const firstHeld = this.#heldAnswers.findIndex((each) => each.after > this.#durableSequence)
    for (const { id, answer } of this.#heldAnswers.splice(
      0,
      firstHeld < 0 ? this.#heldAnswers.length : firstHeld,
    ))
      this.emit({ type: 'answer', id, answer })
    const effects = this.#effects
    this.#effects = []
    this.#messages = []
    this.#newAnswers = []
    return effects
  }

  #append(data: Uint8Array): void {
    const entry: Entry = { index: ++this.#lastIndex, term: journalTerm, kind: 'command', data }
    this.#unwritten.push(entry)
    this.#unwrittenBytes += data.byteLength
    const hardState = this.#needsTerm ? { term: journalTerm, vote: 0 } : undefined
    this.#needsTerm = false
    this.emit({ type: 'persist', sequence: ++this.#sequence, hardState, entries: [entry] })
  }
}
