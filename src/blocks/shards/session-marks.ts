import type { StoreSession, TxnReply } from '../../core/contracts/store.ts'
import type { MappedShard, ShardMap, TxnPart } from './model/shard-map.ts'

/** What an ordered store keeps in a session: the greatest revision that it has seen, that of each shard, and the handovers that its map must know of. */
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

  /** What the session did with keys that have come to the shard since was before they came. */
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

/** A key that was found tells only of its own last change, so other copies need not be as far as this one. An eventual read may find changes above its revision. */
function revisionSeen({ txn }: TxnPart, { revision, replies }: TxnReply): number {
  let newest = 0
  for (const reply of replies)
    if (reply.op === 'range') for (const kv of reply.kvs) newest = Math.max(newest, kv.modRevision)
  const [only] = txn.then
  const isGet =
    txn.compare.length === 0 && txn.then.length === 1 && only?.op === 'range' && only.end === undefined
  return isGet && newest > 0 ? newest : Math.max(newest, revision)
}
