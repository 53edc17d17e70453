import type { NodeId } from '../raft/types.ts'
import { type Claim, compareClaims, type MessageOf } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { reachedBy } from './roster.ts'
import { chain } from './slot-log.ts'
import { statements } from './statements.ts'

type PrePrepare = MessageOf<'pre-prepare'>
type Prepare = MessageOf<'prepare'>
type Commit = MessageOf<'commit'>

/** The most batches in flight at the primary (TOCS section 6.1). Later commands share the next batch's signatures. */
export const maxBatches = 4

/** How many prepares are kept per replica, and how many pre-prepares that arrived early. */
const maxKept = 4 * maxBatches

/**
 * PBFT's three phases: pre-prepare, prepare and commit (OSDI section 4.2). A digest covers the whole log before it,
 * so each prepare and commit also counts for all earlier slots, and only the newest ones are ever resent.
 */
export class Agreement {
  /** The last view whose primary gave this replica two different logs. */
  equivocatedView = 0
  readonly #replica: Replica
  readonly #prepares = new Map<NodeId, Prepare[]>()
  readonly #commits = new Map<NodeId, Commit>()
  #earlyPrePrepares: PrePrepare[] = []
  #ownPrepare: Prepare | undefined
  /** This replica's own commits, which count only once their certificates are durable. */
  #unwrittenCommits: { readonly sequence: number; readonly commit: Commit }[] = []

  constructor(replica: Replica) {
    this.#replica = replica
    if (replica.preparedIndex > 0) this.#commits.set(replica.id, this.#ownCommit)
  }

  receivePrePrepare(from: NodeId, message: PrePrepare): void {
    if (message.view !== this.#replica.view || from !== this.#replica.primary) return
    this.#earlyPrePrepares.push(message)
    this.#earlyPrePrepares.sort((a, b) => startOf(a) - startOf(b))
    this.resume()
  }

  /** Continues from the current end of the log: prepares it, and accepts the early pre-prepares that now fit. */
  resume(): void {
    const replica = this.#replica
    this.prepare()
    if (this.#earlyPrePrepares.length === 0) return
    const waiting: PrePrepare[] = []
    let bytes = 0
    for (const message of this.#earlyPrePrepares) {
      if (message.view !== replica.view) continue
      if (replica.isActive && startOf(message) <= replica.log.last.index) this.#accept(message)
      else if (bytes < replica.options.inflightBytesMax && waiting.length < maxKept) {
        waiting.push(message)
        for (const { data } of message.operations) bytes += data.byteLength
      }
    }
    this.#earlyPrePrepares = waiting
  }

  /** Signs and multicasts a prepare for the end of the log, unless that was already done. */
  prepare(): void {
    const replica = this.#replica
    const { index, digest } = replica.log.last
    if (!replica.isActive || this.#ownPrepare?.claim.digest === digest) return
    const claim = { view: replica.view, index, digest }
    this.#ownPrepare = { kind: 'prepare', claim, signature: replica.keys.sign(statements.prepare(claim)) }
    replica.multicast(this.#ownPrepare, 'durable')
    this.receivePrepare(replica.id, this.#ownPrepare)
  }

  receivePrepare(from: NodeId, message: Prepare): void {
    const { claim } = message
    if (compareClaims(claim, { view: this.#replica.view, index: this.#replica.preparedIndex }) <= 0) return
    const others = (this.#prepares.get(from) ?? []).filter((each) => compareClaims(each.claim, claim) !== 0)
    this.#prepares.set(from, [...others, message].slice(-maxKept))
    this.#certify(claim)
  }

  receiveCommit(from: NodeId, message: Commit): void {
    const known = this.#commits.get(from)
    if (known !== undefined && compareClaims(message, known) <= 0) return
    this.#commits.set(from, message)
    this.#commit()
  }

  persisted(sequence: number): void {
    const newest = this.#unwrittenCommits.findLast((each) => each.sequence <= sequence)
    this.#unwrittenCommits = this.#unwrittenCommits.filter((each) => each.sequence > sequence)
    if (newest !== undefined) this.receiveCommit(this.#replica.id, newest.commit)
  }

  retransmit({ id, status }: Peer): void {
    const replica = this.#replica
    if (status.view !== replica.view) return
    const prepare = this.#ownPrepare
    if (replica.isActive && prepare !== undefined && status.prepared < prepare.claim.index)
      replica.send(id, prepare, 'durable')
    if (status.executed < replica.preparedIndex) replica.send(id, this.#ownCommit, 'durable')
  }

  get #ownCommit(): Commit {
    return { kind: 'commit', view: this.#replica.view, index: this.#replica.preparedIndex }
  }

  /** Appends a pre-prepare's new operations, unless they pass the high watermark, or memory or disk are behind. */
  #accept(message: PrePrepare): void {
    const replica = this.#replica
    const { log, options } = replica
    const fresh = message.operations.slice(log.last.index - startOf(message))
    if (message.index > replica.lowWatermark + 4 * replica.checkpointInterval) return
    if (log.bytesAfter(replica.executed) > options.uncommittedBytesMax + options.inflightBytesMax) return
    if (replica.isDiskBehind) return
    const slots = chain(log.last, fresh)
    const digest = slots.at(-1)?.digest ?? log.digestAt(message.index) ?? message.digest
    if (digest !== message.digest || fresh.some(({ view }) => view !== replica.view)) {
      this.equivocatedView = replica.view
      return
    }
    replica.write(slots)
    this.prepare()
  }

  /** Builds a prepared certificate. It verifies signatures only once a quorum agrees, and no more than it needs. */
  #certify(claim: Claim): void {
    const replica = this.#replica
    const { quorum } = replica.roster
    if (claim.view !== replica.view || !replica.log.has(claim)) return
    const matching: { signer: NodeId; signature: string }[] = []
    for (const [signer, prepares] of this.#prepares) {
      const prepare = prepares.find(
        (each) => each.claim.digest === claim.digest && compareClaims(each.claim, claim) === 0,
      )
      if (prepare !== undefined) matching.push({ signer, signature: prepare.signature })
    }
    if (matching.length < quorum) return
    const statement = statements.prepare(claim)
    const votes: typeof matching = []
    for (const vote of matching) {
      if (votes.length === quorum) break
      if (vote.signer === replica.id || replica.keys.isSigned(vote.signer, statement, vote.signature))
        votes.push(vote)
      else this.#prepares.delete(vote.signer)
    }
    if (votes.length < quorum) return
    replica.setPrepared({ claim, votes })
    replica.multicast(this.#ownCommit, 'durable')
    this.#unwrittenCommits.push({ sequence: replica.sequence, commit: this.#ownCommit })
    this.#commit()
  }

  /** Commits the prepared slots that a quorum has sent commits for. */
  #commit(): void {
    const replica = this.#replica
    const { prepared, preparedIndex } = replica
    if (prepared === undefined || preparedIndex <= replica.committed || !replica.log.has(prepared.claim))
      return
    const indexes = [...this.#commits.values()].map(({ view, index }) => (view === replica.view ? index : 0))
    const committed = Math.min(preparedIndex, reachedBy(replica.roster.quorum, indexes))
    replica.committed = Math.max(replica.committed, committed)
  }
}

/** The index after which a pre-prepare's operations begin. */
function startOf({ index, operations }: PrePrepare): number {
  return index - operations.length
}
