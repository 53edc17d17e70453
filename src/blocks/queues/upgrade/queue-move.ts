import {
  deleteKey,
  isAbsent,
  isPresent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../../core/block/key-operations.ts'
import { keepWatching } from '../../../core/block/keep-watching.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { JobCommand, QueueLimits } from '../../../core/contracts/job-store.ts'
import type { Compare } from '../../../core/contracts/store.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { Chore } from '../claims/chore.ts'
import { moveInboxBefore, stepBytesMax } from '../inbox.ts'
import { resultInNote } from '../job-end.ts'
import { headerOf, type JobHeader } from '../job-record.ts'
import { lastSegment } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'
import { interopKey, isIntact, presenceMs } from './layout-state.ts'
import { endsKeptMs, nextMove } from './move-plan.ts'
import { applyOldPause } from './old-pause.ts'
import { isFromOldProducer } from './old-producer.ts'
import { entriesMax, isMoved, type OldEntry, type OldRecords, workerOf } from './old-records.ts'

const lookMs = 250

/** Moves a queue out of the old layout. Every step is atomic and conditional, so any process can continue after a crash, and several can run at once. */
export class QueueMove {
  readonly #old: OldRecords
  readonly #due = new Set<string>()
  readonly #awaiting = { 'old-worker': new Set<string>(), end: new Set<string>(), expiry: new Set<string>() }
  readonly #results = new Map<string, string>()
  /** Old workers had these before the move. Unlike lent jobs, they are not active in the new layout. */
  readonly #uncounted = new Set<string>()
  /** Of the seal under which this move runs. */
  #sealRevision: number | undefined
  #announcedAtMs = -Infinity
  #isLimited = false

  constructor(old: OldRecords) {
    this.#old = old
  }

  /** Jobs that old workers still have count against a concurrency limit, and the new layout cannot see them. */
  get holdsClaims(): boolean {
    return this.#isLimited && this.#uncounted.size > 0
  }

  /** Ended jobs go first, so that their dependents find them. */
  async moveAll(): Promise<void> {
    const old = this.#old
    const sealRevision = (this.#sealRevision = await this.#seal())
    await applyOldPause(old.link)
    const found = await Promise.all(
      ['done', 'dead', 'jobs', 'upgrade', 'active'].map((kind) => old.all(kind, true)),
    )
    // A job may have ended between these reads.
    for (const kind of ['done', 'dead']) found.push(await old.all(kind, true))
    const ids = found.flatMap(byCreation).map(({ key }) => lastSegment(key))
    await this.moveEach([...new Set([...ids, ...this.#uncounted])])
    await old.link.store.txn({
      compare: [isAbsent(old.key('upgraded')), writtenAt(old.key('upgrade'), sealRevision)],
      then: [putJson(old.key('upgraded'), true)],
    })
  }

  /** Moves what was added since the queue moved, and the ends of old workers. Moving a job rewrites its key, so only first versions are new. */
  async moveNews(sealRevision: number): Promise<void> {
    const old = this.#old
    this.#sealRevision = sealRevision
    const [jobs, standIns] = await Promise.all([
      old.all('jobs', true),
      old.all('upgrade', true),
      applyOldPause(old.link),
    ])
    const kvs = [...standIns, ...byCreation(jobs.filter(({ version }) => version === 1))]
    await this.moveEach([...new Set(kvs.map(({ key }) => lastSegment(key)))])
  }

  /** A worker's part: it moves what old producers still add, and copies the ends back. */
  async follow(signal: AbortSignal, hasOldKeys: () => Promise<boolean>, wake: () => void): Promise<void> {
    const { link } = this.#old
    let [mayHaveMissed, isAwaiting] = [true, false]
    const chore: Chore = new Chore(link, signal, async () => {
      const isWhole = mayHaveMissed || !isAwaiting
      const due = [...this.#due]
      mayHaveMissed = false
      this.#due.clear()
      try {
        if ((isWhole && !(await hasOldKeys())) || signal.aborted) return
        if (!isAwaiting) this.#await(signal, chore)
        isAwaiting = true
        await (isWhole ? this.moveAll() : this.moveEach(due))
        wake()
      } catch (error) {
        mayHaveMissed = true
        throw error
      }
    })
    const pausing = new Chore(link, signal, () => applyOldPause(link))
    const { store, world, keys } = link
    const watch = {
      store,
      world,
      signal,
      failure: 'could not watch a queue; retrying',
      subject: { queue: keys.name },
    }
    void keepWatching({
      ...watch,
      range: { key: this.#old.key('paused') },
      onBatch: () => (isAwaiting ? pausing : chore).request(),
    })
    await keepWatching({
      ...watch,
      range: this.#old.range('jobs'),
      onBatch: (batch) => {
        if (batch.kind !== 'events') mayHaveMissed = true
        else
          for (const event of batch.events)
            this.#due.add(lastSegment(event.type === 'put' ? event.kv.key : event.key))
        chore.request()
      },
    })
  }

  #await(signal: AbortSignal, chore: Chore): void {
    const { jobs, queue } = this.#old.link
    const lookAt = (ids: Iterable<string>): void => {
      for (const id of ids) this.#due.add(id)
      if (this.#due.size > 0) chore.request()
    }
    void this.#repeat(signal, lookMs, () => lookAt(this.#awaiting['old-worker']))
    void this.#repeat(signal, endsKeptMs, () => lookAt(this.#awaiting.expiry))
    void this.#repeat(signal, lookMs, async () => {
      for await (const batch of jobs.events(queue, { signal })) {
        if (batch.kind !== 'events') lookAt(this.#awaiting.end)
        else
          for (const { id, from, to, text } of batch.events) {
            if (!this.#awaiting.end.has(id) || to === 'active' || to === 'waiting') continue
            if (from === 'active' && (to === 'completed' || to === 'removed') && text !== resultInNote)
              this.#results.set(id, text)
            lookAt([id])
          }
      }
    })
  }

  async #repeat(signal: AbortSignal, everyMs: number, work: () => unknown): Promise<void> {
    for (; !signal.aborted; await pause(this.#old.link.world, everyMs, signal)) {
      try {
        await work()
      } catch (error) {
        if (isAlthingError(error, 'closed')) return
        const { world, keys } = this.#old.link
        await loopFailed(
          world,
          signal,
          'could not convert a queue from the storage format of Althing 0.1.0; retrying',
          error,
          { queue: keys.name },
        )
      }
    }
  }

  /** Takes the dispatcher's role without a lease. Its key must be created again to break the holder's fence. Resolves with the seal's revision. */
  async #seal(): Promise<number> {
    const old = this.#old
    const { store, keys, world } = old.link
    const [roleKey, sealKey] = [old.key('dispatcher'), old.key('upgrade')]
    for (;;) {
      const [role, seal] = await readKeys(store, [roleKey, sealKey])
      const isTaken = role?.lease === 0
      if (seal !== undefined && isIntact(seal) && isTaken) return seal.modRevision
      // An old dispatcher's key is empty.
      const isHeld = role?.value.length === 0
      const compare = [writtenAt(roleKey, role?.modRevision ?? 0), writtenAt(sealKey, seal?.modRevision ?? 0)]
      if (isHeld) await store.txn({ compare, then: [deleteKey(roleKey)] })
      const sealing = isIntact(seal)
        ? []
        : [putJson(sealKey, world.clock.wallMs()), deleteKey(old.key('upgraded'))]
      const { succeeded } = await store.txn({
        compare: isHeld ? compare.with(0, isAbsent(roleKey)) : compare,
        then: [putJson(roleKey, true), ...sealing],
      })
      if (succeeded && seal === undefined)
        world.logger.log(
          'info',
          'converting a queue from the storage format of Althing 0.1.0 to the current one',
          { queue: keys.name },
        )
    }
  }

  /** Rejects with `conflict` if the queue has begun to return. */
  async moveEach(ids: readonly string[]): Promise<void> {
    const most = Math.min(entriesMax, this.#old.link.stepJobsMax)
    for (let at = 0; at < ids.length; ) at += await this.#moveSome(ids.slice(at, at + most))
  }

  /** Resolves with the number of ids that are dealt with: 0 after a conflict. */
  async #moveSome(ids: readonly string[]): Promise<number> {
    const old = this.#old
    const { link } = old
    const [read = []] = inChunks(
      await old.read(ids),
      ({ open, ended }) => (open ?? ended)?.value.length ?? 0,
      { bytesMax: stepBytesMax },
    )
    const [entries, sealed] = await Promise.all([
      this.#beforeInbox(read),
      this.#sameSeal(),
      this.#announce(read),
    ])
    // Before the read of the jobs, so that no end goes unnoticed.
    for (const { id } of entries) this.#awaiting.end.add(id)
    const [workers, currents, { nowMs }] = await Promise.all([
      old.all('workers'),
      link.jobs.get(link.queue, ids),
      link.status(),
    ])
    const live = new Set(workers.map(({ key }) => lastSegment(key)))
    this.#isLimited = workers.some((kv) => limitsActiveJobs(recordIn<{ settings: QueueLimits }>(kv).settings))
    const planned = entries.map((entry, i) => {
      const isHeld =
        entry.open !== undefined && entry.assignment !== undefined && live.has(workerOf(entry.assignment))
      return {
        entry,
        isHeld,
        isLent: currents[i]?.state === 'active',
        ...nextMove({ old, entry, current: currents[i], isHeld, result: this.#results.get(entry.id), nowMs }),
      }
    })
    const bytesOf = ({ then }: (typeof planned)[number]): number =>
      then.reduce((sum, each) => sum + (each.op === 'put' ? each.value.length : 0), 0)
    const [moves = []] = inChunks(planned, bytesOf, { bytesMax: stepBytesMax })
    const commands: JobCommand[] = [
      { queue: link.queue, type: 'change', changes: moves.flatMap(({ change }) => change ?? []) },
      { queue: link.queue, type: 'add', jobs: moves.flatMap(({ add }) => add ?? []) },
    ]
    const compare = moves.flatMap(({ entry, isHeld, then }) =>
      then.length > 0 ? this.#unchanged(entry, isHeld) : [],
    )
    const then = moves.flatMap((move) => move.then)
    if (
      then.length > 0 &&
      (await link.run({ commands, txn: { compare: [sealed, ...compare], then } })).refused !== undefined
    )
      return 0
    for (const { entry, awaits, isLent } of moves) {
      if (awaits === 'old-worker' && !isLent) this.#uncounted.add(entry.id)
      else this.#uncounted.delete(entry.id)
      for (const set of Object.values(this.#awaiting)) set.delete(entry.id)
      if (awaits !== undefined) this.#awaiting[awaits].add(entry.id)
      if (awaits !== 'end') this.#results.delete(entry.id)
    }
    return moves.length
  }

  #unchanged(entry: OldEntry, isHeld: boolean): Compare[] {
    return [
      ...this.#old.unchanged(entry),
      writtenAt(this.#old.key(`upgrade/${entry.id}`), entry.standIn?.modRevision ?? 0),
      // A worker that drains gives back the jobs that it has not begun.
      ...(entry.assignment && !isHeld ? [isPresent(entry.assignment.key)] : []),
    ]
  }

  async #sameSeal(): Promise<Compare> {
    const [seal] = await readKeys(this.#old.link.store, [this.#old.key('upgrade')])
    if (
      seal === undefined ||
      !isIntact(seal) ||
      seal.modRevision !== (this.#sealRevision ??= seal.modRevision)
    )
      throw layoutChanged(this.#old.link)
    return writtenAt(seal.key, seal.modRevision)
  }

  /** Jobs from the inbox and from old producers enter the queue in commit order. Resolves with the entries that come before all that is left in the inbox. */
  async #beforeInbox(entries: readonly OldEntry[]): Promise<readonly OldEntry[]> {
    const revisions = entries.map((entry) => (isNew(entry) ? (entry.open?.createRevision ?? 0) : 0))
    const first = revisions.find((revision) => revision > 0)
    const next = first === undefined ? Infinity : await moveInboxBefore(this.#old.link, first)
    const cut = revisions.findIndex((revision) => revision > next)
    return cut === -1 ? entries : entries.slice(0, cut)
  }

  /** Tells new producers that an old one is active. */
  async #announce(entries: readonly OldEntry[]): Promise<void> {
    const { store, keys, world } = this.#old.link
    const nowMs = world.clock.wallMs()
    if (Math.abs(nowMs - this.#announcedAtMs) < presenceMs / 4) return
    const records = entries.filter(isNew).flatMap(({ open }) => open ?? [])
    if (
      !records.some(
        ({ value }) => isFromOldProducer(value) && headerOf<JobHeader>(value).atMs > nowMs - presenceMs,
      )
    )
      return
    await store.txn({ then: [putJson(interopKey(keys), nowMs)] }).catch((error: unknown) => {
      if (!isStoreFull(error)) throw error
    })
    this.#announcedAtMs = nowMs
  }
}

export function layoutChanged({ keys }: QueueLink): Error {
  return refusal(
    'conflict',
    `queue ${keys.name} keeps being converted between the storage formats of two Althing releases; finish upgrading its clients`,
  )
}

function isNew(entry: OldEntry): boolean {
  return entry.open !== undefined && entry.standIn === undefined && !isMoved(entry)
}

function limitsActiveJobs({ concurrency, perKey }: QueueLimits): boolean {
  return concurrency !== undefined || (perKey?.concurrency ?? 1) > 1
}
