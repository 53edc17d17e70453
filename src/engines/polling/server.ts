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
  /** Unbatched calls in flight. More wait in the client, so that they do not delay writes and watches. Default 1,024. */
  readonly maxCalls?: number
  /** A call would have to wait for a connection. */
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
  /** Called once the subscription is established. `mute` suspends or resumes it; after resuming, this is called again. */
  listening(mute?: (isMuted: boolean) => void): void
  /** Called for each notification. A change notification only signals that something has changed. */
  heard(message: Uint8Array): void
  /** Called when the subscription is lost. */
  broken(cause?: unknown): void
}

/** The commands of the store, as one server knows them. Each may be repeated: it is one attempt, and the caller makes the next. */
export interface ServerCommands<Call, Answer, Command, Reply> {
  /** Changes. The server recognises a repeated batch by its number. */
  readonly writes: Batches<Command, Reply, Call, Answer>
  /** Reads of one key each, as the store is now. */
  readonly gets: Batches<ByteString, RangeReply, Call, Answer>
  /** Messages for all who listen. A batch is sent once. */
  readonly broadcasts: Batches<Outgoing, unknown, Call, Answer>
  /** Copies what it needs: the caller may change its buffers afterwards. */
  commandOf(mutation: ServerMutation): Command
  /** Throws what the server refuses. */
  txnReplyOf(reply: Reply, txn: TxnMutation): TxnReply
  /** The lease that was granted, or the revision at which one was revoked. Throws what the server refuses. */
  numberOf(reply: Reply): number
  readTxn(txn: TxnMutation, attempt: Attempt): Promise<TxnReply>
  /** `maxBytes`: of the reply. Default: `storeLimits.rangeReplyBytesMax`. */
  range(request: RangeRequest, attempt: Attempt, maxBytes?: number): Promise<RangeReply>
  /** Resolves with the time that each lease has, 0 where there is no such lease. */
  keepAlive(leases: readonly LeaseId[], attempt: Attempt): Promise<readonly number[]>
  leases(attempt: Attempt, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]>
  /** Resolves with the compact revision. */
  compact(revision: number, attempt: Attempt): Promise<number>
  history(query: HistoryQuery, attempt: Attempt): Promise<HistoryPage>
  /** Ends leases whose time is over. Resolves with the milliseconds until the next one is, where that is known. */
  endLeases(attempt: Attempt): Promise<number | undefined>
  /** Compacts and clears one step of the history. Resolves with whether there is more to clear. */
  shortenHistory(bounds: HistoryBounds, attempt: Attempt): Promise<boolean>
}

/** A message for one address, or for all who listen. */
export interface Outgoing {
  readonly bytes: Uint8Array
  readonly to: string | undefined
}

export type ServerMutation = Exclude<StoreMutation, { type: 'compact' | 'closeSession' }>

/** How requests that wait together become one call. */
export interface Batches<Request, Reply, Call, Answer> {
  bytesOf(request: Request): number
  /** `number` grows with each batch; a repeat has the number it had, and is told to be one. */
  callOf(requests: readonly Request[], number: number, isRepeat: boolean): Call
  /** Of the first requests, in their order: at least one. What is not answered was not looked at. */
  repliesOf(answer: Answer, requests: readonly Request[]): readonly Reply[]
}

export interface HistoryQuery {
  readonly ranges: readonly KeyRange[]
  /** The events after this revision are asked for. */
  readonly after: number
  /** Wants the version before each event. */
  readonly previous: boolean
  /** The name of the history that this client was told of; see {@link HistoryPage.epoch}. */
  readonly epoch: string
}

/** Events in the order of revision and key: whole revisions, at least one where there is one. */
export interface HistoryPage {
  readonly events: readonly HistoryEvent[]
  /** All events of the ranges up to here are in the page, or were before it. */
  readonly upTo: number
  readonly newest: number
  readonly compactRevision: number
  /** Events up to here may be missing: those between it and the compact revision are still whole. */
  readonly purgedRevision: number
  /** The server has skipped the revisions between each pair. Any change that had one of them is lost. */
  readonly gaps?: readonly (readonly [from: number, to: number])[] | undefined
  /** A server that can lose acknowledged changes goes on under another name afterwards. Absent: it has no names. */
  readonly epoch?: string
  /** The last revision that the histories of both names share; absent where nothing was lost. */
  readonly lostAfter?: number | undefined
}

export interface HistoryEvent {
  readonly revision: number
  readonly event: WatchEvent
}
