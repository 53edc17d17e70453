import type { NodeId } from '../raft/types.ts'
import { attestedBy } from './attested.ts'
import { answerFetch, Fetch } from './fetch.ts'
import type { MessageOf, Position } from './messages.ts'
import type { Replica } from './replica.ts'
import { reachedBy } from './roster.ts'
import { sizeOf } from './slot-log.ts'

/**
 * Brings a PBFT replica up to date without the primary, and serves other replicas that catch up. One honest replica
 * that has executed a log proves it, so this needs only f + 1 equal digests, in any view.
 */
export class CatchUp {
  readonly #replica: Replica
  /** The index that f + 1 replicas had executed at the last heartbeat. Normally this one reaches it unaided. */
  #aheadIndex = 0
  readonly #answers = new Map<NodeId, readonly Position[]>()
  #fetch: Fetch | undefined
  /** The bytes served to each replica since the last heartbeat. */
  readonly #servedBytes = new Map<NodeId, number>()

  constructor(replica: Replica) {
    this.#replica = replica
  }

  get isFetching(): boolean {
    return this.#fetch !== undefined
  }

  /** Continues a fetch, or asks for digests if this replica has stayed behind f + 1 others for a whole heartbeat. */
  tick(): void {
    const replica = this.#replica
    const { executed, nowMs, options, roster } = replica
    this.#servedBytes.clear()
    const fetch = this.#fetch
    if (fetch && (fetch.end.index <= executed || nowMs - fetch.progressMs > options.electionTimeoutMs))
      this.#fetch = undefined
    const peerIndexes = [...replica.peers.values()].map(({ status }) => status.executed)
    const isBehind = this.#aheadIndex > executed
    this.#aheadIndex = reachedBy(roster.weak, peerIndexes)
    if (this.#fetch !== undefined) return this.#fetch.ask()
    if (!isBehind) return
    // // A lying peer may report too high an index, so ask about all of them.
    const indexes = [...new Set(peerIndexes)].filter((index) => index > executed && index <= this.#aheadIndex)
    replica.multicast({ kind: 'fetch-digests', indexes })
  }

  receiveFetchDigests(from: NodeId, { indexes }: MessageOf<'fetch-digests'>): void {
    const { log, executed } = this.#replica
    const positions = indexes.flatMap((index) => {
      const digest = index <= executed ? log.digestAt(index) : undefined
      return digest === undefined ? [] : { index, digest }
    })
    if (positions.length > 0) this.#replica.send(from, { kind: 'digests', positions })
  }

  receiveDigests(from: NodeId, { positions }: MessageOf<'digests'>): void {
    const replica = this.#replica
    this.#answers.set(from, positions)
    if (this.#fetch !== undefined || replica.isDiskBehind) return
    const [target] = attestedBy(replica.roster.weak, replica.committed, this.#answers)
    if (target === undefined) return
    this.#answers.clear()
    this.#fetch = new Fetch(replica, target, target.witnesses)
    this.#finish()
  }

  receiveFetch(from: NodeId, message: MessageOf<'fetch'>): void {
    const servedBytes = this.#servedBytes.get(from) ?? 0
    if (servedBytes >= this.#replica.options.inflightBytesMax) return
    const data = answerFetch(this.#replica, message)
    if (data === undefined) return
    this.#servedBytes.set(
      from,
      data.operations.reduce((sum, operation) => sum + sizeOf(operation), servedBytes),
    )
    this.#replica.send(from, data)
  }

  receiveData(message: MessageOf<'data'>): void {
    this.#fetch?.receive(message)
    this.#finish()
  }

  #finish(): void {
    const fetch = this.#fetch
    const missing = fetch?.missing
    if (fetch === undefined || missing === undefined) return
    this.#fetch = undefined
    this.#replica.write(missing)
    this.#replica.committed = fetch.end.index
  }
}
