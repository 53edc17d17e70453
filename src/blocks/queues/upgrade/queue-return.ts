import { deleteKey, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { JobCommand, QueueLimits, StoredJob, StoredState } from '../../../core/contracts/job-store.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { stepBytesMax } from '../inbox.ts'
import { hasEnded } from '../job-end.ts'
import { openStates } from '../job-finder.ts'
import { headerIn } from '../job-record.ts'
import { lastSegment, lenderName } from '../queue-keys.ts'
import { interopKey, returning } from './layout-state.ts'
import { pauseKeys, pauseWrites } from './old-pause.ts'
import {
  ascendingRuns,
  entriesMax,
  isMoved,
  isReplaceable,
  jobOf,
  type OldEntry,
  type OldRecords,
} from './old-records.ts'
import { layoutChanged } from './queue-move.ts'

type Place = Pick<StoredJob, 'id' | 'key' | 'order'>

const endedStates = ['completed', 'cancelled', 'dead'] as const

/**
 * Returns a queue to the old layout, for when only workers of version 0.1.0 are left. Any process can continue after a crash. Every method rejects with
 * `conflict` once a new worker has joined or the seal has changed.
 */
export class QueueReturn {
  readonly #old: OldRecords
  readonly #seal: KeyValue | undefined
  readonly #stepMax: number

  constructor(old: OldRecords, seal: KeyValue | undefined) {
    this.#old = old
    this.#seal = seal
    this.#stepMax = Math.min(entriesMax, old.link.stepJobsMax)
  }

  /**
   * Marks a sealed queue as returning if its keys are in order. Otherwise it sorts them, and the caller moves in what was added meanwhile and calls again.
   * `isBusy`: producers keep outrunning this, so it keeps only the order that the limits guarantee.
   */
  async begin(isBusy: boolean): Promise<void> {
    const { link } = this.#old
    await this.#announce()
    const { limits, isPaused } = await link.status()
    const misplaced = await this.#misplaced(isBusy ? limits : { concurrency: 1 })
    for (const ids of ascendingRuns(misplaced, String, this.#stepMax)) await this.#moveToBack(ids)
    if (misplaced.length === 0)
      await this.#step(
        [],
        [],
        [putJson(this.#old.key('upgrade'), returning), ...pauseWrites(link.keys, isPaused)],
      )
  }

  /** The newest job goes first. So the new layout always has the front of the queue, and a move that interrupts this keeps the order. */
  async finish(): Promise<void> {
    const old = this.#old
    const { keys, queue, world } = old.link
    await this.#returnEnded()
    const kvs = [...byCreation(await old.all('jobs', true)).reverse(), ...(await old.all('upgrade', true))]
    const ids = [...new Set(kvs.map(({ key }) => lastSegment(key)))]
    for (const some of inChunks(ids, () => 1, { bytesMax: this.#stepMax })) await this.#return(some)
    await old.raiseRevision((await old.link.status()).lastToken, 0)
    const marks = [
      ...['upgrade', 'upgraded', 'dispatcher'].map((name) => old.key(name)),
      pauseKeys(keys)[1],
      keys.of('members', lenderName),
    ]
    await this.#step(
      [{ queue, type: 'configure', isPaused: false }],
      [],
      [...marks.map(deleteKey), { op: 'delete', ...old.range('after') }],
    )
    world.logger.log(
      'info',
      'converted a queue back to the storage format of Althing 0.1.0, so that its older workers can process it',
      { queue: keys.name },
    )
  }

  /** Appends the jobs that were added to the new layout of an unsealed queue. */
  async appendStrays(): Promise<void> {
    const { link } = this.#old
    const { counts, isPaused } = await link.status()
    if (isPaused)
      await this.#step(
        [{ queue: link.queue, type: 'configure', isPaused: false }],
        [],
        [putJson(pauseKeys(link.keys)[0], true)],
      )
    if (Object.values(counts).every((count) => count === 0)) return
    await this.#announce()
    await this.#returnEnded()
    const ids = (await this.#list(openStates)).map(({ id }) => id)
    for (const some of ascendingRuns(ids, String, this.#stepMax)) await this.#return(some)
  }

  async #announce(): Promise<void> {
    const { store, keys, world } = this.#old.link
    await store.txn({ then: [putJson(interopKey(keys), world.clock.wallMs())] })
  }

  async #returnEnded(): Promise<void> {
    const ids = (await this.#list(endedStates)).map(({ id }) => id)
    for (const some of inChunks(ids, () => 1, { bytesMax: this.#stepMax })) await this.#return(some)
  }

  async #list(states: readonly StoredState[]): Promise<Place[]> {
    const places: Place[] = []
    for (const state of states)
      for await (const jobs of this.#old.link.pages({ state, limit: 500 }))
        for (const { id, key, order, body } of jobs) {
          if (state === 'blocked' && headerIn(body).after === undefined)
            throw refusal(
              'incompatible-peer',
              `job ${id} is the parent of a BullMQ flow, which version 0.1.0 would start too early`,
            )
          places.push({ id, key, order })
        }
    return places.sort((a, b) => a.order - b.order)
  }

  /** The old layout orders jobs by the creation of their keys. These have no key, or one that would overtake a job that must run first. */
  async #misplaced({ concurrency, perKey }: QueueLimits): Promise<string[]> {
    const jobs = await this.#list(openStates)
    const ranks = new Map(
      byCreation(await this.#old.all('jobs', true)).map(({ key }, i) => [lastSegment(key), i]),
    )
    const held = new Set((await this.#old.all('upgrade', true)).map(({ key }) => lastSegment(key)))
    const lastRanks = new Map<string, number>()
    const misplaced: string[] = []
    for (const { id, key } of jobs) {
      const isOrdered = concurrency === 1 || (key !== '' && perKey?.concurrency !== undefined)
      const rank = ranks.get(id) ?? -1
      const last = lastRanks.get(key) ?? 0
      const mustMove = rank < last && !held.has(id)
      if (mustMove) misplaced.push(id)
      if (isOrdered) lastRanks.set(key, mustMove ? Infinity : Math.max(last, rank))
    }
    return misplaced
  }

  async #moveToBack(ids: readonly string[]): Promise<void> {
    const old = this.#old
    const jobs = await old.link.jobs.get(old.link.queue, ids)
    const rewrite = async (writesOf: (entry: OldEntry, job: StoredJob) => Operation[]): Promise<void> => {
      const entries = await old.read(ids)
      const then = entries.flatMap((entry, i) => {
        const job = jobs[i]
        return job === undefined || isOwnedByOldLayout(entry) ? [] : writesOf(entry, job)
      })
      if (then.length > 0)
        await this.#step(
          [],
          entries.flatMap((entry) => old.unchanged(entry)),
          then,
        )
    }
    await rewrite((entry) => old.replace(entry, undefined))
    await rewrite((entry, job) => old.replace(entry, job, true))
  }

  async #return(ids: readonly string[]): Promise<void> {
    const old = this.#old
    const { jobs, queue } = old.link
    for (let left = ids; left.length > 0; ) {
      const entries = await old.read(left)
      const [found, { nowMs }] = await Promise.all([jobs.get(queue, left), old.link.status()])
      const pairs = entries.map((entry, i) => ({ entry, job: found[i] }))
      const [some = []] = inChunks(pairs, ({ job }) => (job ? job.body.length + job.note.length : 0), {
        bytesMax: stepBytesMax,
      })
      // Without a text, the removal of an active job would read as its completion.
      const changes = some.flatMap(({ job }) =>
        job ? ({ id: job.id, ifVersion: job.version, state: 'removed', event: '!returned' } as const) : [],
      )
      const then = some.flatMap(({ entry, job }) => this.#writesOf(entry, job, nowMs))
      const compare = some.flatMap(({ entry }) => old.unchanged(entry))
      if (
        changes.length + then.length === 0 ||
        (await this.#step([{ queue, type: 'change', changes }], compare, then))
      )
        left = left.slice(some.length)
    }
  }

  #writesOf(entry: OldEntry, job: StoredJob | undefined, nowMs: number): Operation[] {
    const old = this.#old
    if (entry.standIn !== undefined) {
      const revoked =
        entry.assignment && job && hasEnded(job)
          ? [deleteKey(entry.assignment.key), ...old.replace(entry, job)]
          : undefined
      return revoked ?? [deleteKey(entry.standIn.key)]
    }
    const known = isOwnedByOldLayout(entry) ? jobOf(entry, nowMs) : undefined
    const isNewUse = this.#seal === undefined && job !== undefined && !hasEnded(job)
    if (known !== undefined && !(isNewUse && isReplaceable(known, nowMs))) return []
    if (job === undefined || hasEnded(job)) return old.replace(entry, job)
    // The old dispatcher recovers a job that is assigned to a worker that it does not know.
    return old.restore(
      entry,
      job.worker === lenderName ? { ...job, state: 'waiting', attempts: job.attempts - 1 } : job,
      nowMs,
    )
  }

  /** False: a job has changed meanwhile. */
  async #step(
    commands: readonly JobCommand[],
    compare: readonly Compare[],
    then: readonly Operation[],
  ): Promise<boolean> {
    const { link } = this.#old
    const sameSeal = writtenAt(this.#old.key('upgrade'), this.#seal?.modRevision ?? 0)
    const { refused } = await link.run({
      commands: commands.length > 0 ? commands : [{ queue: link.queue, type: 'configure' }],
      txn: { compare: [sameSeal, ...compare], then },
      unlessKeysIn: link.keys.range('members'),
    })
    if (refused === undefined) return true
    if (refused === 'keys' || !(await link.store.txn({ compare: [sameSeal] })).succeeded)
      throw layoutChanged(link)
    return false
  }
}

function isOwnedByOldLayout(entry: OldEntry): boolean {
  return (entry.open ?? entry.ended) !== undefined && !isMoved(entry)
}
