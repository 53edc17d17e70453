import { Backoff } from '../../core/base/backoff.ts'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { WatchBatch, WatchRequest } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { decodeWatchBatch } from '../../core/model/wire.ts'
import { WatchStream } from '../store/watch-stream.ts'
import type { EndpointPool } from './endpoint-pool.ts'
import { malformed, methods } from './protocol.ts'
import type { RpcConnection } from './rpc-connection.ts'
import { encodeWatchRequest } from './watch-request.ts'

/** How often an idle watch learns the store's revision, so that it does not resume from a compacted one. */
const progressMs = 10_000
/** A watch does not move to a connection with this many requests and watches. */
const crowdedRequests = 100
const retryRange = { minMs: 20, maxMs: 1_000 }

/** The errors that no retry can fix, on any node. */
export const lastingWatchFailures: ReadonlySet<string> = new Set([
  'invalid-argument',
  'permission-denied',
  'unauthenticated',
  'not-found',
  'incompatible-peer',
  'too-large',
  'corrupt',
])

/** The client's side of one watch. It subscribes at one node, and resumes from the next revision after any break. */
export class ClusterWatch {
  readonly stream: WatchStream
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #request: WatchRequest
  readonly #onEnded: () => void
  #connection: RpcConnection | undefined
  #requestId = 0
  /** Counts subscriptions, so that late replies to an earlier one are ignored. */
  #generation = 0
  #nextRevision: number | undefined
  #isCreated = false
  /** The parts received so far of a batch that arrives in several. */
  #parts: WatchBatch[] = []
  readonly #backoff: Backoff
  #retry: Timer | undefined

  constructor(world: World, pool: EndpointPool, request: WatchRequest, ended: () => void) {
    this.#world = world
    this.#pool = pool
    this.#backoff = new Backoff(world.random, retryRange)
    this.#request = request
    this.#nextRevision = request.fromRevision
    this.#onEnded = ended
    this.stream = new WatchStream(
      { resume: () => this.#subscribe(), stop: () => this.#stop() },
      request.signal,
    )
  }

  start(): void {
    this.#subscribe()
  }

  #subscribe(): void {
    if (this.stream.isEnded) return
    const generation = ++this.#generation
    const ready = this.#pool.leaderReady()
    if (ready !== undefined) {
      this.#subscribeAt(ready, generation)
      return
    }
    this.#pool.connectToLeader().then(
      (connection) => this.#subscribeAt(connection, generation),
      (error: unknown) => this.#failed(asAlthingError(error), generation),
    )
  }

  #subscribeAt(connection: RpcConnection, generation: number): void {
    if (this.stream.isEnded || generation !== this.#generation) return
    const { key, end, previous } = this.#request
    const body = encodeWatchRequest({
      key,
      ...(end === undefined ? {} : { end }),
      previous,
      fromRevision: this.#nextRevision,
      progressMs: Math.ceil(Math.min(progressMs, this.#request.progressMs ?? progressMs)),
    })
    this.#connection = connection
    this.#parts = []
    this.#requestId = connection.request(methods.watch, 0, 0, body, {
      more: (part) => this.#receive(part, generation),
      done: (error) =>
        this.#failed(
          error ?? new AlthingError('unavailable', 'the cluster node closed the watch stream'),
          generation,
        ),
    })
  }

  #receive(part: unknown, generation: number): void {
    if (generation !== this.#generation || this.stream.isEnded) return
    this.#backoff.reset()
    let batch: WatchBatch | undefined
    try {
      batch = this.#assemble(part)
    } catch (error) {
      this.stream.fail(asAlthingError(error))
      return
    }
    if (batch === undefined) return
    this.#nextRevision = batch.revision + 1
    // If the consumer is behind, cancel the watch at the node. It resumes from here once the consumer catches up.
    if (this.#isWanted(batch) && !this.stream.push(batch)) this.#unsubscribe()
    else if (batch.kind !== 'created' && generation === this.#generation) this.#moveToLeader()
  }

  /** Moves the watch to the leader. On a follower, it would make the leader announce every commit at once. */
  #moveToLeader(): void {
    const leader = this.#pool.ready()
    if (leader === undefined || leader === this.#connection || leader !== this.#pool.leaderReady()) return
    if (leader.isBusy || leader.requestsInFlight >= crowdedRequests) return
    this.#unsubscribe()
    this.#subscribe()
  }

  /** Collects the parts of a batch, each `[isLast, batch]`. Returns the batch once it is complete. */
  #assemble(part: unknown): WatchBatch | undefined {
    if (!Array.isArray(part) || typeof part[0] !== 'boolean') throw malformed('batch of watch events')
    const [isLast, wire] = part as [boolean, unknown]
    const batch = decodeWatchBatch(wire)
    if (isLast && this.#parts.length === 0) return batch
    this.#parts.push(batch)
    if (!isLast) return undefined
    const parts = this.#parts
    this.#parts = []
    return joinParts(parts, batch)
  }

  /** Whether to pass a batch on. The consumer gets progress only if it asked, and `created` only once. */
  #isWanted(batch: WatchBatch): boolean {
    if (batch.kind === 'progress') return this.#request.progressMs !== undefined
    if (batch.kind !== 'created') return true
    const isFirst = !this.#isCreated
    this.#isCreated = true
    return isFirst
  }

  #failed(error: AlthingError, generation: number): void {
    if (generation !== this.#generation || this.stream.isEnded) return
    this.#generation++
    if (this.#connection !== undefined) {
      if (error.code === 'unavailable') this.#pool.avoid(this.#connection)
      else if (error.code === 'not-member' || error.code === 'node-failed')
        this.#pool.distrust(this.#connection)
    }
    this.#connection = undefined
    if (lastingWatchFailures.has(error.code)) {
      this.stream.fail(error)
      return
    }
    this.#retry = this.#world.timers.after(this.#backoff.nextMs(), () => this.#subscribe())
  }

  #unsubscribe(): void {
    this.#generation++
    this.#connection?.cancel(this.#requestId)
    this.#connection = undefined
  }

  #stop(): void {
    this.#unsubscribe()
    this.#retry?.cancel()
    this.#onEnded()
  }
}

/** Joins the parts of one batch. `last` is the final part, and all must share its kind and revision. */
function joinParts(parts: readonly WatchBatch[], last: WatchBatch): WatchBatch {
  if (parts.some(({ kind, revision }) => kind !== last.kind || revision !== last.revision))
    throw malformed('batch of watch events with mismatched fragments')
  if (last.kind === 'events')
    return { ...last, events: parts.flatMap((part) => (part.kind === 'events' ? part.events : [])) }
  if (last.kind === 'resync')
    return { ...last, kvs: parts.flatMap((part) => (part.kind === 'resync' ? part.kvs : [])) }
  throw malformed('fragment of a batch of watch events')
}
