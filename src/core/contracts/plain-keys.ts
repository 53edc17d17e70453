import type { CallOptions, WriteOptions } from './store.ts'

/**
 * Native keys of the server, outside the versioned store, for caches, rate limits and web sessions. The
 * server expires them and keeps no history. They are split into partitions. A write is atomic within its
 * partition, and a retry applies once.
 */
export interface PlainKeys {
  readonly partitions: number
  /** Whether the server may evict any key before it expires, to free memory. */
  readonly mayEvict: boolean
  /** Returns the partition to which a string hashes. */
  partitionOf(text: string): number
  /** Reads a key. Returns `undefined` if it does not exist. */
  get(partition: number, key: string, options?: CallOptions): Promise<PlainValue | undefined>
  /**
   * Applies the steps atomically, or returns `undefined` if a condition fails. Conditions come first. With
   * several partitions, the fence check is not atomic with the write.
   */
  write(
    partition: number,
    steps: readonly PlainStep[],
    options?: WriteOptions,
  ): Promise<PlainReply | undefined>
  /** Returns up to `limit` members of the set stored at `key`, those that expire soonest first. */
  members(partition: number, key: string, limit: number, options?: CallOptions): Promise<readonly string[]>
  /** Returns whether the set at `key` contains `member`. */
  hasMember(partition: number, key: string, member: string, options?: CallOptions): Promise<boolean>
  /**
   * Takes tokens from a rate limit's token bucket, which refills by the server's clock. A retried call may
   * take them twice.
   */
  take(key: string, request: TokenRequest, options?: CallOptions): Promise<TakenTokens>
  /**
   * Scans all keys of the server. Each matching key that exists for the whole scan is yielded at least once.
   * `onMore` is called whenever a server needs a further step.
   */
  scan(prefix: string, options?: CallOptions, onMore?: () => void): AsyncIterable<PlainPage>
  /** Returns the latest notification revision and fencing token of each partition. */
  heads(options?: CallOptions): Promise<readonly { readonly noticed: number; readonly token: number }[]>
  /** Subscribes to notifications until the connection breaks. Returns a function that unsubscribes. */
  listen(events: { listening(): void; heard(notices: PlainNotices): void; broken(): void }): () => void
}

export interface PlainValue {
  /** The value's revision. Revisions increase with each write to the partition. */
  readonly revision: number
  readonly value: string
}

export type PlainStep =
  /** Requires the key to have this revision. Revision 0 requires it not to exist. */
  | { readonly op: 'expect'; readonly key: string; readonly revision: number }
  | { readonly op: 'expectMember' | 'removeMember'; readonly key: string; readonly value: string }
  /** A `put` with an infinite `ttlMs` never expires. */
  | { readonly op: 'put' | 'addMember'; readonly key: string; readonly value: string; readonly ttlMs: number }
  | { readonly op: 'expire'; readonly key: string; readonly ttlMs: number }
  | { readonly op: 'delete'; readonly key: string }
  /** Sends one line to all listeners. */
  | { readonly op: 'notify'; readonly value: string }
  | { readonly op: 'nextToken' }

/**
 * The reply to a write of plain keys: the revision, followed by one result for each `delete` (the number of
 * keys deleted) and `nextToken` (a fencing token), in request order.
 */
export type PlainReply = readonly [revision: number, ...results: number[]]

export interface PlainPage {
  readonly partition: number
  readonly keys: readonly string[]
}

export interface PlainNotices {
  readonly partition: number
  /** The previous notification's revision. A listener that did not receive that one has missed notifications. */
  readonly after: number
  readonly notices: readonly PlainValue[]
}

export interface TokenRequest {
  readonly calls: number
  readonly everyMs: number
  readonly wanted: number
  /**
   * `'all'` takes `wanted` tokens or none. `'force'` always takes them, overdrawing the bucket by at most its
   * size, or returns them if `wanted` is negative. Default: as many as there are.
   */
  readonly mode?: 'all' | 'force'
  /** Unused tokens to return to the bucket first. They are returned only if the bucket still matches `state`. */
  readonly unused: number
  readonly state: number
}

export interface TakenTokens {
  readonly taken: number
  readonly left: number
  readonly state: number
}
