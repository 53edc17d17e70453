import { assert } from '../../core/base/assert.ts'
import { IndexWindow } from '../../core/base/index-window.ts'
import { AlthingError, withOutcome, refusal } from '../../core/contracts/errors.ts'
import type { MachineEffect } from '../../protocols/machine.ts'
import type { Entry, NodeId } from '../../protocols/raft/types.ts'
import { fitToKeep } from './fit-to-keep.ts'

export type ProposalResult =
  | { readonly ok: true; readonly reply: unknown; readonly index: number }
  | { readonly ok: false; readonly error: AlthingError }

export type ProposalCallback = (result: ProposalResult) => void

type DropReason = Extract<MachineEffect, { type: 'proposalsDropped' }>['reason']

export interface Proposal {
  readonly data: Uint8Array
  /** Passed to the model with the command, so that this node need not decode it. */
  readonly hint: unknown
  readonly done: ProposalCallback
  /** The term of its log entry, or 0 until it is in the log. */
  term: number
}

/** Tracks the commands proposed on this node until they are answered: queued, then batched, then in the log. */
export class Proposals {
  readonly #maxWaiting: number
  readonly #maxUnwrittenBytes: number
  #waiting: Proposal[] = []
  #waitingBytes = 0
  readonly #batches = new IndexWindow<readonly Proposal[]>()
  readonly #inLog = new IndexWindow<Proposal>()

  /** Takes the limits on queued commands, and on the bytes that are queued or not yet on this node's disk. */
  constructor(maxWaiting: number, maxUnwrittenBytes: number) {
    this.#maxWaiting = maxWaiting
    this.#maxUnwrittenBytes = maxUnwrittenBytes
  }

  get waiting(): number {
    return this.#waiting.length
  }

  get inFlight(): number {
    return this.#waiting.length + this.#inLog.size
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** Queues a command. Returns false, after calling `done` with `overloaded`, if a limit is reached. */
  add(data: Uint8Array, hint: unknown, done: ProposalCallback, diskBytes: number): boolean {
    const unwrittenBytes = this.#waitingBytes + diskBytes
    if (this.#waiting.length >= this.#maxWaiting || unwrittenBytes > this.#maxUnwrittenBytes) {
      const problem = `too many pending writes: ${this.#waiting.length} commands are queued for the log, and ${unwrittenBytes} bytes for the disk`
      done({ ok: false, error: refusal('overloaded', problem) })
      return false
    }
    this.#waiting.push({ data, hint, done, term: 0 })
    this.#waitingBytes += data.byteLength
    return true
  }

  /** Moves all queued commands into batch `id`, and returns their data. */
  takeBatch(id: number): Uint8Array[] {
    const proposals = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    this.#batches.set(id, proposals)
    return fitToKeep(proposals.map(({ data }) => data))
  }

  appended(id: number, firstIndex: number, term: number, count: number): void {
    const proposals = this.#batches.take(id)
    assert(proposals !== undefined && proposals.length === count, 'a batch enters the log whole', {
      id,
      count,
    })
    let index = firstIndex
    for (const proposal of proposals) {
      proposal.term = term
      this.#inLog.set(index++, proposal)
    }
  }

  dropped(id: number, reason: DropReason, leader: NodeId): void {
    const proposals = this.#batches.take(id) ?? []
    const error = droppedError(reason, leader)
    for (const proposal of proposals) proposal.done({ ok: false, error })
  }

  /** The proposal at the entry's index. It is the entry's own only if their terms match. */
  at({ index }: Entry): Proposal | undefined {
    return this.#inLog.get(index)
  }

  /** Answers a proposal after the entry at its index was applied. It fails if another entry has replaced it. */
  applied(proposal: Proposal, { index, term, kind }: Entry, reply: unknown): void {
    this.#inLog.take(index)
    if (proposal.term === term && kind === 'command') proposal.done({ ok: true, reply, index })
    else proposal.done({ ok: false, error: overwritten(index) })
  }

  leadershipLost(): void {
    const error = new AlthingError(
      'unavailable',
      'leadership was lost before the command was known to be committed; the write may or may not have taken effect',
      { outcome: 'unknown' },
    )
    const proposals = [...this.#inLog.values()]
    this.#inLog.clear()
    for (const { done } of proposals) done({ ok: false, error })
  }

  /** Fails all proposals. Those in the log may still be applied; the others get the outcome `none`. */
  failAll(error: AlthingError): void {
    const notInLog = [...this.#waiting, ...[...this.#batches.values()].flat()]
    const inLog = [...this.#inLog.values()]
    this.#waiting = []
    this.#waitingBytes = 0
    this.#batches.clear()
    this.#inLog.clear()
    for (const { done } of inLog) done({ ok: false, error })
    for (const { done } of notInLog) done({ ok: false, error: withOutcome(error, 'none') })
  }
}

function droppedError(reason: DropReason, leader: NodeId): AlthingError {
  if (reason === 'overloaded') {
    return refusal('overloaded', 'too many bytes of writes are waiting to be committed; retry later')
  }
  if (reason === 'out-of-sync')
    return refusal(
      'unavailable',
      'too few replicas of the group are in sync to accept writes; start the missing nodes',
    )
  const problem =
    reason === 'transferring' ? 'a leadership transfer is in progress' : 'this node is not the leader'
  return refusal('unavailable', problem, { leader })
}

function overwritten(index: number): AlthingError {
  const problem = `the write was not applied: a new leader overwrote its log entry (index ${index})`
  return refusal('unavailable', problem)
}
