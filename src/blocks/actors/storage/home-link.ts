import { detached } from '../../../core/base/async-context.ts'
import { Batcher } from '../../../core/base/batcher.ts'
import { createDeferred, type Deferred } from '../../../core/base/deferred.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { limitsOf, type Store, type TxnReply, type TxnRequest } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { sizeOf } from '../homes/mover-link.ts'

type Access = 'read' | 'write'

interface Entry extends Required<TxnRequest> {
  readonly reply: Deferred<TxnReply>
}

/** A host accepts no new work for a home that has not answered for this long, so that its backlog leaves room for the others. */
export const stallMs = 1_000

/** Longer than any pause between retries. After it, nothing is waiting for the home. */
const forgetMs = 2_000

function silence() {
  return { inFlight: 0, sinceMs: Infinity, endedMs: 0 }
}

/** A host's connection to one home. Concurrent transactions of different partitions share a round trip. */
export class HomeLink {
  readonly store: Store
  /** The newest that this host has seen. A replica that has reached it is current for the host's partitions. */
  revision = 0
  readonly #world: World
  readonly #reads: Batcher<Entry>
  readonly #writes: Batcher<Entry>
  /** Kept apart, because a server that waits for its replicas still answers reads. */
  readonly #silences = { read: silence(), write: silence() }

  constructor(world: World, store: Store) {
    this.store = store
    this.#world = world
    this.#reads = this.#batcher('read', 4)
    this.#writes = this.#batcher('write', 2)
  }

  get isStalled(): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    const isLong = ({ inFlight, sinceMs, endedMs }: ReturnType<typeof silence>): boolean =>
      nowMs - sinceMs > stallMs && (inFlight > 0 || nowMs - endedMs < forgetMs)
    return isLong(this.#silences.read) || isLong(this.#silences.write)
  }

  /** Call it for each claim, write and tell, before anything depends on it. */
  saw(revision: number): void {
    this.revision = Math.max(this.revision, revision)
  }

  /** It must be safe to apply twice, and independent of the others in flight. */
  txn({ compare = [], then = [], else: otherwise = [] }: TxnRequest): Promise<TxnReply> {
    const reply = createDeferred<TxnReply>()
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
        const over = entries.findIndex(
          ({ compare, then }) => (left -= Math.max(compare.length, then.length)) < 0,
        )
        return over < 0 ? entries.length : Math.max(1, over)
      },
      defer: (start) => detached(() => this.#world.timers.immediate(start)),
      run: async (entries) => {
        const alone = entries.length === 1 ? entries : await this.#together(entries, access)
        await Promise.all(
          alone.map(({ reply, ...request }) =>
            this.timed(this.store.txn(request), access).then(reply.resolve, reply.reject),
          ),
        )
      },
    })
  }

  /** Returns those that must be sent alone. */
  async #together(entries: readonly Entry[], access: Access): Promise<readonly Entry[]> {
    const compare = [...new Set(entries.flatMap((entry) => entry.compare))]
    let whole: TxnReply
    try {
      whole = await this.timed(this.store.txn({ compare, then: entries.flatMap(({ then }) => then) }), access)
    } catch (error) {
      if (isRefusal(error)) return entries
      for (const { reply } of entries) reply.reject(error)
      return []
    }
    if (!whole.succeeded) return entries
    const rest = [...whole.replies]
    return entries.filter(({ then, reply }) => {
      const replies = rest.splice(0, then.length)
      const isCut = replies.some((each, index) => {
        const asked = then[index]
        return each.op === 'range' && asked?.op === 'range' && each.more && each.kvs.length !== asked.limit
      })
      if (!isCut) reply.resolve({ ...whole, replies })
      return isCut
    })
  }
}

/** The store has answered, and would answer the same again. */
export function isRefusal(error: unknown): boolean {
  const { code, retryable, outcome } = asAlthingError(error)
  return !retryable && outcome !== 'unknown' && code !== 'session-expired'
}
