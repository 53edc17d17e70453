// Adds one process's jobs to a queue, in the order of the calls. Jobs that wait together share one step: a group of
// commands that the job store applies in one request. A job reaches the queue in one of three ways:
//
// - directly, as a rule. Jobs in the inbox are older, so they are moved in first;
// - through the inbox, a range of store keys, if a user's store transaction adds it (`inbox.ts`);
// - through the keys under `jobs/`, if the process's role may write only those (`restricted-producer.ts`).
//
// An `Addition` is an encoded job, plus the store `writes` that its `after` or `onEnd` option must commit with it.
// A user may give a job a custom id. While another job holds that id, the new one is a duplicate and is dropped. A
// finished job may be replaced, but only in a step of its own.
import { microtask } from '../../core/base/microtask.ts'
import { detached } from '../../core/base/async-context.ts'
import { Batcher } from '../../core/base/batcher.ts'
import { flattened } from '../../core/base/flattened.ts'
import { deleteKey, isAbsent } from '../../core/block/key-operations.ts'
import type { QueueWrite } from '../../core/block/shared-writes.ts'
import { ifError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStep } from '../../core/contracts/job-store.ts'
import type { SqlTransaction } from '../../core/contracts/sql-jobs.ts'
import type { CallOptions, WriteOptions } from '../../core/contracts/store.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { inChunks } from '../../core/messages/in-chunks.ts'
import { replacing } from './dead-letter-copy.ts'
import { emptyInbox, inboxWrites, queueLength, maxStepBytes } from './inbox.ts'
import type { Addition } from './job-addition.ts'
import { hasEnded } from './job-end.ts'
import { headerIn } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'
import { addRestricted, restrictedWrites } from './restricted-producer.ts'

interface PendingAdd {
  readonly addition: Addition
  resolve(isNew: boolean): void
  reject(error: unknown): void
}

type StepResult =
  /** `ids` has the id of each added job, and none for a duplicate. */
  | { readonly kind: 'sent'; readonly ids: readonly (string | undefined)[] }
  /** Nothing was added, because the inbox may get a job with one of the custom ids. Each job must check its own. */
  | { readonly kind: 'postponed' }

const maxJobsPerStep = 1_000
const bytesOf = ({ job }: Addition): number => job.body.length
const hasCustomId = ({ job }: Addition): boolean => job.uniqueForMs !== undefined

export class JobIntake {
  readonly #link: QueueLink
  readonly #batcher: Batcher<PendingAdd>
  /** Set once this process's role has turned out to allow writes only under `jobs/`. */
  #isRestricted = false
  /** Caches the probe of the role's permissions. */
  #roleCheck: Promise<void> | undefined

  constructor(link: QueueLink) {
    this.#link = link
    this.#batcher = new Batcher({
      lanes: 1,
      bytesMax: maxStepBytes,
      bytesOf: ({ addition }) => bytesOf(addition),
      maxCount: (waiting) => this.#stepLength(waiting),
      defer: (start) => detached(() => microtask(start)),
      run: (batch) =>
        this.#store(batch, {}).catch((error: unknown) => {
          for (const pending of batch) pending.reject(error)
        }),
    })
  }

  /** Resolves with false if the job's id is taken. */
  add(addition: Addition): Promise<boolean> {
    const added = new Promise<boolean>((resolve, reject) => this.#batcher.add({ addition, resolve, reject }))
    // Closing the queue service waits for the last add.
    this.#link.lastAdd = added
    return added
  }

  /** Returns for each job whether it is new. A call with a fence, signal or timeout gets steps of its own. */
  async addMany(additions: readonly Addition[], options: WriteOptions): Promise<boolean[]> {
    const canShareBatches = (options.fence ?? options.signal ?? options.timeoutMs) === undefined
    const areNew: boolean[] = []
    for (const chunk of inChunks(additions, bytesOf, { maxCount: maxJobsPerStep, bytesMax: maxStepBytes })) {
      if (canShareBatches) {
        areNew.push(...(await Promise.all(chunk.map((addition) => this.add(addition)))))
        continue
      }
      const offset = areNew.length
      const remaining = chunk.map((addition, i) => ({
        addition,
        resolve: (isNew: boolean): void => void (areNew[offset + i] = isNew),
      }))
      while (remaining.length > 0)
        await this.#store(remaining.splice(0, this.#stepLength(remaining, options.fence)), options)
    }
    return areNew
  }

  /** Adds jobs inside the user's SQL transaction, which can neither check a fence nor write store keys. */
  async addIn(
    transaction: SqlTransaction,
    additions: readonly Addition[],
    { fence, signal }: WriteOptions,
  ): Promise<readonly boolean[]> {
    if (fence !== undefined || additions.some(({ writes }) => writes.length > 0)) {
      const hasHook = additions.some(({ job }) => headerIn(job.body).owner?.hook !== undefined)
      const jobOption = hasHook ? 'onEnd' : 'after'
      const field = fence === undefined ? jobOption : 'fence'
      throw refusal('invalid-argument', `${field} cannot be used together with transaction`, { field })
    }
    if (signal?.aborted === true) throw abortedError(signal)
    const jobs = additions.map(({ job }) => ({ ...job, replacesEnded: true }))
    return await this.#link.jobs.sql.add(transaction, this.#link.queue, jobs)
  }

  /** Returns the writes for a user's store transaction. That cannot fall back on `jobs/`, so check the role first. */
  async writes(addition: Addition): Promise<QueueWrite> {
    if (this.#link.store.hasRole === true) await (this.#roleCheck ??= detached(() => this.#checkRole()))
    return await (this.#isRestricted ? restrictedWrites : inboxWrites)(this.#link, addition)
  }

  /** Counts the unfinished jobs, as far as this process's role may see them. */
  async length(call: CallOptions): Promise<number> {
    const { store, keys } = this.#link
    return await queueLength(this.#link, call).catch(async (error: unknown) => {
      if (!isAlthingError(error, 'permission-denied')) throw error
      return (await store.range({ ...keys.range('jobs'), countOnly: true }, call)).count
    })
  }

  /** Probes the role without writing: a transaction needs the permissions of its unused branch too. */
  async #checkRole(): Promise<void> {
    const { store, keys } = this.#link
    const mayWrite = (kind: 'inbox' | 'jobs'): Promise<boolean> =>
      store
        .txn({ then: [], else: [deleteKey(keys.of(kind, '0'))] })
        .then(() => true, ifError('permission-denied', false))
    try {
      const [mayWriteInbox, mayWriteJobs] = await Promise.all([mayWrite('inbox'), mayWrite('jobs')])
      if (mayWriteJobs && !mayWriteInbox) this.#isRestricted = true
    } catch {
      // Probe again next time. The user's transaction will report this error.
      this.#roleCheck = undefined
    }
  }

  // Returns how many of the first jobs can share a step. A step with a fence or with store writes is atomic, and has a
  // lower limit. One taken id would reject all its jobs, so there a job with a custom id goes alone.
  #stepLength(waiting: readonly Pick<PendingAdd, 'addition'>[], fence?: WriteOptions['fence']): number {
    const { maxAtomicJobs } = this.#link
    let count = 0
    let isAtomic = fence !== undefined
    let hasCustomIds = false
    for (const { addition } of waiting) {
      isAtomic ||= addition.writes.length > 0
      hasCustomIds ||= hasCustomId(addition)
      const exceedsAtomicStep = isAtomic && (hasCustomIds || count >= maxAtomicJobs)
      if (count === maxJobsPerStep || exceedsAtomicStep) break
      count += 1
    }
    return Math.max(1, count)
  }

  /** Adds the jobs directly, or under `jobs/` if the role does not allow that. */
  async #store(batch: readonly Omit<PendingAdd, 'reject'>[], options: WriteOptions): Promise<void> {
    let permissionError: unknown
    try {
      if (!this.#isRestricted) return await this.#storeInQueue(batch, options)
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied') || error.outcome === 'unknown') throw error
      permissionError = error
    }
    try {
      for (const pending of batch) {
        pending.resolve(await addRestricted(this.#link, pending.addition, options))
        this.#isRestricted = true
      }
    } catch (error) {
      // If the role allows neither way, report the error of the usual one.
      throw isAlthingError(error, 'permission-denied') ? (permissionError ?? error) : error
    }
  }

  async #storeInQueue(batch: readonly Omit<PendingAdd, 'reject'>[], options: WriteOptions): Promise<void> {
    const additions = batch.map(({ addition }) => addition)
    // A job that replaces a finished one needs a step of its own. To keep the order, all jobs then go one by one.
    if (batch.length > 1 && (await this.#reusesFinishedId(additions, options))) {
      for (const pending of batch) await this.#storeInQueue([pending], options)
      return
    }
    const result = await this.#addTogether(additions, options)
    if (result.kind === 'sent') {
      // A single job that was refused gets a second try below, if its id belongs to a finished job.
      const isLoneRefusal = batch.length === 1 && result.ids[0] === undefined
      const mayReplace = isLoneRefusal && (await this.#reusesFinishedId(additions, options))
      if (!mayReplace) return batch.forEach((pending, i) => pending.resolve(result.ids[i] !== undefined))
    }
    for (const pending of batch) pending.resolve(await this.#addAlone(pending.addition, options))
  }

  async #reusesFinishedId(
    additions: readonly Addition[],
    { signal, timeoutMs }: WriteOptions,
  ): Promise<boolean> {
    const { jobs, queue } = this.#link
    const ids = additions.filter(hasCustomId).map(({ job }) => job.id)
    if (ids.length === 0) return false
    const stored = await jobs.get(queue, ids, { signal, timeoutMs })
    return stored.some((job) => job !== undefined && hasEnded(job))
  }

  /** Adds the jobs in one step. The job store refuses it while older jobs wait in the inbox or under `jobs/`. */
  async #addTogether(additions: readonly Addition[], options: WriteOptions): Promise<StepResult> {
    const link = this.#link
    const writes = flattened(additions, (addition) => addition.writes)
    const step: JobStep = {
      commands: [{ queue: link.queue, type: 'add', jobs: additions.map(({ job }) => job) }],
      txn: writes.length === 0 ? undefined : { compare: [], then: writes },
      unlessKeysIn: link.keys.range('inbox'),
      orKeysIn: link.keys.range('jobs'),
    }
    let outcome = await link.run(step, options)
    if (outcome.refused === 'keys') {
      // Move the older jobs in, and repeat the step without that condition.
      await emptyInbox(link, { signal: options.signal, timeoutMs: options.timeoutMs })
      if (additions.some(hasCustomId)) return { kind: 'postponed' }
      outcome = await link.run({ commands: step.commands, txn: step.txn }, options)
    }
    const reply = outcome.refused === undefined ? outcome.replies[0] : undefined
    return { kind: 'sent', ids: reply?.type === 'add' ? reply.ids : [] }
  }

  /** Adds one job, unless the inbox has its id. It may replace a finished job with the same id. */
  async #addAlone({ job, writes }: Addition, options: WriteOptions): Promise<boolean> {
    const { keys, queue } = this.#link
    const { signal, timeoutMs } = options
    const step: JobStep = {
      commands: [{ queue, type: 'add', jobs: await replacing(this.#link, job, { signal, timeoutMs }) }],
      txn: {
        compare: [isAbsent(keys.of('inbox', job.id))],
        // A `reuse` key tells users' transactions that a finished job's id is free, which this one no longer is.
        then: [...writes, deleteKey(keys.of('reuse', job.id))],
      },
    }
    return (await this.#link.run(step, options)).refused === undefined
  }
}
