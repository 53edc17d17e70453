import { detached } from '../../../core/base/async-context.ts'
import { Batcher } from '../../../core/base/batcher.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { limitsOf, type Store, type TxnReply, type TxnRequest } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { sizeOf } from '../homes/mover-link.ts'

type Access = 'read' | 'write'

interface Entry extends Required<TxnRequest> {
  readonly reply: PromiseWithResolvers<TxnReply>
}

/** A host takes no new work for a home that is silent for this long, so that its backlog leaves room for others. */
export const stallMs = 1_000

/** Longer than any pause between retries. After this time without a call, nothing is waiting for the home. */
const forgetMs = 2_000
/** How many batches may be in flight at once. */
const maxInFlight = { reads: 4, writes: 2 }

/** Tracks unanswered calls: `sinceMs` is when the wait for an answer began, and `endedMs` when a call last ended. */
function silence() {
  return { inFlight: 0, sinceMs: Infinity, endedMs: 0 }
}

/** A host's connection to one home (a store of actors). Transactions of different partitions share round trips. */
export class HomeLink {
  readonly store: Store
  /** The newest revision that this host has seen. A replica that has reached it is current for its partitions. */
  revision = 0
  readonly #world: World
  readonly #reads: Batcher<Entry>
  readonly #writes: Batcher<Entry>
  /** Tracked separately, because a server that waits for its replicas still answers reads. */
  readonly #silences = { read: silence(), write: silence() }

  constructor(world: World, store: Store) {
    this.store = store
    this.#world = world
    this.#reads = this.#batcher('read', maxInFlight.reads)
    this.#writes = this.#batcher('write', maxInFlight.writes)
  }

  get isStalled(): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    const isLong = ({ inFlight, sinceMs, endedMs }: ReturnType<typeof silence>): boolean =>
      nowMs - sinceMs > stallMs && (inFlight > 0 || nowMs - endedMs < forgetMs)
    return isLong(this.#silences.read) || isLong(this.#silences.write)
  }

  /** Raises `revision`. Call it for each claim, write and tell, before anything depends on that. */
  saw(revision: number): void {
    this.revision = Math.max(this.revision, revision)
  }

  /** Sends a transaction, perhaps merged with others. It must be safe to apply twice, and independent of them. */
  txn({ compare = [], then = [], else: otherwise = [] }: TxnRequest): Promise<TxnReply> {
    const reply = Promise.withResolvers<TxnReply>()
    const batcher = then.every(({ op }) => op === 'range') ? this.#reads : this.#writes
    batcher.add({ compare, then, else: otherwise, reply })
    return reply.promise
  }

  /** Notes whether the home answers this call. */
  async timed<T>(call: Promise<T>, access: Access = 'write'): Promise<T> {
    const { clock } = this.#world
    let isAnswered = true
    const state = this.#silences[access]
    state.inFlight++
    state.sinceMs = Math.min(state.sinceMs, clock.monotonicMs())
    try {
      return await call
    } catch (error) {
      isAnswered = isRefusal(error)
      throw error
    } finally {
      state.inFlight--
      state.endedMs = clock.monotonicMs()
      if (isAnswered) state.sinceMs = state.inFlight > 0 ? state.endedMs : Infinity
    }
  }

  #batcher(access: Access, lanes: number): Batcher<Entry> {
    const { txnOperationsMax, txnBytesMax } = limitsOf(this.store.capabilities)
    return new Batcher({
      lanes,
      bytesMax: txnBytesMax / 2,
      bytesOf: ({ then }) => then.reduce((sum, each) => sum + sizeOf(each), 0),
      maxCount(entries) {
        let left = txnOperationsMax
        for (const [index, { compare, then }] of entries.entries()) {
          left -= Math.max(compare.length, then.length)
          if (left < 0) return Math.max(1, index)
        }
        return entries.length
      },
      defer: (start) => detached(() => this.#world.timers.immediate(start)),
      run: async (entries) => {
        const alone = entries.length === 1 ? entries : await this.#sendTogether(entries, access)
        await Promise.all(
          alone.map(({ reply, ...request }) =>
            this.timed(this.store.txn(request), access).then(reply.resolve, reply.reject),
          ),
        )
      },
    })
  }

  /** Sends the entries as one transaction. Returns those that must be sent again alone. */
  async #sendTogether(entries: readonly Entry[], access: Access): Promise<readonly Entry[]> {
    const compare = [...new Set(entries.flatMap((entry) => entry.compare))]
    let merged: TxnReply
    try {
      merged = await this.timed(
        this.store.txn({ compare, then: entries.flatMap(({ then }) => then) }),
        access,
      )
    } catch (error) {
      if (isRefusal(error)) return entries
      for (const { reply } of entries) reply.reject(error)
      return []
    }
    if (!merged.succeeded) return entries
    const rest = [...merged.replies]
    return entries.filter(({ then, reply }) => {
      const replies = rest.splice(0, then.length)
      // The merged reply may have reached the store's size limit, which cuts a range short.
      const isTruncated = replies.some((each, index) => {
        const operation = then[index]
        return (
          each.op === 'range' && operation?.op === 'range' && each.more && each.kvs.length !== operation.limit
        )
      })
      if (!isTruncated) reply.resolve({ ...merged, replies })
      return isTruncated
    })
  }
}

/** True if the store has answered with an error, and would give the same one again. */
export function isRefusal(error: unknown): boolean {
  const { code, retryable, outcome } = asAlthingError(error)
  return !retryable && outcome !== 'unknown' && code !== 'session-expired'
}
