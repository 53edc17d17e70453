import type { ByteString } from '../base/bytes.ts'
import type { Blobs } from './blobs.ts'
import type { AlthingError } from './errors.ts'
import type { JobStore } from './job-store.ts'
import type { Log } from './log.ts'
import type { PlainKeys } from './plain-keys.ts'
import type { ShardAdmin } from './shards.ts'
import type { ThreadEntry } from './world.ts'

/**
 * The store contract: revisioned keys, transactions, leases, watches (the data model of etcd v3). Narrow on purpose; the
 * typed client and all recipes are written once, above it. The rules of behaviour stand in `docs/guides/store.md` and are
 * the same on every engine except where {@link StoreCapabilities} says otherwise.
 *
 * Every method rejects with an `AlthingError`; a mutating one with `outcome` set. An argument outside its bounds rejects with
 * `invalid-argument` or `too-large` before anything is changed. Every waiting call takes a `signal` (-> `aborted`) and a
 * `timeoutMs` (-> `timeout`); without one the engine's default (5000) holds, so that no call hangs for ever.
 */
export interface Store {
  readonly capabilities: StoreCapabilities
  /** Reads keys at one revision. Linearizable unless asked otherwise. */
  range(request: RangeRequest, options?: ReadOptions): Promise<RangeReply>
  /**
   * Compares, then applies one of two lists of operations, atomically and at one revision. Linearizable. A transaction without `put` and `delete` is a read of any
   * node, and may be asked to be `serializable` as such (`invalid-argument` for another).
   */
  txn(request: TxnRequest, options?: TxnOptions): Promise<TxnReply>
  /** Grants a lease of `ttlMs` (bounds: {@link storeLimits}). */
  grantLease(request: GrantLeaseRequest, options?: CallOptions): Promise<LeaseGrant>
  /** Starts the lease's time anew. `lease-not-found` when it has expired. The time counts from some moment between call and reply. */
  keepLeaseAlive(lease: LeaseId, options?: CallOptions): Promise<LeaseGrant>
  /**
   * Starts the time of many leases anew with one call; the results are in the order asked for, each a grant, or the error that {@link Store.keepLeaseAlive} of it would reject with. At most 1,000
   * leases (`too-large`). Absent where the engine has no such call.
   */
  keepLeasesAlive?(
    leases: readonly LeaseId[],
    options?: CallOptions,
  ): Promise<readonly (LeaseGrant | AlthingError)[]>
  /** Ends the lease and deletes its keys in one revision. `lease-not-found` when there is none. */
  revokeLease(lease: LeaseId, options?: CallOptions): Promise<{ readonly revision: number }>
  /** All leases with their keys, in the order of their ids. Very many are read in several steps, each of which shows its own moment. */
  leases(options?: ReadOptions): Promise<readonly LeaseStatus[]>
  /** Forgets versions older than `revision` (a version that is still current at it stays). Reads below then fail with `compacted`. */
  compact(revision: number, options?: CallOptions): Promise<{ readonly compactRevision: number }>
  /** Events of a range, in order. See {@link Watch}. Returns at once. */
  watch(request: WatchRequest): Watch
  /** True where this client may have signed in, so that its role may allow only some keys. */
  readonly hasRole?: boolean
  /** Names or IP addresses of the servers that this client dials. Blocks that open a port listen on the local address that leads there. */
  readonly serverHosts?: readonly string[] | undefined
  /** Where the engine can renew leases from a thread of its own, which a blocked event loop cannot stop. */
  readonly renewal?: RenewalSource
  /** Where the engine can pass messages on without storing them. */
  readonly broadcast?: Broadcast
  /** Where the engine has expiring keys without history. For Althing's own blocks. */
  readonly plainKeys?: PlainKeys
  /** Where the engine keeps topics too. Every call gives a log of its own, which the caller closes before the store. */
  openLog?(): Promise<Log>
  /** Where the engine runs queues itself. The caller closes what it gets before the store. */
  openJobs?(): Promise<JobStore>
  /** Where the engine keeps blobs too. Every call gives a client of its own, which the caller closes before the store. */
  openBlobs?(): Promise<Blobs>
  /** Where the engine can hold sharded stores. The caller closes what it gets before the store. */
  openShards?(): Promise<ShardAdmin>
  /** Where writes of one key can conflict: all versions that no later write has replaced. */
  siblings?(key: ByteString, options?: ReadOptions): Promise<Siblings<Uint8Array>>
  /** Ends watches and calls under way (`closed`). Idempotent. */
  close(): Promise<void>
}

/** The versions of a key that were written without knowledge of each other. */
export interface Siblings<Value> {
  /** Newest first. */
  readonly values: readonly Value[]
  /** A delete is among them too. */
  readonly hasDelete: boolean
  /** Give it to a write as `replaces`. */
  readonly context: string
}

/** Messages to every client of the store that listens at the moment. Each hears one at most once; one that is lost on the way is not sent again. */
export interface Broadcast {
  /** Resolves when the engine has taken the message, of as many bytes as a value may have (`too-large`). The sender hears it too, if it listens. */
  send(message: Uint8Array, options?: CallOptions): Promise<void>
  /**
   * Resolves when all that is sent from now on will be heard, with what ends it. A broken connection is made anew, and what was sent meanwhile is missed: the log says so. `hear` must not
   * throw. A cluster of NATS servers learns of a listener a moment later, so the first messages sent through another server may be missed.
   */
  listen(hear: (message: Uint8Array) => void, options?: CallOptions): Promise<() => void>
}

/** How to start a thread that renews leases of this store: `world.threads.start(entry, { engine, shared, ... })`. */
export interface RenewalSource {
  readonly entry: ThreadEntry<RenewalThreadData>
  /** The engine's own: addresses, credentials. Structured-cloneable. */
  readonly engine: unknown
}

export interface RenewalThreadData {
  readonly engine: unknown
  /**
   * Float64 slots of monotonic milliseconds, laid out in `core/leases/renewal/shared-slots.ts`: when the application's loop and the thread's own were
   * last alive, and for each lease when its last acknowledged renewal was *sent* (the lease is surely alive until then plus its ttl, by the
   * store's clock).
   */
  readonly shared: SharedArrayBuffer
  /** Past this silence of slot 0 the thread renews nothing more: a program that hangs for good gives its rights up. */
  readonly maxStallMs: number
}

/** What an engine guarantees, as data. A recipe that needs more refuses to start there (`missing-guarantee`). */
export interface StoreCapabilities {
  /** Writes and default reads are linearizable (Herlihy and Wing, 1990). */
  readonly linearizable: boolean
  /** Where an acknowledged write is before the acknowledgement. */
  readonly durability: 'memory' | 'disk' | 'quorum-disk'
  /** A lease never ends before its time because a node died or the leader changed. */
  readonly leaseSurvivesFailover: boolean
  /** Who measures the time of leases: the engine (`server`), or the caller's clock (`client`). */
  readonly timeAuthority: 'server' | 'client'
  /** A lease ends at most this long after its time, while the engine serves. */
  readonly leaseExpiryResolutionMs: number
  /** Create and mod revisions only grow, over restarts too, and so serve as fencing tokens. */
  readonly fencing: boolean
  /** Watches lose nothing, and resume from any revision not yet compacted. */
  readonly watchResume: boolean
  /** A retry of the same call is applied once. */
  readonly exactlyOnce: boolean
  /**
   * The keys lie on many shards. A revision then orders only the operations that share a key or a client, and may grow by more than one, or without a change. The keys of a
   * lease end shard by shard, and a range is read at an earlier revision only as far as its shards have its history in memory. Default false.
   */
  readonly sharded?: boolean
  /** Bounds on arguments and replies; see {@link limitsOf}. Default: {@link storeLimits}. */
  readonly limits?: StoreLimits
  /** The time of a lease is a whole multiple of this: what was asked for, rounded up, as the grant tells. Default 1. */
  readonly leaseTtlStepMs?: number
  /** A watch reports progress no more often than this, whatever was asked for. Default 0: as asked for. */
  readonly watchProgressMsMin?: number
  /** Recipes that start here with a warning, where others need `accept`; `'*'` is all. Default: none. */
  readonly bestEffort?: readonly string[]
  /** The server settings to change for the missing guarantees. */
  readonly remedy?: string
}

/** 1..2^53-1. Assigned by the store; never used twice. */
export type LeaseId = number

export interface CallOptions {
  /** Cancels the wait. The call then rejects with `aborted`. */
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
}

/**
 * An exclusive right as the store sees it: the right is held exactly as long as `key` exists with create revision `token`. A token
 * only grows from one holder to the next, so a resource outside the store refuses whatever is smaller than the largest it has seen.
 */
export interface Fence {
  readonly key: ByteString
  readonly token: number
}

export interface WriteOptions extends CallOptions {
  /** The store refuses the write (`stale-token`, nothing changed) once this lock, leadership, run or job has ended. Of several, all must hold. */
  readonly fence?: Fence | readonly Fence[]
}

/** From the strongest to the weakest. `serializable` is etcd's word for `eventual`: the serving node's own copy, which may be behind. */
export const consistencies = [
  'linearizable',
  'sequential',
  'causal',
  'session',
  'eventual',
  'serializable',
] as const
export type Consistency = (typeof consistencies)[number]

/** What a client has written and seen, as counters that only grow. The store names them. */
export interface StoreSession {
  /** 0 for one that it does not have. */
  get(name: string): number
  raise(name: string, value: number): void
  forget(name: string): void
  names(): Iterable<string>
}

/** What a sharded store takes with a read or a write. A store of one group needs none of it. */
export interface ReplicaOptions extends CallOptions {
  /** Whose reads and writes the levels `sequential`, `causal` and `session` speak of. Default: all calls of this client. */
  readonly session?: StoreSession
  /** With `quorum` replication: the call goes to `n` copies, and waits for `r` (a read) or `w` (a write) of them. */
  readonly quorum?: { readonly n?: number; readonly r?: number; readonly w?: number }
  /** With `keep-siblings`: the `context` of the {@link Siblings} that this write replaces. Others stay beside it. */
  readonly replaces?: string
}

export interface ReadOptions extends ReplicaOptions {
  /** Default `'linearizable'`, or the strongest that the store has. An engine may give a stronger level than was asked for. */
  readonly consistency?: Consistency
  /** With `eventual`: the answer holds every write that was acknowledged more than this long before the call. Default: no bound. */
  readonly maxStalenessMs?: number
}

export interface TxnOptions extends ReadOptions, WriteOptions {
  /**
   * For a transaction that only reads, without `consistency`: any state at this revision or later will do. A cluster then needs no
   * round of consensus. Other engines read linearizably.
   */
  readonly minRevision?: number | undefined
}

/** For engines that know two kinds of read: whether the serving node's own copy will do. */
export function readsOwnCopy({ consistency, maxStalenessMs }: ReadOptions): boolean {
  return (consistency === 'serializable' || consistency === 'eventual') && maxStalenessMs === undefined
}

export function nodeConsistency(options: ReadOptions): 'linearizable' | 'serializable' {
  return readsOwnCopy(options) ? 'serializable' : 'linearizable'
}

/** A key, or the half-open range `key <= k < end`. `end: null` means to the end of the key space. */
export interface KeyRange {
  readonly key: ByteString
  readonly end?: ByteString | null
}

export interface RangeRequest extends KeyRange {
  /** Default 0: no bound on the number (the reply's bytes are bounded all the same, see {@link storeLimits}). */
  readonly limit?: number
  /** The sort order of the keys. Default `'ascending'`. */
  readonly order?: 'ascending' | 'descending'
  /** Values are left out (empty). */
  readonly keysOnly?: boolean
  /** Only `count` is filled. */
  readonly countOnly?: boolean
  /** Reads as of this revision; default the newest. `compacted` or `future-revision` when it cannot. */
  readonly revision?: number
}

export interface KeyValue {
  readonly key: ByteString
  readonly value: Uint8Array
  /** The revision at which the key was most recently created. */
  readonly createRevision: number
  /** The revision of the key's last change. */
  readonly modRevision: number
  /** The number of writes since the key was created, starting at 1. */
  readonly version: number
  /** The lease that the key is attached to, or 0 for none. */
  readonly lease: LeaseId
}

export interface RangeReply {
  /** The store's revision at which the read was made. */
  readonly revision: number
  readonly kvs: readonly KeyValue[]
  /** Number of keys in the range, whatever the limit. */
  readonly count: number
  /** True if more keys match than were returned. */
  readonly more: boolean
}

/** All comparisons must hold for `then` to be taken. A missing key has version, create and mod revision and lease 0, and no value. */
export type Compare =
  | { readonly target: 'value'; readonly key: ByteString; readonly op: CompareOp; readonly value: Uint8Array }
  | {
      readonly target: 'version' | 'createRevision' | 'modRevision' | 'lease'
      readonly key: ByteString
      readonly op: CompareOp
      readonly value: number
    }

/** A comparison of the value of a missing key is false, whatever the operator. Values are ordered bytewise. */
export type CompareOp = '=' | '!=' | '<' | '>'

export type Operation =
  | ({ readonly op: 'range' } & RangeRequest)
  | {
      readonly op: 'put'
      readonly key: ByteString
      readonly value: Uint8Array
      /** The key is deleted with the lease. Default 0: none. `'keep'`: the lease it has. */
      readonly lease?: LeaseId | 'keep'
      /** Return the key as it was. */
      readonly previous?: boolean
    }
  | ({ readonly op: 'delete'; readonly previous?: boolean } & KeyRange)

/**
 * A key may be written at most once in each branch (`invalid-argument`): so a transaction is a set of changes. Reads in a branch see the changes of
 * the operations before them.
 */
export interface TxnRequest {
  readonly compare?: readonly Compare[]
  readonly then?: readonly Operation[]
  readonly else?: readonly Operation[]
}

export type OperationReply =
  | {
      readonly op: 'range'
      readonly kvs: readonly KeyValue[]
      readonly count: number
      readonly more: boolean
    }
  | { readonly op: 'put'; readonly previous?: KeyValue }
  | { readonly op: 'delete'; readonly deleted: number; readonly previous?: readonly KeyValue[] }

export interface TxnReply {
  /** The store's revision after the transaction: one more than before when it changed anything, else the same. */
  readonly revision: number
  /** Which branch was taken. */
  readonly succeeded: boolean
  readonly replies: readonly OperationReply[]
}

export interface GrantLeaseRequest {
  readonly ttlMs: number
}

export interface LeaseGrant {
  readonly lease: LeaseId
  readonly ttlMs: number
}

export interface LeaseStatus extends LeaseGrant {
  readonly keys: readonly ByteString[]
  /** Set when `keys` are only the first of more than a reply can hold. */
  readonly moreKeys?: boolean
  /** Time left by the expiring node's clock; `undefined` on a node that does not measure it. */
  readonly remainingMs?: number
}

export interface WatchRequest extends KeyRange {
  /** The first revision to report. Default: only changes made after the watch starts. */
  readonly fromRevision?: number
  /** Includes the previous value with each change. Default false. */
  readonly previous?: boolean
  /** Report the newest revision too when nothing happens (`kind: 'progress'`), about every `progressMs`. Default: never. */
  readonly progressMs?: number
  /** Ends the watch. */
  readonly signal?: AbortSignal
}

export type WatchEvent =
  | { readonly type: 'put'; readonly kv: KeyValue; readonly previous?: KeyValue }
  | {
      readonly type: 'delete'
      readonly key: ByteString
      readonly modRevision: number
      readonly previous?: KeyValue
    }

export type WatchBatch =
  /** All events of one or more whole revisions, in revision order. Each event is delivered once. */
  | { readonly kind: 'events'; readonly revision: number; readonly events: readonly WatchEvent[] }
  /** Set at `revision`: every event after it will be reported. Once, first. */
  | { readonly kind: 'created'; readonly revision: number }
  /** All events up to `revision` have been reported. */
  | { readonly kind: 'progress'; readonly revision: number }
  /**
   * The events from `fromRevision` on were compacted away before they could be reported. `kvs` is the whole range at `revision`: what is not
   * in it is gone. The watch goes on after `revision`. `reason` says why where the engine knows: `slow`, the consumer did not read in time what it was sent;
   * `compacted`, the watch was set, or came back, at a revision that was gone already.
   */
  | {
      readonly kind: 'resync'
      readonly reason?: 'slow' | 'compacted'
      readonly fromRevision: number
      readonly revision: number
      readonly kvs: readonly KeyValue[]
    }

/**
 * Guarantees (those of etcd's watch): ordered by revision; each event once; nothing left out; all events of a revision in one batch; resumes
 * by itself after a loss of connection or of the node. A consumer that does not keep up is given its events in larger batches and,
 * past a bound, a `resync`; it never grows the server.
 *
 * Iteration ends when the signal fires or `close` is called, and throws `closed` when the store is closed, or what cannot be mended.
 */
export interface Watch extends AsyncIterable<WatchBatch> {
  /** Idempotent. */
  close(): void
}

export interface StoreLimits {
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  readonly txnOperationsMax: number
  readonly txnBytesMax: number
  readonly rangeReplyBytesMax: number
  readonly leaseTtlMsMin: number
  readonly leaseTtlMsMax: number
  /** Leases renewed by one call. */
  readonly renewalsMax: number
}

/** Bounds of the built-in engines, and of every engine that does not state others in its capabilities. */
export const storeLimits: StoreLimits = {
  keyBytesMax: 4 * 1024,
  valueBytesMax: 1024 * 1024,
  txnOperationsMax: 128,
  txnBytesMax: 2 * 1024 * 1024,
  rangeReplyBytesMax: 8 * 1024 * 1024,
  leaseTtlMsMin: 100,
  leaseTtlMsMax: 365 * 86_400_000,
  renewalsMax: 1_000,
}

/** The bounds that an engine keeps. */
export function limitsOf(capabilities: StoreCapabilities): StoreLimits {
  return capabilities.limits ?? storeLimits
}
