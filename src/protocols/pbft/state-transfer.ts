import type { Message, NodeId, SnapshotMeta } from '../raft/types.ts'
import { type Attested, attestedBy } from './attested.ts'
import type { TransferMessage } from './authenticator.ts'
import { attest, startOf } from './journal.ts'
import type { MessageOf, Position } from './messages.ts'
import type { Replica } from './replica.ts'

type Chunk = Extract<Message, { type: 'installSnapshot' }>

/** The one replica whose snapshot chunks are currently accepted. */
interface Source {
  readonly id: NodeId
  /** The source has failed if it sends nothing by `silentMs`, or has not finished by `lateMs`. */
  silentMs: number
  readonly lateMs: number
}

/** A source's time for a whole snapshot, in election timeouts. It doubles once f + 1 sources have exceeded it. */
const transferTimeouts = 30

/** A sender resends a lost chunk after two seconds. Wait for that, since another source would start over. */
const maxPauseMs = 3_000

/**
 * PBFT's state transfer (TOCS section 6.2): fetches a snapshot when the others' logs no longer reach back to this
 * replica, and serves its own. The caller moves the bytes. A snapshot is kept only if f + 1 replicas attest it.
 */
export class StateTransfer {
  readonly #replica: Replica
  #source: Source | undefined
  #attempts = 0
  #lateAttempts = 0
  /** Since when this replica has made no progress, although an attested snapshot is ahead of it. */
  #stuck = { executed: -1, sinceMs: 0 }
  #vouched: Position | undefined
  /** When a transfer to each replica last started. */
  readonly #startedMs = new Map<NodeId, number>()

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Requests a snapshot if the log cannot catch up. `isFetching` is true while slots are being fetched. */
  tick(isFetching: boolean): void {
    const replica = this.#replica
    const { executed, nowMs, options, roster } = replica
    const attested = this.#attested()
    if (attested.length === 0 || executed !== this.#stuck.executed) {
      this.#stuck = { executed, sinceMs: nowMs }
      this.#source = undefined
      if (attested.length === 0) this.#lateAttempts = 0
      return
    }
    const holders = replica.countPeers(
      ({ status }) => status.logStart <= executed && status.executed > executed,
    )
    // While enough replicas still hold the missing slots, fetching those gets a chance first.
    const timeoutMs = (isFetching ? 3 : 1) * options.electionTimeoutMs
    const mayUseLog = holders >= roster.weak && nowMs - this.#stuck.sinceMs < timeoutMs
    if (this.#source === undefined && mayUseLog) return
    const { id } = this.#chooseSource(attested)
    replica.send(id, { kind: 'fetch-snapshot', after: executed })
  }

  receiveFetchSnapshot(from: NodeId, { after }: MessageOf<'fetch-snapshot'>): void {
    const replica = this.#replica
    if ((replica.snapshots.at(-1)?.index ?? 0) <= after) return
    const startedMs = this.#startedMs.get(from)
    if (startedMs !== undefined && replica.nowMs - startedMs < replica.options.electionTimeoutMs) return
    this.#startedMs.set(from, replica.nowMs)
    replica.emit({ type: 'sendSnapshot', to: from })
  }

  receive(message: TransferMessage): void {
    const replica = this.#replica
    if (!replica.keys.isStamped(message)) return
    if (message.type === 'installSnapshotReply') return replica.emit({ type: 'snapshotProgress', message })
    const { from, transferId, snapshot } = message
    // End an unwanted transfer, or its sender would never start one with a newer snapshot.
    if (from !== this.#source?.id || snapshot.index <= replica.executed)
      return this.#end(from, transferId, snapshot.index)
    if (!this.#attested().some(({ index }) => index === snapshot.index) && message.offset === 0)
      return this.#end(from, transferId, snapshot.index)
    this.#source.silentMs = replica.nowMs + Math.max(maxPauseMs, 2 * replica.options.electionTimeoutMs)
    replica.emit({ type: 'acceptSnapshot', message })
  }

  vouchesFor(snapshot: SnapshotMeta, contentDigest: Uint8Array): boolean {
    const claimed = attest(snapshot, contentDigest)
    const isAttested = this.#attested().some(({ digest }) => digest === claimed.digest)
    if (isAttested) this.#vouched = claimed
    else this.#source = undefined
    return isAttested
  }

  /** Returns whether the snapshot has replaced the state. */
  installed(from: NodeId, transferId: number, snapshot: SnapshotMeta): boolean {
    const replica = this.#replica
    if (this.#vouched?.index === snapshot.index) replica.attest(this.#vouched)
    this.#source = undefined
    this.#end(from, transferId, snapshot.index)
    if (snapshot.index <= replica.executed) return false
    const start = startOf(snapshot)
    const isInLog = replica.log.has(start)
    replica.log.startAt(start)
    if (!isInLog) replica.restartLog(snapshot)
    replica.emit({ type: 'compactLog', index: snapshot.index })
    return true
  }

  compacted(snapshot: SnapshotMeta, keepEntries: number, contentDigest: Uint8Array | undefined): void {
    const replica = this.#replica
    const { log } = replica
    if (contentDigest !== undefined) replica.attest(attest(snapshot, contentDigest))
    const slot = log.at(snapshot.index - keepEntries)
    if (slot === undefined) return
    log.startAt({ index: slot.index, digest: slot.digest, term: slot.operation.view })
    replica.emit({ type: 'compactLog', index: slot.index })
  }

  chunk(to: NodeId, fields: Pick<Chunk, 'transferId' | 'snapshot' | 'offset' | 'data' | 'done'>): Message {
    const { keys, id, view } = this.#replica
    return keys.stamp({ type: 'installSnapshot', from: id, to, term: view, round: 0, ...fields })
  }

  reply(to: NodeId, transferId: number, index: number, offset: number, installed: boolean): Message {
    const { keys, id, view } = this.#replica
    return keys.stamp({
      type: 'installSnapshotReply',
      from: id,
      to,
      term: view,
      round: 0,
      transferId,
      index,
      offset,
      installed,
    })
  }

  #end(to: NodeId, transferId: number, index: number): void {
    this.#replica.emit({ type: 'send', message: this.reply(to, transferId, index, 0, true), after: 0 })
  }

  #attested(): Attested[] {
    const { roster, executed, peers } = this.#replica
    return attestedBy(
      roster.weak,
      executed,
      [...peers.values()].map(({ id, status }) => [id, status.snapshots]),
    )
  }

  #chooseSource(attested: readonly Attested[]): Source {
    const { nowMs, options } = this.#replica
    const source = this.#source
    if (source !== undefined && nowMs < Math.min(source.silentMs, source.lateMs)) return source
    if (source !== undefined && nowMs >= source.lateMs) this.#lateAttempts++
    const witnesses = [...new Set(attested.flatMap((position) => position.witnesses))].sort((a, b) => a - b)
    const doublings = Math.floor(this.#lateAttempts / this.#replica.roster.weak)
    this.#source = {
      id: witnesses[this.#attempts++ % witnesses.length] as NodeId,
      silentMs: nowMs + 2 * options.electionTimeoutMs,
      lateMs: nowMs + transferTimeouts * options.electionTimeoutMs * 2 ** doublings,
    }
    return this.#source
  }
}
