import type { StoreSession, TxnReply } from '../../core/contracts/store.ts'
import type { MappedShard, ShardMap, TxnPart } from './model/shard-map.ts'

/** An ordered store's part of a session: the greatest revision seen, overall and per shard, and the handover count. */
export class SessionMarks {
  readonly #session: StoreSession
  readonly #time: string
  readonly #handovers: string

  constructor(session: StoreSession, { id }: ShardMap) {
    this.#session = session
    this.#time = `t${id}`
    this.#handovers = `h${id}`
  }

  get time(): number {
    return this.#session.get(this.#time)
  }

  get handovers(): number {
    return this.#session.get(this.#handovers)
  }

  /** The revision that a replica must have. `since` covers what the session did with keys before they moved here. */
  floorAt({ id, since }: MappedShard): number {
    return Math.max(since, this.#session.get(`s${id}`))
  }

  saw(map: ShardMap, part: TxnPart, reply: TxnReply): void {
    const revision = revisionSeen(part, reply)
    this.#session.raise(this.#time, revision)
    this.#session.raise(`s${part.shard.id}`, revision)
    this.#session.raise(this.#handovers, map.handovers)
  }
}

// Returns the revision that a reply has shown to the session. A get that finds its key shows only that key's revision,
// so other replicas need not be as current as this one. An eventual read may show changes above its own revision.
function revisionSeen({ txn }: TxnPart, { revision, replies }: TxnReply): number {
  let newest = 0
  for (const reply of replies)
    if (reply.op === 'range') for (const kv of reply.kvs) newest = Math.max(newest, kv.modRevision)
  const [only] = txn.then
  const isGet =
    txn.compare.length === 0 && txn.then.length === 1 && only?.op === 'range' && only.end === undefined
  return isGet && newest > 0 ? newest : Math.max(newest, revision)
}
