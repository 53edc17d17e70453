import { runToEnd } from '../base/run-to-end.ts'
import { invalidArgument, isAlthingError, refusal } from '../contracts/errors.ts'
import type {
  KeyRange,
  KeyValue,
  LeaseId,
  LeaseStatus,
  RangeReply,
  RangeRequest,
  TxnReply,
} from '../contracts/store.ts'
import type { Model } from './model.ts'
import type { History, RevisionChanges } from './history.ts'
import { KeySpace } from './key-space.ts'
import { everyKey } from './key-span.ts'
import type { KeySums } from './key-sums.ts'
import { UnreadableKeys } from './layered-versions.ts'
import type { LeasedKeys } from './leased-keys.ts'
import { LeaseTable } from './leases.ts'
import { type StoreModelLimits, storeModelLimits } from './limits.ts'
import { SessionTable } from './sessions.ts'
import { hashChunks, type StoreState, writeSnapshot } from './snapshot.ts'
import { type SnapshotContent, SnapshotReader } from './snapshot-reader.ts'
import { StateDigest } from './state-digest.ts'
import { leaseBytes } from './store-size.ts'
import {
  applyBranch,
  applyWrites,
  checkBranch,
  evaluateCompares,
  isReadOnly,
  leaseNotFound,
  type TxnMutation,
} from './txn.ts'
import type {
  SessionStamp,
  StateHash,
  StoreChange,
  StoreCommand,
  StoreMutation,
  StoreReader,
  StoreReply,
} from './types.ts'
import { validateMutation, validateRange, validateWrittenOnce } from './validate.ts'
import { withNumbers } from './wide-txn.ts'
import type { VersionHolder, VersionMap } from './version-map.ts'

const maxOwnerKeyLength = 256
const hashedPerStep = 4_096

/** A command's reply and its change. The change is `undefined` if it affects no watch or lease timer. */
export interface Applied {
  readonly reply: StoreReply
  readonly change: StoreChange | undefined
}

/**
 * The store as a deterministic state machine: keys with revisions, transactions, leases, sessions and compaction. An
 * empty store is at revision 1. A refused command gets an error reply, and changes only its session. The results of
 * reads and changes share memory with the model, so do not modify them.
 */
export class StoreModel implements Model<StoreCommand, StoreReply>, StoreReader, VersionHolder {
  readonly #limits: StoreModelLimits
  #keys = new KeySpace()
  #leases = new LeaseTable()
  #sessions: SessionTable
  #quotaBytes = 0

  /** `limits` decide replies, so they must be the same on all replicas, for ever. */
  constructor(limits: StoreModelLimits = storeModelLimits) {
    this.#limits = limits
    this.#sessions = new SessionTable(limits)
  }

  get revision(): number {
    return this.#keys.revision
  }

  /** The revision up to which history has been compacted. */
  get compactRevision(): number {
    return this.#keys.compactRevision
  }

  /** Sizes of the state, for metrics and for automatic compaction. */
  get stats(): StoreStats {
    return {
      keys: this.#keys.size,
      leases: this.#leases.size,
      sessions: this.#sessions.size,
      revisionsKept: this.#keys.revisionsKept,
      bytes: this.bytes,
      historyBytes: this.#keys.historyBytes,
    }
  }

  /** The number of bytes that count towards the quota. */
  get bytes(): number {
    return this.#keys.bytes + this.#leases.size * leaseBytes
  }

  /** The current version of each key. */
  get versions(): VersionMap {
    return this.#keys.versions
  }

  set versions(versions: VersionMap) {
    this.#keys.versions = versions
  }

  /** The size of the current versions in bytes, as counted for the quota. */
  get versionBytes(): number {
    return this.#keys.sums.bytes
  }

  /** The total size and checksum of the store's current keys and values, updated with each write. */
  get sums(): KeySums {
    return this.#keys.sums
  }

  /** The events since the last compaction. */
  get history(): History {
    return this.#keys.history
  }

  /** The index of keys by lease. It is derived from the keys, so snapshots omit it. */
  get leased(): LeasedKeys {
    return this.#leases.keys
  }

  /**
   * Sets the size in bytes above which a range delete reads the deleted keys from disk only on demand. It
   * affects no reply, so it may differ between replicas.
   */
  set largeDeleteBytes(bytes: number) {
    this.#keys.largeDeleteBytes = bytes
  }

  get leaseCount(): number {
    return this.#leases.size
  }

  /** The next lease id to assign. It is greater than every id used so far. */
  get nextLease(): LeaseId {
    return this.#leases.nextLease
  }

  /** The configured quota in bytes, or 0 if none is set. */
  get quotaBytes(): number {
    return this.#quotaBytes
  }

  /** Applies a command and returns its reply. The model keeps the command's values, so do not modify them. */
  apply(command: StoreCommand): StoreReply {
    return this.applyWithChange(command).reply
  }

  /** Like {@link apply}, but also returns the change, for watches and lease timers. */
  applyWithChange(command: StoreCommand): Applied {
    if (command.type === 'openSession') return this.#openSession(command.ownerKey)
    if (command.type === 'expireLeases') return this.#expireLeases(command.leases)
    if (command.type === 'closeSession') return this.#closeSession(command.session)
    if (command.type === 'setQuota') return this.#setQuota(command.bytes)
    if (command.type === 'checkpoint')
      return withoutChange({ ok: true, type: 'checkpoint', ...this.stateHash() })
    if (command.session === 0) return this.#mutate(command)
    const answered = this.#sessions.admit(command)
    if (answered !== undefined) return withoutChange(answered)
    const applied = this.#mutate(command)
    this.#sessions.keep(command, applied.reply)
    return applied
  }

  /** Reads a key without validating it. It is meant for the node's own use. */
  get(key: string): KeyValue | undefined {
    return this.#keys.get(key)
  }

  /** Reads a whole range, without validation or a size limit. It is meant for the node's own use. */
  keysIn(range: KeyRange): readonly KeyValue[] {
    return this.#keys.keysIn(range)
  }

  /** Reads the first `limit` keys of a range, regardless of size. It is meant for the node's own use. */
  scan(from: string, end: string | null, limit: number, isDescending = false): readonly KeyValue[] {
    return this.#keys.scan(from, end, limit, isDescending)
  }

  /** Reads a key or a range of keys. */
  range(request: RangeRequest): RangeReply {
    validateRange(request)
    return this.#keys.range(request)
  }

  /**
   * Evaluates a read-only transaction on the current state, with the same result or error as through the log.
   * Throws `invalid-argument` if it writes.
   */
  readTxn(txn: TxnMutation): TxnReply {
    validateMutation(txn)
    if (!isReadOnly(txn)) throw invalidArgument('txn', 'a transaction that writes', 'a read-only transaction')
    return this.#txnReply(txn).reply
  }

  /** Whether a command's reply is cached, so that a repeat changes nothing. */
  isRepeat(stamp: SessionStamp): boolean {
    return this.#sessions.hasReply(stamp)
  }

  /** Returns a lease's status, or `undefined` if it does not exist. */
  lease(lease: LeaseId): LeaseStatus | undefined {
    return this.#leases.get(lease)
  }

  /** Lists the leases with ids above `after`, in order, until `hasRoom` returns false. */
  leases(after = 0, hasRoom?: (status: LeaseStatus) => boolean): readonly LeaseStatus[] {
    return this.#leases.list(after, hasRoom)
  }

  /** Yields each lease's id and TTL, sorted by id. */
  leaseTtls(): Iterable<{ readonly lease: LeaseId; readonly ttlMs: number }> {
    return this.#leases.ttls()
  }

  hasLease(lease: LeaseId): boolean {
    return this.#leases.has(lease)
  }

  /** Returns the number of keys attached to a lease. */
  leaseKeyCount(lease: LeaseId): number {
    return this.#leases.keys.count(lease)
  }

  /** Returns a range's events from revision `from` to `to` inclusive, grouped by revision. */
  eventsBetween(range: KeyRange, from: number, to: number): readonly StoreChange[] {
    return this.#keys.eventsBetween(range, from, to)
  }

  /** Returns a snapshot in chunks of up to 256 KiB. They can be iterated once, at any later time. */
  snapshot(): Iterable<Uint8Array> {
    return writeSnapshot(this.freeze())
  }

  /** Returns an immutable view of the current state in constant time. */
  freeze(): StoreState {
    return {
      keys: this.#keys.freeze(),
      leases: this.#leases.freeze(),
      sessions: this.#sessions.freeze(),
      quotaBytes: this.#quotaBytes,
    }
  }

  /** Returns an independent model that starts from this state and shares its key versions. */
  fork(): StoreModel {
    const copy = new StoreModel(this.#limits)
    copy.largeDeleteBytes = this.#keys.largeDeleteBytes
    copy.adopt({ ...this.freeze(), keySums: this.#keys.sums.clone(), leaseTable: this.#leases.clone() })
    return copy
  }

  /** Replaces the state with a snapshot. Throws `corrupt` if the snapshot is damaged. */
  restore(chunks: Iterable<Uint8Array>): void {
    runToEnd(this.restoring(chunks))
  }

  /** Like {@link restore}, but in steps of a few milliseconds. The state changes only in the last step. */
  *restoring(chunks: Iterable<Uint8Array>): Generator<void, void, undefined> {
    const reader = new SnapshotReader()
    for (const chunk of chunks) yield* reader.add(chunk)
    yield* this.adopting(reader)
  }

  /** Replaces the state with the snapshot that `reader` has read, in steps like {@link restoring}. */
  *adopting(reader: SnapshotReader): Generator<void, void, undefined> {
    this.adopt(yield* reader.finish())
  }

  /** Replaces the state with a decoded snapshot. */
  adopt(content: SnapshotContent): void {
    const keys = new KeySpace(content.keys, content.keySums)
    this.#sessions = new SessionTable(this.#limits, content.sessions)
    keys.largeDeleteBytes = this.#keys.largeDeleteBytes
    this.#keys = keys
    this.#leases = content.leaseTable
    this.#quotaBytes = content.quotaBytes
  }

  /**
   * Returns a hash of the store's state, for comparing replicas. It uses checksums that each write updates,
   * so its cost depends only on the number of sessions, unless a large delete is still pending in
   * {@link sums}.
   */
  stateHash(): StateHash {
    return hashOf(this.#keys.revision, this.#keys.digest, this.#leases, this.#sessions.hash())
  }

  /**
   * Recomputes the state hash from every key and lease as of the first step, while writes continue. A
   * mismatch with {@link stateHash} at that moment indicates memory corruption or a bug.
   */
  *recomputeStateHash(keysPerStep = hashedPerStep): Generator<void, StateHash, undefined> {
    const { revision, current } = this.#keys.freeze()
    const leases = this.#leases.freeze()
    const sessionsHash = this.#sessions.hash()
    const keyDigest = new StateDigest()
    const leaseDigest = new StateDigest()
    let done = 0
    for (const kv of current.values()) {
      keyDigest.addVersion(kv)
      if (++done % keysPerStep === 0) yield
    }
    for (const [lease, ttlMs] of leases.ttls.entries()) {
      leaseDigest.countLease(lease, ttlMs, 1)
      if (++done % hashedPerStep === 0) yield
    }
    return hashOf(revision, keyDigest, { digest: leaseDigest, nextLease: leases.nextLease }, sessionsHash)
  }

  /** Hashes the entire state, in time proportional to its size. */
  hash(): string {
    return hashChunks(this.snapshot())
  }

  #openSession(ownerKey: string): Applied {
    if (ownerKey.length === 0 || ownerKey.length > maxOwnerKeyLength) {
      const error = invalidArgument('ownerKey', ownerKey, `a string of 1 to ${maxOwnerKeyLength} characters`)
      return withoutChange({ ok: false, error: error.toJSON() })
    }
    return withoutChange({ ok: true, type: 'openSession', session: this.#sessions.open(ownerKey) })
  }

  /** Closing a session twice succeeds too. */
  #closeSession(session: number): Applied {
    this.#sessions.close(session)
    return withoutChange({ ok: true, type: 'closeSession' })
  }

  #setQuota(bytes: number): Applied {
    this.#quotaBytes = bytes
    return withoutChange({ ok: true, type: 'setQuota', quotaBytes: bytes })
  }

  #mutate(mutation: StoreMutation): Applied {
    try {
      if (mutation.type !== 'txn' || mutation.isBulk !== true) validateMutation(mutation)
      return this.#mutateValid(mutation)
    } catch (error) {
      if (!isAlthingError(error) || error instanceof UnreadableKeys) throw error
      return withoutChange({ ok: false, error: error.toJSON() })
    }
  }

  #mutateValid(mutation: StoreMutation): Applied {
    switch (mutation.type) {
      case 'txn':
        return this.#txn(mutation)
      case 'grantLease':
        return this.#grantLease(mutation.ttlMs)
      case 'revokeLease':
        return this.#revokeLease(mutation.lease)
      case 'compact':
        return this.#compact(mutation.revision, mutation.isSkip)
      case 'closeSession':
        return withoutChange({ ok: true, type: 'closeSession' })
    }
  }

  #txn(txn: TxnMutation): Applied {
    if (txn.numberings?.[0] !== undefined) {
      const numbered = withNumbers(txn, this.#keys)
      // Its numbers may make it write a key twice.
      validateWrittenOnce(numbered.then, 'then')
      return this.#txn(numbered)
    }
    const { reply, record } = this.#txnReply(txn)
    const change = record === undefined ? undefined : this.#change(record)
    return { reply: { ok: true, type: 'txn', reply }, change }
  }

  #txnReply(txn: TxnMutation): { reply: TxnReply; record: RevisionChanges | undefined } {
    const succeeded = evaluateCompares(this.#keys, txn.compare)
    const branch = succeeded ? txn.then : txn.else
    const budget = checkBranch(this.#keys, this.#leases, branch)
    const replies =
      txn.isBulk === true
        ? applyWrites(this.#keys, this.#leases, branch)
        : applyBranch(this.#keys, this.#leases, branch, budget)
    const record = this.#keys.commit()
    return { reply: { revision: this.revision, succeeded, replies }, record }
  }

  #grantLease(ttlMs: number): Applied {
    const limit = this.#limits.leasesMax
    if (this.#leases.size >= limit)
      throw refusal('overloaded', `there are ${limit} leases, the most allowed`, { limit })
    const lease = this.#leases.grant(ttlMs)
    const change = { ...this.#change(undefined), leasesGranted: [{ lease, ttlMs }] }
    return { reply: { ok: true, type: 'grantLease', lease, ttlMs }, change }
  }

  #revokeLease(lease: LeaseId): Applied {
    const { ended, record } = this.#endLeases([lease])
    if (ended.length === 0) throw leaseNotFound(lease)
    const reply: StoreReply = { ok: true, type: 'revokeLease', revision: this.revision }
    return { reply, change: { ...this.#change(record), leasesEnded: ended } }
  }

  #expireLeases(leases: readonly LeaseId[]): Applied {
    const { ended, record } = this.#endLeases(leases)
    const reply: StoreReply = { ok: true, type: 'expireLeases', revision: this.revision, expired: ended }
    return { reply, change: ended.length === 0 ? undefined : { ...this.#change(record), leasesEnded: ended } }
  }

  /** Ends the leases that exist, and deletes all their keys in one revision. */
  #endLeases(leases: readonly LeaseId[]): { ended: LeaseId[]; record: RevisionChanges | undefined } {
    const ended: LeaseId[] = []
    for (const lease of leases) {
      const keys = this.#leases.end(lease)
      if (keys === undefined) continue
      ended.push(lease)
      if (this.#keys.deleteLarge(everyKey, keys) > 0) continue
      for (const key of keys.keys('', null)) this.#keys.delete(key)
    }
    return { ended, record: this.#keys.commit() }
  }

  #compact(revision: number, isSkip = false): Applied {
    const before = this.compactRevision
    if (isSkip) this.#keys.skipTo(revision)
    else this.#keys.compact(revision)
    const compactRevision = this.compactRevision
    const reply: StoreReply = { ok: true, type: 'compact', compactRevision }
    if (compactRevision === before) return withoutChange(reply)
    return { reply, change: { ...this.#change(undefined), compactRevision } }
  }

  #change(record: RevisionChanges | undefined): StoreChange {
    const events = record?.events ?? []
    return { revision: this.revision, events, removals: record?.removals, leasesGranted: [], leasesEnded: [] }
  }
}

export interface StoreStats {
  readonly keys: number
  readonly leases: number
  readonly sessions: number
  /** Revisions after the last compaction, whose events are kept. */
  readonly revisionsKept: number
  /** The number of bytes that count towards the quota. */
  readonly bytes: number
  /** The number of bytes that compaction can free. */
  readonly historyBytes: number
}

/** Wraps a reply that affects no watch or lease timer. */
function withoutChange(reply: StoreReply): Applied {
  return { reply, change: undefined }
}

function hashOf(
  revision: number,
  keys: StateDigest,
  leases: { readonly digest: StateDigest; readonly nextLease: LeaseId },
  sessionsHash: string,
): StateHash {
  const hash = keys.text([revision, ...leases.digest.lanes, leases.nextLease])
  return { revision, hash, sessionsHash }
}
