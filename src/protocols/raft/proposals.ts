// How a leader admits proposals and membership changes, and bounds the bytes that it has not committed yet.
import { assert } from '../../core/base/assert.ts'
import { targetProblem } from './configuration.ts'
import type { Core } from './core.ts'
import { entryBytes, hasRoomFor } from './log.ts'
import type { MemberCore } from './member-core.ts'
import type { Configuration, Entry, EntryKind, RaftEffect } from './types.ts'

export type ChangeRefusal = Extract<RaftEffect, { type: 'configurationRefused' }>['reason']

/** The end of a leader's log, and the size of its uncommitted entries. */
interface Tail {
  readonly lastIndex: number
  readonly bytes: number
}

/** Tells the proposer where its entries go, or why they are dropped. Returns whether the leader must append them. */
export function admitProposal(
  core: MemberCore,
  tail: Tail,
  id: number,
  data: readonly Uint8Array[],
  isLeaving: boolean,
): boolean {
  assert(data.length > 0, 'a proposal has an entry', { id })
  if (isLeaving || !hasRoomFor(core.options, tail.bytes, data)) {
    core.emit({ type: 'proposalsDropped', id, reason: isLeaving ? 'transferring' : 'overloaded' })
    return false
  }
  core.emit({
    type: 'proposalsAppended',
    id,
    firstIndex: tail.lastIndex + 1,
    term: core.term,
    count: data.length,
  })
  return true
}

/** Like {@link admitProposal}, for a membership change. */
export function admitChange(
  core: MemberCore,
  tail: Tail,
  id: number,
  target: Configuration,
  reason: ChangeRefusal | undefined,
): boolean {
  const problem = targetProblem(target)
  assert(problem === undefined, 'a change has a target that can decide', { problem, target })
  if (reason !== undefined) core.emit({ type: 'configurationRefused', id, reason })
  else core.emit({ type: 'configurationAppended', id, index: tail.lastIndex + 1, term: core.term })
  return reason === undefined
}

/** Appends and commits a leader's entries, and counts the bytes that are still uncommitted. */
export class Uncommitted implements Tail {
  bytes = 0
  readonly #core: Core

  constructor(core: Core) {
    this.#core = core
    this.recount()
  }

  get lastIndex(): number {
    return this.#core.log.lastIndex
  }

  /** Recounts the bytes, after a snapshot received before this term has moved the commit index. */
  recount(): void {
    this.bytes = this.#core.log.bytesAfter(this.#core.commitIndex)
  }

  append(kind: EntryKind, data: readonly Uint8Array[]): void {
    const { log, term } = this.#core
    const entries: Entry[] = []
    let index = log.lastIndex
    for (const datum of data) {
      const entry: Entry = { index: ++index, term, kind, data: datum }
      this.bytes += entryBytes(entry)
      entries.push(entry)
    }
    this.#core.append(entries)
  }

  commitTo(index: number): void {
    const { log, commitIndex } = this.#core
    for (const entry of log.entries(commitIndex + 1, index, Number.POSITIVE_INFINITY))
      this.bytes -= entryBytes(entry)
    assert(this.bytes >= 0, 'uncommitted bytes are counted in and out', { bytes: this.bytes })
    this.#core.commitTo(index)
  }
}
