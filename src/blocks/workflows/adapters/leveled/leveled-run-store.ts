// The `RunStore` for PostgreSQL, whose runs are in keys until an upgrade raises the format level and moves them to
// tables. A run is in one place, and only moves that way. So a read tries the keys first, and a commit first moves
// its runs. `level.tables` is set once this process knows of the raise, and `level.refresh()` asks the store.
import { withAnySignal } from '../../../../core/base/any-signal.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import { formatLevelKey } from '../../../../core/contracts/format-level.ts'
import type { SqlTransaction } from '../../../../core/contracts/sql-transaction.ts'
import type { CallOptions, Fence, Store, WriteOptions } from '../../../../core/contracts/store.ts'
import { pause, untilAborted } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { hasEnded, type RunRecord, unknownRun } from '../../model/run-record.ts'
import type { KeyedJobs } from '../../storage/keyed-jobs.ts'
import { receipts, updateReplies } from '../keys/run-keys.ts'
import { isKeyed, stampOf } from '../keys/take-out.ts'
import { LeveledInbox } from './leveled-inbox.ts'
import { LeveledSearch } from './leveled-search.ts'
import type { RunJob } from '../../storage/run-jobs.ts'
import { LevelRaised, RunLevel } from './run-level.ts'
import type {
  InboxReader,
  Recipient,
  RunAdapter,
  RunChange,
  RunCommit,
  RunCondition,
  RunHead,
  RunStore,
  SqlReads,
  StoredRun,
  TaskStart,
  UpdateReply,
} from '../../storage/run-store.ts'
import { type RunTables, runFormatOf, type TableJobs } from '../../storage/run-tables.ts'
import type { HeldLock } from '../../storage/run-locks.ts'

const movingPollMs = 250
const isNotEmpty = (list: readonly unknown[]): boolean => list.length > 0

export class LeveledRunStore implements RunAdapter {
  readonly level: RunLevel
  readonly search: LeveledSearch
  readonly #store: Store
  readonly #world: World
  readonly #jobs: KeyedJobs & TableJobs
  /** The paths that each job's task has moved. A save must encode its run at once, so it cannot await a move. */
  readonly #movedPaths = new WeakMap<RunJob, ReadonlySet<string>>()

  constructor(parts: { readonly store: Store; readonly world: World }, jobs: KeyedJobs & TableJobs) {
    this.level = new RunLevel(parts, jobs)
    this.search = new LeveledSearch(this.level)
    this.#store = parts.store
    this.#world = parts.world
    this.#jobs = jobs
  }

  readonly head: RunStore['head'] = (path, options) => this.#read((runs) => runs.head(path, options))
  readonly open: RunStore['open'] = (path) => this.#read((runs) => runs.open(path))
  readonly read: RunStore['read'] = (path, options) => this.#read((runs) => runs.read(path, options))
  readonly outline: RunStore['outline'] = (path, options) => this.#read((runs) => runs.outline(path, options))
  readonly signal: RunStore['signal'] = (path, id) => this.#read((runs) => runs.signal(path, id))
  readonly cancellation: RunStore['cancellation'] = (path) => this.#read((runs) => runs.cancellation(path))
  readonly hasReceipt: RunStore['hasReceipt'] = (id) => this.#read((runs) => runs.hasReceipt(id))
  readonly reply: RunStore['reply'] = (id) => this.#read((runs) => runs.reply(id))
  readonly lateSignals: RunStore['lateSignals'] = (run) =>
    this.#read((runs) => runs.lateSignals(run), isNotEmpty)
  readonly wasCancelledLate: RunStore['wasCancelledLate'] = (run, options) =>
    this.#read((runs) => runs.wasCancelledLate(run, options))

  beginTask(path: string, signalId: string | undefined): Promise<TaskStart> {
    const isInKeys = ({ head, hasInbox }: TaskStart): boolean => head !== undefined || hasInbox
    return this.#read((runs) => runs.beginTask(path, signalId), isInKeys)
  }

  recipient(path: string, receiptId: string | undefined, options?: CallOptions): Promise<Recipient> {
    const read = async (runs: RunStore): Promise<Recipient> => {
      const found = await runs.recipient(path, receiptId, options)
      return runs === this.level.keys
        ? { ...found, inbox: new LeveledInbox(this.level, path, found.inbox) }
        : found
    }
    return this.#read(read, ({ head }) => head !== undefined)
  }

  inbox(path: string): InboxReader {
    const { level } = this
    return level.hasKeys ? new LeveledInbox(level, path) : this.#tables.inbox(path)
  }

  async load(head: RunHead, options?: CallOptions, earlier?: StoredRun): Promise<StoredRun | undefined> {
    if (!isKeyed(head)) return await this.#tables.load(head, options, earlier)
    const run = await this.level.keys.load(head, options, earlier && isKeyed(earlier) ? earlier : undefined)
    return run ?? (await (await this.level.refresh())?.read(head.path, options))
  }

  started(path: string, record: RunRecord): StoredRun {
    const { tables, keys } = this.level
    return tables?.knows(record) ? tables.started(path, record) : keys.started(path, record)
  }

  reuse(run: StoredRun, head: RunHead): boolean {
    return isKeyed(head) ? isKeyed(run) && this.level.keys.reuse(run, head) : this.#tables.reuse(run, head)
  }

  async result(head: RunHead, options?: CallOptions): Promise<string | undefined> {
    if (!isKeyed(head))
      return this.level.tables ? await this.#tables.result(head, options) : head.record.status.result
    return await this.level.keys.result(head, options).catch(async (error: unknown) => {
      if (!isAlthingError(error, 'not-found') || (await this.level.refresh()) === undefined) throw error
      const moved = await this.#tables.read(head.path, options)
      if (moved === undefined) throw unknownRun(head.path)
      return moved.record.status.result
    })
  }

  async commit(commit: RunCommit, options?: WriteOptions): Promise<boolean> {
    const done = this.level.tables
      ? 'raised'
      : await unlessRaised(this.level.keys.commit(forKeys(commit), options))
    return done === 'raised' ? await this.#tables.commit(await this.#afterMoving(commit), options) : done
  }

  /** Returns `again` after the level was raised, or after moving the commit's runs from the keys to the tables. */
  advance(job: RunJob, commit: RunCommit): Promise<boolean | 'again'> {
    const { level } = this
    if (level.tables === undefined)
      return unlessRaised(level.keys.advance(job, forKeys(commit))).then((done) =>
        done === 'raised' ? 'again' : done,
      )
    const moved = this.#movedPaths.get(job)
    const unmoved = level.hasKeys ? pathsIn(commit).filter((path) => !moved?.has(path)) : []
    if (unmoved.length === 0) return level.tables.advance(job, this.#forTables(commit))
    this.#movedPaths.set(job, new Set([...(moved ?? []), ...unmoved]))
    return Promise.all(unmoved.map((path) => level.move(path))).then(() => 'again')
  }

  async restoreSignals(run: RunHead): Promise<void> {
    if (this.level.tables === undefined) await unlessRaised(this.level.keys.restoreSignals(run))
    // A move may have taken the signals away before they were read.
    if ((await this.level.refresh()) === undefined) return
    await this.#afterMoving({ expect: [{ is: 'unchanged', run }] })
    await this.#tables.restoreSignals(run)
  }

  async lock(key: string, path: string, fence: Fence): Promise<HeldLock | undefined> {
    const lock = this.level.tables ? 'raised' : await unlessRaised(this.level.keys.lock(key, path, fence))
    if (lock !== 'raised') return lock
    await this.level.move(path)
    return await this.#tables.lock(key, path, fence)
  }

  whileEnded(ended: RunHead, write: (fence: Fence) => Promise<void>): Promise<void> {
    return (isKeyed(ended) ? this.level.keys : this.#tables).whileEnded(ended, write)
  }

  listen(path: string, what: 'signal' | 'cancel', check: () => void, signal: AbortSignal): void {
    const inKeys = (either: AbortSignal): Promise<never> => {
      this.level.keys.listen(path, what, check, either)
      return new Promise(() => {})
    }
    const inTables = async (): Promise<void> => this.#tables.listen(path, what, check, signal)
    this.#wait(signal, inKeys, inTables).catch(() => {})
  }

  follow(path: string, onChange: (record: RunRecord | undefined) => void): () => void {
    const { level } = this
    if (level.tables !== undefined) return level.tables.follow(path, onChange)
    let stop = level.keys.follow(path, onChange)
    const forget = level.onRaised(() => {
      stop()
      stop = this.#tables.follow(path, onChange)
    })
    return () => {
      forget()
      stop()
    }
  }

  ended(path: string, signal: AbortSignal): Promise<RunHead | undefined> {
    const inTables = async (): Promise<RunHead | undefined> => {
      // This reader may lack the permission to move the run, so it polls until the run's next commit has done that.
      for (; this.level.hasKeys; await pause(this.#world, movingPollMs, signal)) {
        signal.throwIfAborted()
        const head = await this.head(path, { signal })
        if (head === undefined || hasEnded(head.record)) return head
        if (!isKeyed(head)) break
      }
      return await this.#tables.ended(path, signal)
    }
    return this.#wait(signal, (either) => this.level.keys.ended(path, either), inTables)
  }

  replied(id: string, signal: AbortSignal): Promise<UpdateReply | undefined> {
    const inTables = (): Promise<UpdateReply | undefined> => this.#tables.replied(id, signal)
    return this.#wait(signal, (either) => this.level.keys.replied(id, either), inTables)
  }

  /** Reads through the user's transaction. It uses no other connection, since the user's code may hold them all. */
  within(transaction: SqlTransaction): SqlReads {
    const { level } = this
    const read = async <T>(readWith: (reads: SqlReads) => Promise<T>): Promise<T> => {
      const found = level.hasKeys ? await readWith(level.keys.within(transaction)) : undefined
      if (found) return found
      const isRaised = level.tables ?? (await this.#jobs.readKey?.(transaction, formatLevelKey))
      if (isRaised === undefined) return found as T
      if (level.tables !== undefined) return await readWith(level.tables.within(transaction))
      // Only the transaction has seen the raise, so the tables are opened for this one read.
      const format = await runFormatOf(this.#store)
      const tables = format?.open({ store: this.#store, world: this.#world }, this.#jobs) as RunTables
      return await readWith(tables.within(transaction)).finally(() => void tables.close())
    }
    return {
      record: (path) => read((reads) => reads.record(path)),
      hasReceipt: (id) => read((reads) => reads.hasReceipt(id)),
    }
  }

  async sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    const tables = await this.level.refresh()
    if (tables === undefined) return void (await unlessRaised(this.level.keys.sweep(nowMs, signal)))
    await tables.sweep(nowMs, signal)
    for (const expiry of [receipts, updateReplies]) await expiry.sweep(this.#store, nowMs, signal)
  }

  get #tables(): RunTables {
    return this.level.tables as RunTables
  }

  /** Reads the keys, and then the tables unless the keys had it. */
  async #read<T>(
    read: (runs: RunStore) => Promise<T>,
    isInKeys: (found: T) => boolean = Boolean,
  ): Promise<T> {
    const { level } = this
    if (level.hasKeys) {
      const found = await read(level.keys)
      if (isInKeys(found) || (await level.refresh()) === undefined) return found
    }
    return await read(this.#tables)
  }

  /** Waits in the keys, and continues in the tables once the level is raised. */
  async #wait<T>(
    signal: AbortSignal,
    inKeys: (either: AbortSignal) => Promise<T | undefined>,
    inTables: () => Promise<T | undefined>,
  ): Promise<T | undefined> {
    const { level } = this
    if (level.tables === undefined) {
      const raised = new AbortController()
      const forget = level.onRaised(() => raised.abort())
      const found = await withAnySignal([signal, raised.signal], (either) =>
        untilAborted(inKeys(either), either),
      )
        .catch((error: unknown) => (raised.signal.aborted ? undefined : Promise.reject(error)))
        .finally(forget)
      if (found !== undefined || (await level.refresh()) === undefined) return found
    }
    return await inTables()
  }

  async #afterMoving(commit: RunCommit): Promise<RunCommit> {
    if (this.level.hasKeys) await Promise.all(pathsIn(commit).map((path) => this.level.move(path)))
    return this.#forTables(commit)
  }

  /** Converts the runs and inbox readers that a commit got from the keys, so that the tables accept them. */
  #forTables(commit: RunCommit): RunCommit {
    const tables = this.#tables
    return mapParts(commit, (each) => {
      if ('run' in each && isKeyed(each.run)) tables.adopt(each.run, stampOf(each.run))
      return 'inbox' in each && each.inbox instanceof LeveledInbox
        ? { ...each, inbox: each.inbox.inTables(tables) }
        : each
    })
  }
}

function forKeys(commit: RunCommit): RunCommit {
  return mapParts(commit, (each) =>
    'inbox' in each && each.inbox instanceof LeveledInbox ? { ...each, inbox: each.inbox.reader } : each,
  )
}

function mapParts(
  commit: RunCommit,
  map: <Each extends RunCondition | RunChange>(each: Each) => Each,
): RunCommit {
  return { ...commit, expect: commit.expect?.map(map), changes: commit.changes?.map(map) }
}

function pathsIn({ expect = [], changes = [] }: RunCommit): string[] {
  const paths = [...expect, ...changes].flatMap((each) => {
    if ('run' in each) return each.run.path
    if ('inbox' in each) return each.inbox instanceof LeveledInbox ? each.inbox.path : []
    return 'path' in each ? each.path : []
  })
  return [...new Set(paths)]
}

function unlessRaised<T>(work: Promise<T>): Promise<T | 'raised'> {
  return work.catch((error: unknown) => (error instanceof LevelRaised ? 'raised' : Promise.reject(error)))
}
