import { peek } from '../../protocols/pbft/authenticator.ts'
import { trailerOf } from '../../protocols/pbft/journal.ts'
import { compareClaims, kinds, type PbftMessage } from '../../protocols/pbft/messages.ts'
import type { Entry, NodeId } from '../../protocols/raft/types.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { DiskView, MachineStep, RunSetting } from './subject.ts'

/** The kinds of message whose content must be on the sender's disk first. */
const bindingKinds = new Set(
  (['prepare', 'commit', 'view-change', 'new-view'] as const).map((kind) => kinds.indexOf(kind)),
)

/** Checks PBFT's own rules on the steps of the honest replicas. Throws an `InvariantViolation`. */
export class PbftInvariants {
  readonly #setting: RunSetting
  readonly #checkpointInterval: number
  /** By view and index. */
  readonly #prepared = new Map<string, string>()
  #maxExecuted = 0

  constructor(setting: RunSetting, checkpointInterval: number) {
    this.#setting = setting
    this.#checkpointInterval = checkpointInterval
  }

  check({ id, effects }: MachineStep): void {
    for (const effect of effects)
      if (effect.type === 'apply')
        this.#maxExecuted = Math.max(this.#maxExecuted, effect.entries.at(-1)?.index ?? 0)
    for (const effect of effects) {
      if (effect.type === 'persist') {
        this.#expectOnePrepared(id, effect.entries)
        const { index, term } = effect.entries.at(-1) as Entry
        // Each view may add its null request beyond the high watermark.
        if (index - 1 > this.#maxExecuted + 4 * this.#checkpointInterval + term)
          throw new InvariantViolation(
            'within-watermarks',
            `node ${id} holds slot ${index - 1}, too far beyond the last executed slot, ${this.#maxExecuted}: PBFT must limit how far its log runs ahead of execution`,
          )
      } else if (effect.type === 'send' && effect.after === 0 && effect.message.type === 'protocol') {
        const { data } = effect.message
        if (bindingKinds.has(data[0] as number)) expectDurable(id, peek(data), this.#setting.diskOf(id))
      }
    }
  }

  /** OSDI section 4.2: honest replicas never prepare two logs for one view and sequence number. */
  #expectOnePrepared(id: NodeId, entries: readonly Entry[]): void {
    const claim = trailerOf(entries)?.prepared?.claim
    // Too many Byzantine members break this first. The run then goes on, to show what clients see of that.
    if (claim === undefined || 3 * this.#setting.liars.length >= this.#setting.founders.length) return
    const slot = `slot ${claim.index} of view ${claim.view}`
    if ((this.#prepared.get(slot) ?? claim.digest) !== claim.digest)
      throw new InvariantViolation(
        'one-prepared-log',
        `node ${id} prepares ${slot} with a different request digest than another replica prepared`,
      )
    this.#prepared.set(slot, claim.digest)
  }
}

/** Checks that a message's content is on disk. A replica that forgot what it had sent would act as a Byzantine one. */
function expectDurable(id: NodeId, message: PbftMessage, disk: DiskView): void {
  if (isDurable(message, disk)) return
  throw new InvariantViolation(
    'durable-before-said',
    `node ${id} sends a ${message.kind} before it has saved the corresponding state to disk`,
  )
}

function isDurable(message: PbftMessage, { hardState, entries, snapshotIndex }: DiskView): boolean {
  switch (message.kind) {
    case 'prepare':
      // The last entry on disk is a trailer, not a slot, hence `>`. A snapshot may have overtaken the log and its view.
      return (
        snapshotIndex >= message.claim.index ||
        (hardState.term >= message.claim.view && (entries.at(-1)?.index ?? 0) > message.claim.index)
      )
    case 'commit': {
      const stored = trailerOf(entries)?.prepared?.claim ?? { view: hardState.vote, index: Infinity }
      return compareClaims(stored, message) >= 0
    }
    case 'view-change':
    case 'new-view':
      // A group begins in view 1.
      return Math.max(1, hardState.term) >= message.view
    default:
      return true
  }
}
