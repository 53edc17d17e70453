import { assert } from '../../core/base/assert.ts'
import { bytesOfEntries } from '../raft/log.ts'
import { reportLostData } from '../raft/peers.ts'
import type { Progress } from '../raft/progress.ts'
import { lastCommonIndex } from './history.ts'
import type { AckEpoch } from './packets.ts'
import { Session } from './session.ts'
import type { ZabCore } from './zab-core.ts'

// A session's phases, with the packets that advance them:
// closed -CEPOCH-> connected -NEWEPOCH-> offered -ACKEPOCH-> discovered -DIFF or TRUNC-> history -NEWLEADER->
// proposed -ACK-LD-> adopted -COMMIT-LD-> broadcast. A follower that is too far behind goes discovered -SNAP->
// snapshot -> closed.
type Phase =
  | 'closed'
  | 'connected'
  | 'offered'
  | 'discovered'
  | 'snapshot'
  | 'history'
  | 'proposed'
  | 'adopted'
  | 'broadcast'

/** A Zab leader's side of one follower or observer, for one epoch. Its progress outlasts the sessions. */
export class LearnerHandler {
  readonly progress: Progress
  readonly #core: ZabCore
  #phase: Phase = 'closed'
  #session: Session | undefined
  #nonce = 0
  #ackEpoch: AckEpoch | undefined
  /** NEWLEADER follows the proposal at this index. */
  #historyEnd = 0
  #hasAdopted = false

  constructor(core: ZabCore, progress: Progress) {
    this.#core = core
    this.progress = progress
  }

  get phase(): Phase {
    return this.#phase
  }

  get session(): Session | undefined {
    return this.#session
  }

  /** Whether ACKEPOCH has arrived in this session. */
  get isDiscovered(): boolean {
    return this.#ackEpoch !== undefined
  }

  /** 0 before ACK-LD, since until then the follower could help to elect a leader that lacks its entries. */
  get acceptedIndex(): number {
    return this.#hasAdopted ? this.progress.matchIndex : 0
  }

  /** Handles CEPOCH. A new nonce starts a new session. */
  connect(nonce: number): void {
    if (this.#phase !== 'closed' && nonce === this.#nonce) return
    this.#reset()
    this.#nonce = nonce
    this.#phase = 'connected'
  }

  /** Sends NEWEPOCH (step l.1.1). A repeated offer keeps its first `sessionId`. */
  offerEpoch(sessionId: number): void {
    if (this.#phase !== 'connected' && this.#phase !== 'offered') return
    this.#phase = 'offered'
    this.#session ??= new Session(this.#core, this.progress.id, sessionId)
    this.#core.post(this.progress.id, { kind: 'NEWEPOCH', nonce: this.#nonce, session: this.#session.id })
  }

  epochAcknowledged(ackEpoch: AckEpoch): void {
    this.#advance('offered', 'discovered')
    this.#ackEpoch = ackEpoch
  }

  /** Brings the follower's history in line with the leader's (step l.2.1). */
  synchronise(): void {
    if (this.#phase !== 'discovered') return
    const { progress } = this
    const { log } = this.#core
    const { epochEnds } = this.#ackEpoch as AckEpoch
    const lastIndex = epochEnds[0]?.index ?? 0
    const common = lastCommonIndex(log, epochEnds)
    if ((common ?? lastIndex) < progress.matchIndex) return reportLostData(this.#core, progress)
    if (common === undefined) return this.#sendSnapshot()
    if (progress.state === 'snapshot') this.#core.emit({ type: 'cancelSnapshot', to: progress.id })
    progress.becomeProbe(common + 1)
    progress.matched(common)
    this.#session?.send(common < lastIndex ? { kind: 'TRUNC', index: common } : { kind: 'DIFF' })
    this.#phase = 'history'
    this.#historyEnd = log.lastIndex
    this.propose()
  }

  /** Sends the proposals that the follower lacks, as far as its window allows. It does not wait for ACK-LD. */
  propose(): void {
    const { progress } = this
    const { log, options } = this.#core
    while (progress.state === 'replicate') {
      if (this.#phase === 'history' && progress.nextIndex > this.#historyEnd) {
        this.#phase = 'proposed'
        this.#session?.send({ kind: 'NEWLEADER' })
      }
      if (progress.nextIndex < log.firstIndex) return this.close()
      if (!progress.isOpen || progress.nextIndex > log.lastIndex) return
      const entries = log.entries(progress.nextIndex, log.lastIndex, options.messageBytesMax)
      progress.sent(progress.nextIndex + entries.length - 1, bytesOfEntries(entries))
      const committed = this.#phase === 'broadcast' ? this.#tellCommitted() : 0
      this.#session?.send({ kind: 'PROPOSE', committed, entries })
    }
  }

  acknowledged(kind: 'ACK' | 'ACK-LD', index: number): void {
    const { state, nextIndex } = this.progress
    assert(state === 'replicate' && index < nextIndex, 'an acknowledgement follows its proposal', {
      index,
      nextIndex,
    })
    if (kind === 'ACK-LD') {
      this.#advance('proposed', 'adopted')
      this.#hasAdopted = true
    }
    this.progress.matched(index)
  }

  /** Sends COMMIT-LD (step l.2.2) with the current commit index, since the follower got no COMMIT so far. */
  commitLeader(): void {
    if (this.#phase !== 'adopted') return
    this.#phase = 'broadcast'
    this.#session?.send({ kind: 'COMMIT-LD', index: this.#tellCommitted() })
  }

  /** Sends COMMIT (step l.3.2), unless a PROPOSE has already carried the index. */
  commit(): void {
    if (this.#phase === 'broadcast' && this.#committed > this.progress.toldCommitIndex)
      this.#session?.send({ kind: 'COMMIT', index: this.#tellCommitted() })
  }

  /** Closes the session after a snapshot. The next session finds out whether the transfer worked. */
  snapshotEnded(): void {
    if (this.progress.state === 'snapshot') this.progress.becomeProbe()
    if (this.#phase === 'snapshot') this.close()
  }

  close(): void {
    const session = this.#session
    if (session !== undefined) this.#core.post(this.progress.id, { kind: 'CLOSE', session: session.id })
    this.#reset()
  }

  /** Forgets the session. A snapshot transfer in flight continues. */
  #reset(): void {
    this.#phase = 'closed'
    this.#session = undefined
    this.#ackEpoch = undefined
    if (this.progress.state === 'replicate') this.progress.becomeProbe()
  }

  /** The commit index, capped at the proposals sent to this follower. */
  get #committed(): number {
    return Math.min(this.#core.commitIndex, this.progress.nextIndex - 1)
  }

  #tellCommitted(): number {
    this.progress.toldCommit(this.#committed)
    return this.#committed
  }

  #sendSnapshot(): void {
    this.#phase = 'snapshot'
    this.#session?.send({ kind: 'SNAP' })
    if (this.progress.state === 'snapshot') return
    this.progress.becomeSnapshot()
    this.#core.emit({ type: 'sendSnapshot', to: this.progress.id })
  }

  #advance(from: Phase, to: Phase): void {
    assert(this.#phase === from, 'a session goes through its phases in order', { phase: this.#phase, to })
    this.#phase = to
  }
}
