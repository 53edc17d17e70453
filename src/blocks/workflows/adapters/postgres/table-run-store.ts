import { layerOf } from '../../../../core/encryption/encrypted-store.ts'
import { endingWith } from '../../../../core/base/ending-with.ts'
import { digestOf } from '../../../../core/block/digest.ts'
import { fenceCompare, fencedTxn, staleToken } from '../../../../core/block/fencing.ts'
import { untilRoom } from '../../../../core/block/insist.ts'
import { deleteKey, isAbsent, putJson, readKeys, recordIn } from '../../../../core/block/key-operations.ts'
import { throughOutage } from '../../../../core/block/outages.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import { fencesOf } from '../../../../core/contracts/fenced-txn.ts'
import { joinTransaction, type SqlTransaction } from '../../../../core/contracts/sql-transaction.ts'
import type { CallOptions, Fence, Store, WriteOptions } from '../../../../core/contracts/store.ts'
import { untilAborted } from '../../../../core/contracts/waiting.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { hasEnded, placeOf, type RunRecord, unknownRun } from '../../model/run-record.ts'
import { transactionsPrefix } from '../keys/run-keys.ts'
import type { RunJob, Wake } from '../../storage/run-jobs.ts'
import type {
  InboxReader,
  LateSignal,
  Recipient,
  RunCommit,
  RunHead,
  SaveRun,
  SqlReads,
  StoredRun,
  StoredSignal,
  UpdateReply,
} from '../../storage/run-store.ts'
import {
  type HeldJob,
  holderOf,
  type MovedRun,
  type RunTables,
  type TableJobs,
} from '../../storage/run-tables.ts'
import { type CommitReply, RunCalls, type SentCommit } from './run-calls.ts'
import { RunWatches, type Watcher } from './run-watches.ts'
import { runOutline } from './sql/reading.ts'
import { runEvents, signalKinds } from './sql/tables.ts'
import { type CommitParts, storable, TableCommit } from './table-commit.ts'
import { type SignalRows, TableInbox, type TableTaskStart } from './table-inbox.ts'
import {
  adopt,
  column,
  runIn,
  type RunRow,
  TableRun,
  type Version,
  versionOf,
  withStepsOf,
} from './table-run.ts'
import { TableSearch } from './table-search.ts'
import { type HeldLock, lockReleases, readLock } from '../../storage/run-locks.ts'
import type { CancelReason } from '../../model/run-status.ts'

/**
 * The `RunStore` that keeps runs in PostgreSQL tables (`sql/tables.ts`). Reads go to the SQL function `read_runs`,
 * whose `other` is the id of a signal, receipt or run. `TableCommit` encodes writes. A row's "stamp" is its version.
 * A "held" run has no job: the process that started it runs it, and the row names that process's lease as `owner`.
 */
export class TableRunStore implements RunTables {
  readonly search: TableSearch
  readonly adopt = adopt
  readonly #store: Store
  readonly #calls: RunCalls
  readonly #watches: RunWatches
  readonly #parts: CommitParts

  constructor(access: PostgresAccess, jobs: TableJobs) {
    const { world } = access
    // A stamp versions a row. Each process counts on from a random 52-bit number, so stamps do not repeat.
    let stamp = Buffer.from(world.random.bytes(6)).readUIntBE(0, 6) * 16
    this.#store = access.store
    this.#calls = new RunCalls(access)
    this.#watches = new RunWatches(this.#calls)
    this.#parts = { world, jobs, starts: new WeakMap(), newStamp: () => ++stamp }
    this.search = new TableSearch(this.#calls)
  }

  async head(path: string, options?: CallOptions): Promise<TableRun | undefined> {
    return await this.#readRun('head', path, options)
  }

  async open(path: string): Promise<TableRun | undefined> {
    return ifOpen(await this.#readRun('head', path))
  }

  async beginTask(path: string, signalId: string | undefined): Promise<TableTaskStart> {
    const query = { read: 'task', ...placeOf(path), other: signalId }
    const [row, hasInbox, hasSignal] = await this.#calls.read<[RunRow | null, boolean, boolean]>(query)
    const lastSignal = row?.[column.lastSignal] ?? 0
    // A job has nothing to do while the run is held. The commit that releases the run adds another job if needed.
    if (row && row[column.owner] !== null)
      return { head: undefined, cancel: undefined, hasInbox: false, hasSignal, lastSignal }
    const cancel = row?.[column.cancel] ?? undefined
    return { head: ifOpen(row && runIn(row)), cancel, hasInbox, hasSignal, lastSignal }
  }

  async signal(path: string, id: string): Promise<StoredSignal | undefined> {
    return parsed(await this.#calls.read({ read: 'signal', ...placeOf(path), other: id }))
  }

  async cancellation(path: string): Promise<CancelReason | undefined> {
    return (await this.head(path))?.version.row?.[column.cancel] ?? undefined
  }

  async recipient(path: string, receiptId: string | undefined, options?: CallOptions): Promise<Recipient> {
    const query = { read: 'recipient', ...placeOf(path), other: receiptId }
    type Reply = [RunRow | null, boolean, SignalRows]
    const [row, hasReceipt, named] = await this.#calls.read<Reply>(query, options)
    const inbox = new TableInbox(this.#calls, path).seeRows(row?.[column.lastSignal], named)
    return { head: row ? runIn(row) : undefined, inbox, hasReceipt }
  }

  inbox(path: string): InboxReader {
    return new TableInbox(this.#calls, path)
  }

  /** Only a short run's head has its steps. A long run that has changed is read again, and may be newer than its head. */
  async load(head: RunHead, options?: CallOptions, earlier?: StoredRun): Promise<StoredRun | undefined> {
    const row = versionOf(head)?.row as RunRow
    if (row[column.input] !== undefined) return runIn(row)
    if (earlier && !hasEnded(head.record) && this.reuse(earlier, head))
      return runIn(withStepsOf(earlier, row))
    const run = await this.read(head.path, options)
    if (run?.version.row?.[column.run] !== row[column.run]) return undefined
    return hasEnded(run.record) === hasEnded(head.record) ? run : undefined
  }

  read(path: string, options?: CallOptions): Promise<TableRun | undefined> {
    return this.#readRun('whole', path, options)
  }

  async outline(path: string, options?: CallOptions): Promise<RunHead | undefined> {
    const head = await this.head(path, options)
    if (head === undefined || head.version.row?.[column.input] !== undefined) return head
    const { name, id } = placeOf(path)
    const row = await this.#calls.select(runOutline(this.#calls.access.place), [name, id], options)
    return row ? runIn(row as RunRow) : undefined
  }

  started(path: string, record: RunRecord): StoredRun {
    return new TableRun(path, { ...record, steps: [] }, { ...(this.#parts.starts.get(record) as Version) })
  }

  knows(record: RunRecord): boolean {
    return this.#parts.starts.has(record)
  }

  reuse(run: StoredRun, head: RunHead): boolean {
    return versionOf(run) !== undefined && versionOf(run)?.stamp === versionOf(head)?.stamp
  }

  async result(head: RunHead, options?: CallOptions): Promise<string | undefined> {
    const row = versionOf(head)?.row
    if (row === undefined || row[column.input] !== undefined) return head.record.status.result
    const query = { read: 'result', ...placeOf(head.path), other: row[column.run] }
    const found = await this.#calls.read<[string | null] | null>(query, options)
    if (found === null) throw unknownRun(head.path)
    return found[0] ?? undefined
  }

  async commit(request: RunCommit, { fence, signal, timeoutMs }: WriteOptions = {}): Promise<boolean> {
    const call = { signal, timeoutMs }
    const lockHolder = runThatReleasesLocks(request)
    const lockDeletes = lockHolder ? await lockReleases(this.#store, lockHolder, call) : []
    const guards = fence === undefined ? [] : fencesOf(fence).map(fenceCompare)
    const send = (commit: TableCommit): Promise<boolean> =>
      this.#sendAndSettle(commit.withKeys(guards, lockDeletes), () => this.#send(commit.sent(), call))
    // Replacing an ended run must delete its fence key of `whileEnded`, which takes the store's lock. Such keys are
    // rare, so the first try only requires that there is none.
    const endFences = endFencesIn(request)
    let isWritten = await send(new TableCommit(this.#parts, request).unless(endFences))
    if (!isWritten && endFences.length > 0)
      isWritten = await send(new TableCommit(this.#parts, request).withKeys([], endFences.map(deleteKey)))
    // If the caller's fence caused the refusal, this empty transaction throws `stale-token`.
    if (!isWritten && fence !== undefined) await fencedTxn(this.#store, fence, {}, call)
    return isWritten
  }

  async advance(job: RunJob | HeldJob, request: RunCommit): Promise<boolean> {
    const { world, jobs } = this.#parts
    const { path, record } = ((request.changes ?? [])[0] as SaveRun).run
    const lockHolder = runThatReleasesLocks(request)
    const lockDeletes = lockHolder
      ? await throughOutage(world, job.signal, () => lockReleases(this.#store, lockHolder))
      : []
    const isHeld = holderOf(job.fence) !== undefined
    const commit = new TableCommit(this.#parts, isHeld ? { ...request, fence: job.fence } : request)
    // Once released, the run needs a job if a signal or a cancellation has come meanwhile.
    const releasesRun = isHeld && commit.releases
    const { queue, priority } = record.dispatch
    const nudge = releasesRun ? { queue, path, id: jobs.newId(), priority } : undefined
    let tries = 0
    const isWritten = await this.#sendAndSettle(commit.withKeys([], lockDeletes), () => {
      const sent = commit.sent({ nudge })
      const send = (): Promise<boolean> => this.#send(sent)
      return throughOutage(world, job.signal, async () => {
        tries += 1
        if (await untilRoom(world, job.signal, () => jobs.advancing?.(request, send) ?? send())) return true
        // An earlier try may have been applied although its reply was lost.
        if (tries === 1 || commit.stamp === undefined) return false
        return (await this.head(path))?.version.stamp === commit.stamp
      })
    })
    if (isWritten && releasesRun) (job as HeldJob).isReleased = true
    return isWritten
  }

  async startHeld(request: RunCommit, owner: number): Promise<number | false | 'use-queue'> {
    const commit = new TableCommit(this.#parts, request).holdBy(owner)
    const sealing = request.userWrites && commit.sealKeys(layerOf(this.#store))
    if (sealing !== undefined) await sealing
    const reply = await this.#calls.commit(commit.sent({ queue: request.wake?.queue }))
    return throwIfRefused(reply) as number | false | 'use-queue'
  }

  async release(owner: number, wake: Wake): Promise<void> {
    await this.#send(new TableCommit(this.#parts, { wake }).release(wake.path, owner).sent())
  }

  ownerOf(run: RunHead): number | undefined {
    return versionOf(run)?.row?.[column.owner] ?? undefined
  }

  async heldBy(owner: number | undefined, signal: AbortSignal): Promise<string[]> {
    const { schema } = this.#calls.access.place
    const isGone = `not exists (select from ${schema}.store_leases l where l.id = r.owner)`
    const rows = `select json_build_array(name, id) from ${schema}.runs r where owner is not null and (owner = $1 or ${isGone})`
    const list = `to_json(array(${rows} order by owner))`
    const found = await this.#calls.select(list, [owner ?? null], { signal })
    return (found as string[][]).map((place) => place.map(encodeURIComponent).join('/'))
  }

  onRelease(path: string, owner: number, onReleased: () => void): () => void {
    const see = (row: RunRow | null): void => {
      if (row?.[column.owner] !== owner) onReleased()
    }
    return this.#watches.add({ ...placeOf(path), events: runEvents.release, see })
  }

  async import(moved: MovedRun): Promise<boolean> {
    const commit = new TableCommit(this.#parts, {}).withKeys(moved.compare, moved.then)
    const sent = commit.import({ ...moved, untilMs: moved.untilMs && storable(moved.untilMs) }).sent()
    return await this.#send({ ...sent, isImport: true })
  }

  async hasReceipt(id: string): Promise<boolean> {
    return (await this.#calls.read({ read: 'receipt', other: id })) !== null
  }

  async reply(id: string): Promise<UpdateReply | undefined> {
    return parsed(await this.#calls.read({ read: 'reply', other: id }))
  }

  async lateSignals({ path }: RunHead): Promise<LateSignal[]> {
    return (await this.#notes(path, signalKinds.late)).map(([, body]) => JSON.parse(body) as LateSignal)
  }

  async wasCancelledLate({ path }: RunHead, options?: CallOptions): Promise<boolean> {
    return (await this.#notes(path, signalKinds.cancel, options)).length > 0
  }

  async restoreSignals(run: RunHead): Promise<void> {
    const { path } = run
    const changes = (await this.#notes(path, signalKinds.kept)).map(
      ([id, body]) => ({ do: 'send', path, id, signal: JSON.parse(body) as StoredSignal }) as const,
    )
    await this.commit({ expect: [{ is: 'unchanged', run }], changes })
  }

  async lock(key: string, path: string, fence: Fence): Promise<HeldLock | undefined> {
    // Waiting for a lock that another run holds needs no write.
    const held = await readLock(this.#store, key)
    const commit = new TableCommit(this.#parts, { expect: [{ is: 'open', path }], fence })
    const take = () => this.#send(commit.withKeys([isAbsent(key)], [putJson(key, path)]).sent())
    if (held === undefined && (await take())) return await readLock(this.#store, key)
    // An empty commit tells a lost fence from a lock that is taken.
    if (!(await this.commit({ fence }))) throw staleToken(fence)
    return held ?? (await readLock(this.#store, key))
  }

  /** Only a store key can be a fence, so the run gets an "end fence" key for the time of the write. */
  async whileEnded(run: RunHead, write: (fence: Fence) => Promise<void>): Promise<void> {
    const key = endFenceKey(run.path)
    const stamp = versionOf(run)?.stamp
    const commit = new TableCommit(this.#parts, { expect: [{ is: 'unchanged', run }] })
    if (!(await this.#send(commit.withKeys([], [putJson(key, stamp)]).sent()))) return
    const [kv] = await readKeys(this.#store, [key])
    if (kv?.createRevision === undefined || recordIn(kv) !== stamp) return
    const fence = { key, token: kv.createRevision }
    await endingWith(write(fence), async () => {
      await this.#store.txn({ compare: [fenceCompare(fence)], then: [deleteKey(key)] })
    })
  }

  listen(path: string, what: 'signal' | 'cancel', check: () => void, signal: AbortSignal): void {
    if (signal.aborted) return
    let last: unknown = 'not seen'
    const see = (row: RunRow | null): void => {
      const now = row?.[what === 'signal' ? column.lastSignal : column.cancel]
      if (now !== last) check()
      last = now
    }
    const stop = this.#watches.add({ ...placeOf(path), events: runEvents[what], see })
    signal.addEventListener('abort', stop, { once: true })
  }

  follow(path: string, onChange: (record: RunRecord | undefined) => void): () => void {
    let isFirst = true
    const see = (row: RunRow | null): void => {
      onChange(isFirst ? undefined : ifOpen(row && runIn(row))?.record)
      isFirst = false
    }
    return this.#watches.add({ ...placeOf(path), events: runEvents.save, see })
  }

  ended(path: string, signal: AbortSignal): Promise<RunHead | undefined> {
    return this.#watchUntil<RunRow, RunHead>(placeOf(path), signal, (row, resolve) => {
      const run = row ? runIn(row) : undefined
      if (run === undefined || hasEnded(run.record)) resolve(run)
    })
  }

  replied(id: string, signal: AbortSignal): Promise<UpdateReply | undefined> {
    type State = [wasSent: boolean, reply: string | null]
    return this.#watchUntil<State, UpdateReply>({ name: '', id }, signal, (state, resolve) => {
      const [wasSent, reply = null] = state ?? []
      if (reply !== null || !wasSent) resolve(parsed(reply))
    })
  }

  within(transaction: SqlTransaction): SqlReads {
    const text = `select ${this.#calls.access.place.schema}.read_runs($1::text::jsonb) as reply`
    const read = async (request: object): Promise<unknown> => {
      const { rows } = await joinTransaction(transaction)<object>(text, [JSON.stringify([request])])
      return (JSON.parse(Object.values(rows[0] as object)[0] as string) as unknown[])[0]
    }
    return {
      async record(path) {
        const row = (await read({ read: 'head', ...placeOf(path) })) as RunRow | null
        return row ? runIn(row).record : undefined
      },
      hasReceipt: async (id) => (await read({ read: 'receipt', other: id })) !== null,
    }
  }

  async sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    const sweep = `${this.#calls.access.place.schema}.sweep_runs($1)`
    let hasMore = true
    while (hasMore) hasMore = (await this.#calls.select(sweep, [Math.floor(nowMs)], { signal })) === true
  }

  close(): Promise<void> {
    this.#watches.close()
    return this.#calls.close()
  }

  async #readRun(read: 'head' | 'whole', path: string, options?: CallOptions): Promise<TableRun | undefined> {
    const row = await this.#calls.read<RunRow | null>({ read, ...placeOf(path) }, options)
    return row ? runIn(row) : undefined
  }

  #notes(path: string, kind: number, options?: CallOptions): Promise<SignalRows> {
    return this.#calls.read({ read: 'notes', ...placeOf(path), kind }, options)
  }

  async #send(commit: SentCommit, options?: CallOptions): Promise<boolean> {
    return throwIfRefused(await this.#calls.commit(commit, options)) === true
  }

  async #sendAndSettle(commit: TableCommit, send: () => Promise<boolean>): Promise<boolean> {
    let isWritten = false
    try {
      const sealing = commit.sealKeys(layerOf(this.#store))
      if (sealing !== undefined) await sealing
      isWritten = await send()
      return isWritten
    } finally {
      commit.settle(isWritten)
    }
  }

  #watchUntil<State, End>(
    place: Pick<Watcher<State>, 'name' | 'id'>,
    signal: AbortSignal,
    see: (state: State | null, resolve: (end: End | undefined) => void) => void,
  ): Promise<End | undefined> {
    const end = Promise.withResolvers<End | undefined>()
    const watcher = { ...place, events: runEvents.end, fail: end.reject }
    const stop = this.#watches.add<State>({ ...watcher, see: (state) => see(state, end.resolve) })
    return untilAborted(end.promise, signal).finally(stop)
  }
}

function runThatReleasesLocks({ changes = [] }: RunCommit): StoredRun | undefined {
  for (const change of changes)
    if ((change.do === 'end' || change.do === 'continue') && change.run.record.effects.locks !== undefined)
      return change.run
  return undefined
}

const endFenceKey = (path: string): string => `${transactionsPrefix}end-fences/${digestOf(path)}`

/** The fences of `whileEnded` that this commit must break. */
function endFencesIn({ changes = [] }: RunCommit): string[] {
  return changes.flatMap((change) => {
    if (change.do === 'start') return change.replacesEnded ? endFenceKey(change.path) : []
    return change.do === 'replace' || change.do === 'erase' ? endFenceKey(change.run.path) : []
  })
}

function ifOpen(run: TableRun | null | undefined): TableRun | undefined {
  return run && !hasEnded(run.record) ? run : undefined
}

function parsed<T>(json: string | null): T | undefined {
  return json === null ? undefined : (JSON.parse(json) as T)
}

function throwIfRefused(reply: CommitReply): Exclude<CommitReply, object> {
  if (typeof reply !== 'object') return reply
  if (reply.refused === 'lease-not-found')
    throw refusal('lease-not-found', `there is no lease ${reply.lease}`)
  throw refusal(
    reply.refused === 'too-large' ? 'too-large' : 'invalid-argument',
    `the store refused the transaction: ${reply.refused}`,
  )
}
