import type { ByteString } from '../../core/base/bytes.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type {
  KeyRange,
  LeaseId,
  LeaseStatus,
  RangeReply,
  RangeRequest,
  TxnReply,
  WatchEvent,
} from '../../core/contracts/store.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { StoreMutation } from '../../core/model/types.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import type { Attempt } from './calls.ts'
import type { StoreHealth } from '../../core/contracts/store-health.ts'

/**
 * A connection to a server that runs transactions itself and can notify its clients, such as PostgreSQL or
 * Redis. `PollingStore` adds batching, watches, lease expiry and compaction. `Call` is the request type (a
 * script or statement), and `Answer` is the response type.
 */
export interface ServerConnection<Call, Answer> {
  /** The most unbatched calls in flight. Others wait in the client, so as not to delay writes. Default: 1,024. */
  readonly maxCalls?: number
  /** Whether a call would have to wait for a connection. */
  readonly isFull?: boolean
  /** @internal */
  health?: StoreHealth | undefined
  /** The store's name, for log messages. */
  readonly name: string
  /**
   * Sends one call, built with `attempt.send(compose)` once the connection is ready. On failure, it resets
   * `attempt.wasSent` to false if the call certainly had no effect.
   */
  run(compose: () => Call, attempt: Attempt): Promise<Answer>
  /** Converts an error from the client library or the server to an `AlthingError`. */
  errorOf(error: unknown): AlthingError
  /**
   * Subscribes to store changes or broadcasts on a dedicated connection. Returns a function that
   * unsubscribes. With an `address`, it also hears the broadcasts sent to that address.
   */
  listen(topic: Topic, events: ListenerEvents, address?: string): () => void
  close(): Promise<void>
}

export type Topic = 'changes' | 'broadcasts'

export interface ListenerEvents {
  /** Called once subscribed. `mute` suspends or resumes the subscription, and this is called again after resuming. */
  listening(mute?: (isMuted: boolean) => void): void
  /** Called for each notification. A change notification only signals that something has changed. */
  heard(message: Uint8Array): void
  /** Called when the subscription is lost. */
  broken(cause?: unknown): void
}

/** The store's commands for one kind of server. Each method makes one attempt, and is safe to retry. */
export interface ServerCommands<Call, Answer, Command, Reply> {
  /** Writes. The server recognises a retried batch by its number. */
  readonly writes: Batches<Command, Reply, Call, Answer>
  /** Reads of single keys at the current revision. */
  readonly gets: Batches<ByteString, RangeReply, Call, Answer>
  /** Broadcast messages. Their batches are never retried. */
  readonly broadcasts: Batches<Outgoing, unknown, Call, Answer>
  /** Encodes a mutation. It copies the data, since the caller may reuse its buffers. */
  commandOf(mutation: ServerMutation): Command
  /** Decodes a transaction's reply. Throws if the server refused it. */
  txnReplyOf(reply: Reply, txn: TxnMutation): TxnReply
  /** Decodes the id of a granted lease, or the revision of a revocation. Throws if the server refused. */
  numberOf(reply: Reply): number
  readTxn(txn: TxnMutation, attempt: Attempt): Promise<TxnReply>
  /** `maxBytes` limits the reply. Default: `storeLimits.rangeReplyBytesMax`. */
  range(request: RangeRequest, attempt: Attempt, maxBytes?: number): Promise<RangeReply>
  /** Renews the leases. Resolves with the TTL of each, or 0 for a lease that does not exist. */
  keepAlive(leases: readonly LeaseId[], attempt: Attempt): Promise<readonly number[]>
  leases(attempt: Attempt, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]>
  /** Resolves with the compact revision. */
  compact(revision: number, attempt: Attempt): Promise<number>
  history(query: HistoryQuery, attempt: Attempt): Promise<HistoryPage>
  /** Ends the expired leases. Resolves with the milliseconds until the next expiry, if that is known. */
  endLeases(attempt: Attempt): Promise<number | undefined>
  /** Compacts and purges one step of the history. Resolves with whether there is more to purge. */
  shortenHistory(bounds: HistoryBounds, attempt: Attempt): Promise<boolean>
}

/** A broadcast message for one address, or for all listeners. */
export interface Outgoing {
  readonly bytes: Uint8Array
  readonly to: string | undefined
}

export type ServerMutation = Exclude<StoreMutation, { type: 'compact' | 'closeSession' }>

/** Turns a batch of requests into one call, and the call's answer into replies. */
export interface Batches<Request, Reply, Call, Answer> {
  bytesOf(request: Request): number
  /** `number` grows with each batch. A retry keeps its number, and sets `isRepeat`. */
  callOf(requests: readonly Request[], number: number, isRepeat: boolean): Call
  /** The replies to the first requests, in order and at least one. The server has not run the other requests. */
  repliesOf(answer: Answer, requests: readonly Request[]): readonly Reply[]
  /**
   * Sends a lone read at once, without the cost of a batch, or returns `undefined`. If that fails in any way, the
   * request is repeated in a batch.
   */
  readAlone?(request: Request): Promise<Reply> | undefined
}

export interface HistoryQuery {
  readonly ranges: readonly KeyRange[]
  /** The query returns the events after this revision. */
  readonly after: number
  /** Whether each event includes the key's previous version. */
  readonly previous: boolean
  /** The history that this client has seen; see {@link HistoryPage.epoch}. */
  readonly epoch: string
}

/** Events ordered by revision and key. A page holds whole revisions, and at least one if any matches. */
export interface HistoryPage {
  readonly events: readonly HistoryEvent[]
  /** This page and earlier ones hold all events of the ranges up to this revision. */
  readonly upTo: number
  readonly newest: number
  readonly compactRevision: number
  /** Events up to this revision may be gone. Later ones are still there, even if they are compacted. */
  readonly purgedRevision: number
  /** The server has skipped the revisions between each pair. Any change that had one of them is lost. */
  readonly gaps?: readonly (readonly [from: number, to: number])[] | undefined
  /** The history's name, which changes after a possible loss of acknowledged writes. Some servers have none. */
  readonly epoch?: string
  /** The last revision that the old and new epochs share. Absent if nothing was lost. */
  readonly lostAfter?: number | undefined
}

export interface HistoryEvent {
  readonly revision: number
  readonly event: WatchEvent
}
