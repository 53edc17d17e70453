// Runs the queue model in the client, on any store, with optimistic transactions. Among clients that race for a
// queue, the one with the fewest reads would always win. So a loser draws a ticket, a key under `turns/`, and all
// clients take turns while there are tickets. Tickets only make it fair: the conditions make it safe.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { deleteKey } from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import { type CallOptions, type KeyValue, limitsOf } from '../../../../core/contracts/store.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { Backend, CommitLimits, Effects, KeyStore, KeyView, JobWorld } from './backend.ts'
import { readRemotely } from './remote-view.ts'

/** A client that keeps its turn for this long, and for this many polls by others, is taken to be stalled or dead. */
export const maxTurn = { ms: 200, polls: 10 }
const maxPollMs = 50
const maxTickets = 8
const headKey = /^\/althing\/queues\/[^/]+\/head$/

export class RemoteBackend implements Backend {
  readonly limits: CommitLimits
  readonly #store: KeyStore
  readonly #world: JobWorld
  #id: string | undefined

  constructor(store: KeyStore, world: JobWorld) {
    this.limits = limitsOf(store.capabilities)
    this.#store = store
    this.#world = world
  }

  async commit<Result extends Effects>(
    evaluate: (view: KeyView) => Result,
    options: CallOptions,
  ): Promise<{ result: Result; revision: number }> {
    const evaluateWithTickets = (view: KeyView): { result: Result; isContended: boolean } => {
      const result = evaluate(view)
      return { result, isContended: ticketsIn(view, result).length > 0 }
    }
    let tickets: string[] = []
    try {
      for (;;) {
        const { result, isContended } = await readRemotely(this.#store, evaluateWithTickets, options)
        if (result.then.length === 0) return { result, revision: 0 }
        // Commit if nobody waits, or if this client has waited for its turn. It deletes its tickets too, if they fit.
        if (!isContended || tickets.length > 0) {
          const fits = result.then.length + tickets.length <= this.limits.txnOperationsMax
          const then = fits ? [...result.then, ...tickets.map(deleteKey)] : result.then
          const { succeeded, revision } = await this.#store.txn({ compare: result.compare, then }, options)
          if (succeeded && fits) tickets = []
          if (succeeded) return { result, revision }
        }
        const id = (this.#id ??= randomId(this.#world))
        const prefixes = ticketPrefixes(result)
        tickets = [...new Set([...tickets, ...prefixes.map((turns) => turns + id)])]
        // If this fails, the next read or commit reports the reason, and with the right outcome.
        await this.#awaitTurn(prefixes, id, options).catch(() => {})
      }
    } finally {
      if (tickets.length > 0) await this.#store.txn({ then: tickets.map(deleteKey) }, options).catch(() => {})
    }
  }

  /** Draws a ticket for each queue, and polls until it is the oldest. It deletes the ticket of a stalled client. */
  async #awaitTurn(prefixes: readonly string[], id: string, options: CallOptions): Promise<void> {
    const { clock } = this.#world
    const reads = prefixes.map((turns) => ({ op: 'range', ...prefixRange(turns) }) as const)
    const empty = new Uint8Array()
    let writes: Effects['then'] = prefixes.map((turns) => ({ op: 'put', key: turns + id, value: empty }))
    for (let turn = { revision: 0, sinceMs: 0, polls: 0 }; ; turn.polls++) {
      const { replies } = await this.#store.txn({ then: [...writes, ...reads] }, options)
      const drawn = replies
        .flatMap((reply) => (reply.op === 'range' ? reply.kvs : []))
        .sort((a, b) => a.createRevision - b.createRevision)
      const ahead = drawn.findIndex(({ key }) => key.endsWith(id))
      if (ahead <= 0) return
      const { createRevision: revision, key } = drawn[0] as KeyValue
      if (revision !== turn.revision) turn = { revision, sinceMs: clock.monotonicMs(), polls: 0 }
      const waitedMs = clock.monotonicMs() - turn.sinceMs
      const isOldestStalled = waitedMs > maxTurn.ms && turn.polls > maxTurn.polls
      writes = isOldestStalled ? [deleteKey(key)] : []
      // Poll less often the more tickets are ahead, and the longer the current turn has lasted.
      await pause(this.#world, Math.min(maxPollMs, 2 * ahead - 1 + waitedMs / 8))
    }
  }
}

/** Returns the keys of the tickets for the queues that these effects read. */
export function ticketsIn(view: KeyView, effects: Effects): string[] {
  return ticketPrefixes(effects).flatMap((turns) =>
    view.scan(turns, prefixRange(turns).end, maxTickets).map(({ key }) => key),
  )
}

/** Every change of a queue has a condition on its `head` key. The queue's tickets are beside that key. */
function ticketPrefixes({ compare }: Effects): string[] {
  return compare
    .filter(({ key }) => headKey.test(key))
    .slice(0, maxTickets)
    .map(({ key }) => key.replace(/head$/, 'turns/'))
}
