import { type Fence, fenceCompare, fencedTxn, staleToken } from '../../core/block/fencing.ts'
import { untilRoom } from '../../core/block/insist.ts'
import {
  deleteKey,
  isAbsent,
  isPresent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Compare, KeyValue, Operation } from '../../core/contracts/store.ts'
import { type Commit, lockReleases, prepareEnd } from './ending.ts'
import { deleteHistory, type History } from './history.ts'
import { Mailbox, updatePrefix } from './mailbox.ts'
import { mailOfEndingRun, startNextRun } from './next-run.ts'
import type { SagaJob, Write } from './saga-jobs.ts'
import type { SagaParts } from './saga-parts.ts'
import { keys, placeOf, type SagaRecord, type UnresolvedEffect } from './saga-record.ts'
import { recordWrite } from './saga-start.ts'
import { type IndexedState, indexedStatesOf, reindex } from './state-index.ts'
import { alarmingOf, noteUnreadSignal } from './unresolved.ts'

/** What a job has read of its saga. */
export interface Found {
  readonly head: Pick<KeyValue, 'value'> & Partial<KeyValue>
  readonly cancel?: KeyValue | undefined
  readonly mailbox?: KeyValue | undefined
}

interface RecordCommit extends Commit {
  /** The record that takes the place of this one. */
  readonly next?: SagaRecord
  readonly dropsMail?: boolean
  readonly dropsPages?: boolean
}

/** `refused`: one of the commit's own conditions did not hold. */
type Outcome = 'written' | 'refused' | 'cancelled'

/** The store refuses the user's writes with these, and would do so again. */
const mistakes: readonly string[] = ['invalid-argument', 'too-large', 'permission-denied', 'lease-not-found']

/** The record of one saga while a job drives it. Every write requires the record as this journal last saw it; after one has failed, all later ones do. */
export class Journal {
  readonly parts: SagaParts
  readonly path: string
  readonly history: History
  readonly record: SagaRecord
  readonly mailbox: Mailbox
  /** The names of waits that have timed out since the last write. */
  readonly timeouts: string[] = []
  job!: SagaJob
  /** Once it is stored. */
  ended: SagaRecord | undefined
  /** The record's bytes as this journal last wrote them. */
  written: Uint8Array | undefined
  /** No worker has written the record. */
  isUntouched: boolean
  /** An earlier delivery of this job may have crashed its process. */
  isRedelivered = false
  #hasBegunWriting = false
  #isUnchanged!: Compare
  #indexed: readonly IndexedState[]
  /** The store has it as running, so a cancellation may come. */
  #isRunning = false
  #writing: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined

  constructor(parts: SagaParts, path: string, history: History) {
    this.parts = parts
    this.path = path
    this.history = history
    this.record = history.record
    this.isUntouched = this.record.checkedFrom === undefined && this.record.steps.length === 0
    this.#indexed = indexedStatesOf(this.record)
    this.mailbox = new Mailbox(parts, path, history.record)
  }

  /** This process has just started the saga, and has neither read nor written it since. */
  get isFresh(): boolean {
    return !this.hasWritten && this.isUntouched && !this.#hasBegunWriting
  }

  /** False only in the first pass of the process that started the saga. */
  get hasWritten(): boolean {
    return this.#isUnchanged.target !== 'value'
  }

  /** Begins a pass. */
  attach(job: SagaJob, { head, cancel, mailbox }: Found): void {
    const key = keys.open + this.path
    this.job = job
    this.record.job = job.id
    if (this.record.timer === job.id) this.record.timer = this.record.timerMs = undefined
    this.isRedelivered = job.attempt > 1 && this.written === undefined
    this.written = undefined
    this.#isUnchanged =
      head.modRevision === undefined
        ? { target: 'value', key, op: '=', value: head.value }
        : writtenAt(key, head.modRevision)
    this.#isRunning = this.record.state === 'running'
    this.mailbox.see(mailbox)
    if (cancel !== undefined) this.#cancel(cancel)
  }

  /** From now on the saga is undone. The first reason stays. */
  turnBack(reason: string): void {
    if (this.record.state !== 'running') return
    if (this.record.isFinal === true) this.record.finalAt ??= 0
    Object.assign(this.record, { state: 'compensating', error: reason, isFinal: false, parked: undefined })
  }

  /** Stores the record. Callers share a write that has not begun. Afterwards the saga may turn out to be cancelled. */
  save(): Promise<void> {
    this.#next ??= this.#inTurn(async () => {
      this.#next = undefined
      await this.#store()
    })
    return this.#next
  }

  /** Stores a change of the record together with the user's writes, or neither. `change` returns what takes it back. An error is the store's refusal. */
  saveWith(writes: Write, change: () => () => void): Promise<boolean | Error> {
    return this.#inTurn(async () => {
      const takeBack = change()
      const outcome = await this.#write(
        (head) => ({ ...writes, then: [this.#put(head), ...writes.then] }),
        true,
      ).catch((error: unknown) =>
        isAlthingError(error) && mistakes.includes(error.code) ? error : Promise.reject(error),
      )
      if (outcome === 'written') return true
      takeBack()
      return outcome instanceof Error && outcome
    })
  }

  /** Leaves the saga to a later job: at this wall time, or in another service's queue. */
  suspend(dueMs: number, queue = this.record.queue): Promise<void> {
    const { record, path } = this
    const { jobs, world } = this.parts
    return this.#inTurn(async () => {
      const keepsTimer = record.timerMs === dueMs && record.queue === queue
      const delayMs = Math.max(0, dueMs - world.clock.wallMs())
      const wake = keepsTimer || dueMs === Infinity ? undefined : { queue, path, id: jobs.newId(), delayMs }
      const timer = keepsTimer ? record.timer : wake?.id
      const fields = { queue, timer, timerMs: timer === undefined ? undefined : dueMs, job: undefined }
      const put = (head: SagaRecord): Commit => ({
        compare: [],
        then: [this.#put({ ...head, ...fields })],
        wake,
      })
      if ((await this.#write(put)) === 'cancelled') return await this.#store()
      if (!keepsTimer) this.#removeTimer()
      Object.assign(record, fields)
    })
  }

  end(state: 'completed' | 'aborted', result?: string): Promise<void> {
    const { parts, path, record, mailbox } = this
    return this.#inTurn(async () => {
      for (let mustRead = mailbox.hasUnseenMail; ; mustRead = true) {
        if (mustRead) await mailbox.read()
        // The function has decided to end because no such signal was there. A replay takes it.
        if (mustRead && state === 'completed' && this.timeouts.some((name) => mailbox.hasSignal(name)))
          throw refusal(
            'conflict',
            'a signal arrived as the workflow was ending; the workflow is replayed so that it receives the signal',
          )
        const hasNextRun = await this.#sortMail()
        if (state === 'completed' && record.state !== 'running') return
        const commitOf = await prepareEnd(parts, path, record, result, mustRead)
        const alarming = alarmingOf(record, state)
        const fields = {
          state,
          result: result && this.history.stored(result),
          hasUnresolved: alarming.length > 0 || undefined,
        }
        let ended: SagaRecord | undefined
        const outcome = await this.#write((head) => {
          ended = { ...head, ...fields, endMs: parts.world.clock.wallMs(), job: undefined }
          const { compare, then, wake } = commitOf(ended, mailbox.exists && !hasNextRun)
          return {
            compare: [...compare, ...mailbox.isUnchanged],
            then: hasNextRun ? [...then, deleteKey(keys.signals + path)] : then,
            wake,
            next: ended,
            dropsMail: !hasNextRun,
          }
        })
        if (outcome === 'cancelled') return await this.#store()
        if (outcome === 'refused') continue
        this.ended = ended
        this.#removeTimer()
        this.#warnOf(alarming)
        return hasNextRun ? await startNextRun(parts, path) : undefined
      }
    })
  }

  /** Disposes of the mail that an ending run has not read. True: the rest of it starts another run. */
  async #sortMail(): Promise<boolean> {
    const { mailbox, record } = this
    for (const [id, mail] of mailbox) {
      if (mail.hasStarted !== true) continue
      noteUnreadSignal(record, mail.signal ?? '')
      mailbox.take(id, mail)
    }
    const dropped = mailOfEndingRun(mailbox)
    // The sender of an update gets an error instead.
    for (const [, { signal }] of dropped ?? mailbox)
      if (signal !== undefined && !signal.startsWith(updatePrefix)) noteUnreadSignal(record, signal)
    // A cancellation may still overtake this end, and its rollback waits for these. The next run discards them.
    const awaited = new Set(dropped && record.steps.map(({ child }) => child?.mail))
    for (const [id, mail] of dropped ?? []) {
      if (awaited.has(id)) continue
      if (mailbox.isFull) await this.#store()
      mailbox.take(id, mail)
    }
    return dropped !== undefined
  }

  #warnOf(effects: readonly UnresolvedEffect[]): void {
    if (effects.length === 0) return
    const { name: saga, id } = placeOf(this.path)
    const unresolved = effects.map(({ name, reason }) => `${name} (${reason})`).join(', ')
    this.parts.world.logger.log(
      'warn',
      'a workflow ended with effects that may need a manual check: the listed steps may have changed external systems without being compensated',
      {
        saga,
        id,
        unresolved,
      },
    )
  }

  /** Replaces the record by one without steps. */
  async continueAsNew(input: string): Promise<void> {
    const { parts, path, record, mailbox } = this
    const { kind, atMs, deadlineMs, keepMs, queue, parent, shared } = record
    const run = { number: (record.run?.number ?? 1) + 1, atMs: parts.world.clock.wallMs() }
    const kept = {
      kind,
      atMs,
      deadlineMs,
      keepMs,
      queue,
      parent,
      shared,
      rules: record.rules,
      release: record.release,
    }
    const nonce = randomId(parts.world, 16)
    const next: SagaRecord = { ...kept, nonce, input, run, checkedFrom: 0, state: 'running', steps: [] }
    await this.#inTurn(async () => {
      const alarming = alarmingOf(record, 'completed')
      if (alarming.length > 0) next.unresolved = alarming
      const releases = await lockReleases(parts, path, record)
      await mailbox.read()
      // Signals of the old form stay, and the new run must know which of them were taken.
      if (mailbox.hasOldSignals) next.takenSignals = record.takenSignals
      const { compare, then } = await recordWrite(parts, path, next)
      const outcome = await this.#write((head) => ({
        compare,
        next,
        then: [...then, ...releases, ...deleteHistory(head)],
        wake: { queue, path, id: parts.jobs.newId() },
        dropsPages: true,
      }))
      if (outcome === 'refused') throw staleToken(this.job.fence)
      if (outcome === 'cancelled') return await this.#store()
      this.#removeTimer()
      this.#warnOf(alarming.filter((effect) => record.unresolved?.includes(effect) !== true))
    })
  }

  /** Rejects while another saga holds the lock. */
  async lock(key: string): Promise<Fence> {
    const request = {
      compare: [isAbsent(key), isPresent(keys.open + this.path)],
      then: [putJson(key, this.path)],
      else: [{ op: 'range', key } as const],
    }
    const { revision, replies } = await fencedTxn(this.parts.store, this.job.fence, request)
    if (replies[0]?.op !== 'range') return { key, token: revision }
    const [kv] = replies[0].kvs
    if (kv !== undefined && recordIn(kv) === this.path) return { key, token: kv.createRevision }
    throw new Error(`the lock is held by ${decodeURIComponent(kv === undefined ? 'nobody' : recordIn(kv))}`)
  }

  /** A timer that survives only makes a worker look at the record once more. */
  #removeTimer(): void {
    const { timer, queue } = this.record
    if (timer !== undefined) this.parts.jobs.remove(queue, timer).catch(() => {})
  }

  #inTurn<T>(write: () => Promise<T>): Promise<T> {
    this.#hasBegunWriting = true
    const written = this.#writing.then(write)
    this.#writing = written
    return written
  }

  #put(head: SagaRecord): Operation {
    const put = putJson(keys.open + this.path, head)
    if (put.op === 'put') this.written = put.value
    return put
  }

  /** After a cancellation the results so far are kept for the compensations. It has added a job of its own, which goes on from there. */
  async #store(): Promise<void> {
    const put = (head: SagaRecord): Commit => ({ compare: [], then: [this.#put(head)] })
    if ((await this.#write(put)) === 'cancelled') await this.#write(put)
  }

  /** `isAlone`: it names the user's keys, so it must not share a transaction, whose conditions are all judged first. */
  async #write(commitOf: (head: SagaRecord) => RecordCommit, isAlone = false): Promise<Outcome> {
    const { history, mailbox, timeouts } = this
    const [key, cancelKey] = [keys.open + this.path, keys.cancels + this.path]
    const staysRunning = this.record.state === 'running'
    const head = history.head()
    this.written = undefined
    const commit = commitOf(head)
    const { next = head } = commit
    const [entries, indexed] = [reindex(this.path, this.#indexed, next), indexedStatesOf(next)]
    const [taken, timedOut] = [[...mailbox.taken], timeouts.length]
    const guards = [this.#isUnchanged]
    for (let pages = history.takeOverflow(); pages.length > 0; pages = history.takeOverflow()) {
      // These leave the record as it is, so only the fence keeps two workers from mixing their pages.
      guards[1] = fenceCompare(this.job.fence)
      if ((await this.#send({ compare: guards, then: pages }, true)) === undefined)
        throw staleToken(this.job.fence)
    }
    const compare = [...guards, ...(this.#isRunning ? [isAbsent(cancelKey)] : []), ...commit.compare]
    // A transaction writes a key once, and these commits delete whole ranges.
    const pages = commit.dropsPages === true ? [] : history.unwritten
    const then = [...commit.then, ...pages, ...entries, ...(commit.dropsMail === true ? [] : taken)]
    const revision = await this.#send({ compare, then, wake: commit.wake }, isAlone)
    if (revision === undefined) return await this.#whyRefused(guards, commit.compare.length > 0)
    this.#isUnchanged = writtenAt(key, revision)
    this.isUntouched = false
    this.#indexed = indexed
    this.#isRunning = staysRunning
    history.unwritten.length = 0
    mailbox.taken.splice(0, taken.length)
    timeouts.splice(0, timedOut)
    return 'written'
  }

  /** The revision. A commit with a job ends the pass, and gives 0. */
  #send({ wake, ...write }: Commit, isAlone: boolean): Promise<number | undefined> {
    const { store, world, writes, jobs } = this.parts
    const send = async (): Promise<number | undefined> => {
      if (wake !== undefined) return (await jobs.write(write, wake)) ? 0 : undefined
      if (!isAlone) return await writes.write(write)
      const { succeeded, revision } = await store.txn(write)
      return succeeded ? revision : undefined
    }
    return untilRoom(world, this.job.signal, () => jobs.committing?.(write, send) ?? send())
  }

  async #whyRefused(guards: readonly Compare[], hasConditions: boolean): Promise<Outcome> {
    const { store } = this.parts
    this.written = undefined
    const [cancel] = this.#isRunning ? await readKeys(store, [keys.cancels + this.path]) : []
    if (cancel !== undefined) {
      this.#cancel(cancel)
      return 'cancelled'
    }
    if (hasConditions && (await store.txn({ compare: guards })).succeeded) return 'refused'
    throw staleToken(this.job.fence)
  }

  #cancel(cancel: KeyValue): void {
    this.#isRunning = false
    this.turnBack(recordIn(cancel))
  }
}
