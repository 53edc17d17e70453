import { textFromBytes } from '../../../../core/base/bytes.ts'
import { jsonBytes } from '../../../../core/base/json-bytes.ts'
import { AddressedWatch, type Addressee } from '../../../../core/block/addressed-watch.ts'
import { EndWatch } from '../../../../core/block/end-watch.ts'
import { fenceCompare, fencedTxn, staleToken } from '../../../../core/block/fencing.ts'
import { untilRoom } from '../../../../core/block/insist.ts'
import { keepWatching } from '../../../../core/block/keep-watching.ts'
import {
  isAbsent,
  isPresent,
  kvsOf,
  putJson,
  readKeys,
  recordIn,
} from '../../../../core/block/key-operations.ts'
import { throughOutage } from '../../../../core/block/outages.ts'
import { byCreation, readWholeRange } from '../../../../core/block/range-pages.ts'
import { SharedReads } from '../../../../core/block/shared-reads.ts'
import { SharedWrites } from '../../../../core/block/shared-writes.ts'
import type { SqlTransaction } from '../../../../core/contracts/sql-transaction.ts'
import type {
  CallOptions,
  Compare,
  Fence,
  KeyValue,
  Store,
  WriteOptions,
} from '../../../../core/contracts/store.ts'
import { cancelReasonIn } from '../../migrations/record-codes.ts'
import { lostSteps, type RunRecord } from '../../model/run-record.ts'
import type { RunJob, Wake } from '../../storage/run-jobs.ts'
import type {
  InboxReader,
  LateSignal,
  Recipient,
  RunAdapter,
  RunCommit,
  RunHead,
  SaveRun,
  SqlReads,
  StoredRun,
  StoredSignal,
  UpdateReply,
} from '../../storage/run-store.ts'
import { restoreSignals } from './kept-signals.ts'
import { KeyCommit, type KeyParts } from './key-commit.ts'
import { entryKey, inboxRange, type KeyedTaskStart, KeyInbox } from './key-inbox.ts'
import { KeySearch } from './key-search.ts'
import type { KeyedJobs, Write } from '../../storage/keyed-jobs.ts'
import { unlistExpired } from './list-repair.ts'
import { headIn, isUnchanged, type KeyedHead, PagedRun, readResult, sweepHistories } from './paged-run.ts'
import { asListed, decodeRecord, encodeRecord, type RecordValue } from './stored-record.ts'
import { endedRuns, keys, lateCancelOf, lateSignalsOf, receipts, updateReplies } from './run-keys.ts'
import { type HeldLock, lockIn } from '../../storage/run-locks.ts'
import type { CancelReason } from '../../model/run-status.ts'

/**
 * The `RunStore` that keeps runs in the keys of any store, in the form that every release reads. A run is one key
 * (its head), plus history pages once it grows long. `KeyCommit` builds the transactions, and this class sends them.
 */
export class KeyRunStore implements RunAdapter {
  readonly search: KeySearch
  readonly #parts: KeyParts
  readonly #store: Store
  readonly #reads: SharedReads
  readonly #writes: SharedWrites
  readonly #ends: EndWatch
  readonly #replies: EndWatch
  readonly #records: AddressedWatch

  constructor({ store, world }: Omit<KeyParts, 'jobs'>, jobs: KeyedJobs) {
    const failure = 'could not follow the workflows that have a key; retrying'
    this.search = new KeySearch(store)
    this.#parts = { store, world, jobs }
    this.#store = store
    this.#reads = new SharedReads(store, world)
    this.#writes = new SharedWrites(store, () => false)
    this.#ends = new EndWatch(store, world, { open: keys.open, ended: [keys.ended] })
    this.#replies = new EndWatch(store, world, { open: keys.sent, ended: [keys.replies] })
    this.#records = new AddressedWatch({ store, world, prefix: keys.open, failure })
  }

  head(path: string, options?: CallOptions): Promise<KeyedHead | undefined> {
    return readHead(this.#store, path, options)
  }

  open(path: string): Promise<RunHead | undefined> {
    return this.#readOne(keys.open + path, headIn)
  }

  outline(path: string, options?: CallOptions): Promise<RunHead | undefined> {
    return this.#withPages(path, options, (head) => PagedRun.outline(this.#store, head, options))
  }

  async beginTask(path: string, signalId: string | undefined): Promise<KeyedTaskStart> {
    const wanted = [keys.open + path, keys.cancels + path, keys.mailboxes + path]
    if (signalId !== undefined) wanted.push(entryKey(path, signalId))
    const [head, cancel, inbox, signal] = await this.#reads.read(wanted)
    return {
      head: head && headIn(head),
      cancel: cancel && cancelReasonIn(recordIn(cancel)),
      hasInbox: inbox !== undefined,
      hasSignal: signal !== undefined,
      inboxRevision: inbox?.modRevision ?? 0,
    }
  }

  signal(path: string, id: string): Promise<StoredSignal | undefined> {
    return this.#readOne(entryKey(path, id), recordIn<StoredSignal>)
  }

  cancellation(path: string): Promise<CancelReason | undefined> {
    return this.#readOne(keys.cancels + path, (kv) => cancelReasonIn(recordIn(kv)))
  }

  async recipient(path: string, receiptId: string | undefined, options?: CallOptions): Promise<Recipient> {
    const wanted = [keys.open, keys.ended, keys.signals, keys.mailboxes].map((prefix) => prefix + path)
    if (receiptId !== undefined) wanted.push(keys.sent + receiptId)
    const [open, ended, named, queued, receipt] = await readKeys(this.#store, wanted, options)
    const kv = open ?? ended
    const inbox = new KeyInbox(this.#store, this.#reads, path).seeKeys(queued, named)
    return { head: kv && headIn(kv), inbox, hasReceipt: receipt !== undefined }
  }

  inbox(path: string): InboxReader {
    return new KeyInbox(this.#store, this.#reads, path)
  }

  async load(head: RunHead, options?: CallOptions, earlier?: StoredRun): Promise<StoredRun | undefined> {
    if (earlier && this.reuse(earlier, head)) return (earlier as PagedRun).copyAt(head as KeyedHead)
    return await PagedRun.read(this.#store, head as KeyedHead, options, earlier as PagedRun | undefined)
  }

  read(path: string, options?: CallOptions): Promise<StoredRun | undefined> {
    return this.#withPages(path, options, (head) => this.load(head, options))
  }

  async #withPages<Run>(
    path: string,
    options: CallOptions | undefined,
    load: (head: KeyedHead) => Promise<Run | undefined>,
  ): Promise<Run | undefined> {
    let previousRevision: number | undefined
    for (;;) {
      const head = await this.head(path, options)
      const run = head && (await load(head))
      if (head === undefined || run !== undefined) return run
      // Pages are missing. If the head has changed, the run was replaced between the two reads; if not, they are lost.
      if (head.kv.modRevision === previousRevision) throw lostSteps(path)
      previousRevision = head.kv.modRevision
    }
  }

  started(path: string, record: RunRecord): StoredRun {
    const stored = asListed(record)
    const kv = { key: keys.open + path, value: jsonBytes(encodeRecord(stored)) }
    return new PagedRun({ path, record: stored, kv })
  }

  reuse(run: StoredRun, head: RunHead): boolean {
    const paged = run as PagedRun
    const { kv } = head as KeyedHead
    if (Buffer.compare(paged.kv.value, kv.value) !== 0) return false
    paged.kv = kv
    return true
  }

  result(head: RunHead, options?: CallOptions): Promise<string | undefined> {
    return readResult(this.#store, head, options)
  }

  async commit(request: RunCommit, options?: WriteOptions): Promise<boolean> {
    const commit = new KeyCommit(this.#parts, request)
    if (commit.needsStaging) await commit.stage({ signal: options?.signal, timeoutMs: options?.timeoutMs })
    const write = commit.build().write()
    const onlyChecks = write.then.length === 0 && request.wake === undefined
    const txn = onlyChecks ? { compare: write.compare } : write
    const revision = await this.#send(txn as Write, request.wake, 'alone', options)
    if (revision === undefined) await commit.refused(options)
    else commit.succeeded(revision)
    return revision !== undefined
  }

  /** Commits a task's progress. The first change is always that of the task's own run. */
  async advance(job: RunJob, request: RunCommit): Promise<boolean> {
    const run = ((request.changes ?? [])[0] as SaveRun).run as PagedRun
    const commit = new KeyCommit(this.#parts, request)
    if (commit.needsStaging) await throughOutage(this.#parts.world, job.signal, () => commit.stage())
    commit.build()
    let guards: Compare[] = []
    const appliedAt = (): Promise<number | undefined> => this.#appliedAt(job, run, commit.saved)
    // History pages that do not fit beside the record are written first.
    for (let pages = run.takeOverflow(); pages.length > 0; pages = run.takeOverflow()) {
      // These writes leave the record as it is, so only the job's fence keeps two workers from mixing their pages.
      guards = [fenceCompare(job.fence)]
      const write = { compare: [isUnchanged(run), ...guards], then: pages }
      if ((await this.#sendWithRetries(job, write, undefined, 'alone')) === undefined)
        throw staleToken(job.fence)
    }
    // The user's own writes are never batched, since a batch checks all conditions before any write.
    const mode = request.userWrites === undefined ? 'batched' : 'alone'
    const revision = await this.#sendWithRetries(job, commit.write(guards), request.wake, mode, appliedAt)
    if (revision !== undefined) commit.succeeded(revision)
    return revision !== undefined
  }

  async hasReceipt(id: string): Promise<boolean> {
    return (await this.#readOne(keys.sent + id, () => true)) ?? false
  }

  reply(id: string): Promise<UpdateReply | undefined> {
    return this.#readOne(keys.replies + id, recordIn<UpdateReply>)
  }

  async lateSignals({ record }: RunHead): Promise<LateSignal[]> {
    const { kvs } = await readWholeRange(this.#store, lateSignalsOf(record))
    return byCreation(kvs).map(recordIn<LateSignal>)
  }

  async wasCancelledLate({ record }: RunHead, options?: CallOptions): Promise<boolean> {
    return (await readKeys(this.#store, [lateCancelOf(record)], options))[0] !== undefined
  }

  restoreSignals(run: RunHead): Promise<void> {
    return restoreSignals(this.#store, run, isUnchanged(run))
  }

  async lock(key: string, path: string, fence: Fence): Promise<HeldLock | undefined> {
    const { revision, replies } = await fencedTxn(this.#store, fence, {
      compare: [isAbsent(key), isPresent(keys.open + path)],
      then: [putJson(key, path)],
      else: [{ op: 'range', key }],
    })
    const [reply] = replies
    if (reply?.op === 'range') return reply.kvs[0] && lockIn(reply.kvs[0])
    return { key, token: revision, holder: path, modRevision: revision }
  }

  async whileEnded(ended: RunHead, write: (fence: Fence) => Promise<void>): Promise<void> {
    const { key, createRevision } = (ended as KeyedHead).kv
    if (createRevision !== undefined) await write({ key, token: createRevision })
  }

  listen(path: string, what: 'signal' | 'cancel', check: () => void, signal: AbortSignal): void {
    void keepWatching({
      ...this.#parts,
      range: what === 'signal' ? inboxRange(path) : { key: keys.cancels + path },
      signal,
      failure: 'could not watch for signals to a running workflow; retrying',
      onBatch: (batch) => {
        if (batch.kind === 'progress') return
        if (batch.kind !== 'events' || batch.events.some(({ type }) => type === 'put')) check()
      },
    })
  }

  follow(path: string, onChange: (record: RunRecord | undefined) => void): () => void {
    const follower: Addressee = {
      missed: () => onChange(undefined),
      heard: (event) => onChange(event.type === 'put' ? headIn(event.kv).record : undefined),
    }
    this.#records.add(keys.open + path, follower)
    return () => this.#records.remove(keys.open + path, follower)
  }

  async ended(path: string, signal: AbortSignal): Promise<RunHead | undefined> {
    const kv = await this.#ends.of(path, signal)
    return kv && headIn(kv)
  }

  async replied(id: string, signal: AbortSignal): Promise<UpdateReply | undefined> {
    const kv = await this.#replies.of(id, signal)
    return kv && recordIn<UpdateReply>(kv)
  }

  within(transaction: SqlTransaction): SqlReads {
    const read = (key: string) => this.#parts.jobs.readKey?.(transaction, key)
    return {
      async record(path) {
        const value = (await read(keys.open + path)) ?? (await read(keys.ended + path))
        return value && decodeRecord(JSON.parse(textFromBytes(value)) as RecordValue)
      },
      hasReceipt: async (id) => (await read(keys.sent + id)) !== undefined,
    }
  }

  sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    return sweepRuns(this.#store, nowMs, signal)
  }

  async #readOne<T>(key: string, decode: (kv: KeyValue) => T): Promise<T | undefined> {
    const [kv] = await this.#reads.read([key])
    return kv && decode(kv)
  }

  /** Returns the write's revision, or `undefined` if it was refused. A commit with a job gives 0. */
  async #send(
    write: Write,
    wake: Wake | undefined,
    mode: 'alone' | 'batched',
    options?: WriteOptions,
  ): Promise<number | undefined> {
    if (wake !== undefined) return (await this.#parts.jobs.write(write, wake, options)) ? 0 : undefined
    if (mode === 'batched') return await this.#writes.write(write)
    const { succeeded, revision } = await this.#store.txn(write, options)
    return succeeded ? revision : undefined
  }

  /** Sends the write, and repeats it through outages and a full store until the job is lost. */
  #sendWithRetries(
    { signal }: RunJob,
    write: Write,
    wake: Wake | undefined,
    mode: 'alone' | 'batched',
    appliedAt?: () => Promise<number | undefined>,
  ): Promise<number | undefined> {
    const { world, jobs } = this.#parts
    const send = (): Promise<number | undefined> => this.#send(write, wake, mode)
    let tries = 0
    return throughOutage(world, signal, async () => {
      tries += 1
      const revision = await untilRoom(world, signal, () => jobs.committing?.(write, send) ?? send())
      // A repeat is also refused if an earlier try was applied, and only its reply was lost.
      return revision === undefined && tries > 1 ? await appliedAt?.() : revision
    })
  }

  /** The revision of a save, if an earlier try was applied although its reply was lost. */
  async #appliedAt(job: RunJob, run: PagedRun, saved: Uint8Array | undefined): Promise<number | undefined> {
    const then = [{ op: 'range', key: keys.open + run.path } as const]
    const [kv] = kvsOf(await this.#store.txn({ compare: [fenceCompare(job.fence)], then }))
    if (kv === undefined || saved === undefined || kv.modRevision === run.kv.modRevision) return undefined
    return Buffer.compare(kv.value, saved) === 0 ? kv.modRevision : undefined
  }
}

export async function readHead(
  store: Store,
  path: string,
  options?: CallOptions,
): Promise<KeyedHead | undefined> {
  const [open, ended] = await readKeys(store, [keys.open + path, keys.ended + path], options)
  const kv = ended ?? open
  return kv && headIn(kv)
}

export async function sweepRuns(store: Store, nowMs: number, signal: AbortSignal): Promise<void> {
  await endedRuns.sweep(store, nowMs, signal, (paths) => unlistExpired(store, paths, nowMs, signal))
  await sweepHistories(store, nowMs, signal)
  for (const expiry of [receipts, updateReplies]) await expiry.sweep(store, nowMs, signal)
}
