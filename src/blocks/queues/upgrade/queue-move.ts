import {
  deleteKey,
  isAbsent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../../core/block/key-operations.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { JobCommand, QueueLimits } from '../../../core/contracts/job-store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { Chore } from '../claims/chore.ts'
import { resultInNote } from '../job-end.ts'
import { lastSegment } from '../queue-keys.ts'
import { endsKeptMs, nextMove } from './move-plan.ts'
import { entriesMax, type OldRecords, workerOf } from './old-records.ts'

const lookMs = 250
const stepBytesMax = 256 * 1024

/** Moves a queue out of the old layout. Every step is atomic and conditional, so any process can continue after a crash, and several can run at once. */
export class QueueMove {
  readonly #old: OldRecords
  readonly #due = new Set<string>()
  readonly #awaiting = { 'old-worker': new Set<string>(), end: new Set<string>(), expiry: new Set<string>() }
  readonly #results = new Map<string, string>()
  #isSealed = false
  #isLimited = false

  constructor(old: OldRecords) {
    this.#old = old
  }

  /** Jobs that old workers still have count against a concurrency limit, and the new layout cannot see them. */
  get holdsClaims(): boolean {
    return this.#isLimited && this.#awaiting['old-worker'].size > 0
  }

  /** Ended jobs go first, so that their dependents find them. */
  async moveAll(): Promise<void> {
    const old = this.#old
    await this.#seal()
    const found = await Promise.all(
      ['done', 'dead', 'jobs', 'upgrade', 'active'].map((kind) => old.all(kind, true)),
    )
    // A job may have ended between these reads.
    for (const kind of ['done', 'dead']) found.push(await old.all(kind, true))
    await this.#moveEach([...new Set(found.flatMap(byCreation).map(({ key }) => lastSegment(key)))])
    await old.link.store.txn({
      compare: [isAbsent(old.key('upgraded'))],
      then: [putJson(old.key('upgraded'), true)],
    })
  }

  /** A worker's part: it moves what old producers still add, and copies the ends back. */
  async follow(signal: AbortSignal, hasOldKeys: () => Promise<boolean>, wake: () => void): Promise<void> {
    const { link } = this.#old
    let [mayHaveMissed, isAwaiting] = [true, false]
    const chore: Chore = new Chore(link, signal, async () => {
      const isWhole = mayHaveMissed || !this.#isSealed
      const due = [...this.#due]
      mayHaveMissed = false
      this.#due.clear()
      try {
        if (isWhole && !(await hasOldKeys())) return
        if (!isAwaiting) this.#await(signal, chore)
        isAwaiting = true
        await (isWhole ? this.moveAll() : this.#moveEach(due))
        wake()
      } catch (error) {
        mayHaveMissed = true
        throw error
      }
    })
    await this.#repeat(signal, lookMs, async () => {
      for await (const batch of link.store.watch({ ...this.#old.range('jobs'), signal })) {
        if (batch.kind !== 'events') mayHaveMissed = true
        else
          for (const event of batch.events)
            this.#due.add(lastSegment(event.type === 'put' ? event.kv.key : event.key))
        chore.request()
      }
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
        await loopFailed(world, signal, 'could not upgrade a queue', error, { queue: keys.name })
      }
    }
  }

  /** Takes the dispatcher's role for good, so that old workers get no more jobs. Its key must be created anew to break the holder's fence. */
  async #seal(): Promise<void> {
    const old = this.#old
    const { store, queue, keys, world } = old.link
    const [role, paused, begun] = [old.key('dispatcher'), old.key('paused'), old.key('upgrade')]
    while (!this.#isSealed) {
      const [pausedKey, begunKey] = await readKeys(store, [paused, begun])
      if (begunKey !== undefined) break
      await store.txn({ compare: [isAbsent(begun)], then: [deleteKey(role)] })
      const { refused } = await old.link.run({
        commands: [{ queue, type: 'configure', isPaused: pausedKey && true }],
        txn: {
          compare: [isAbsent(begun), isAbsent(role), writtenAt(paused, pausedKey?.modRevision ?? 0)],
          then: [
            putJson(role, true),
            putJson(begun, true),
            deleteKey(paused),
            { op: 'delete', ...old.range('rates') },
          ],
        },
      })
      if (refused === undefined)
        world.logger.log(
          'info',
          'a queue moves to the new layout: workers of version 0.1.0 get no more of its jobs',
          { queue: keys.name },
        )
    }
    this.#isSealed = true
  }

  async #moveEach(ids: readonly string[]): Promise<void> {
    const most = Math.min(entriesMax, this.#old.link.stepJobsMax)
    for (let at = 0; at < ids.length; ) at += await this.#moveSome(ids.slice(at, at + most))
  }

  /** Resolves with the number of ids that are dealt with: 0 after a conflict. */
  async #moveSome(ids: readonly string[]): Promise<number> {
    const old = this.#old
    const { link } = old
    const [entries = []] = inChunks(
      await old.read(ids),
      ({ open, ended }) => (open ?? ended)?.value.length ?? 0,
      { bytesMax: stepBytesMax },
    )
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
    const compare = moves.flatMap(({ entry }) => [
      ...old.unchanged(entry),
      writtenAt(old.key(`upgrade/${entry.id}`), entry.standIn?.modRevision ?? 0),
    ])
    const then = moves.flatMap((move) => move.then)
    if (then.length > 0 && (await link.run({ commands, txn: { compare, then } })).refused !== undefined)
      return 0
    for (const { entry, awaits } of moves) {
      for (const set of Object.values(this.#awaiting)) set.delete(entry.id)
      if (awaits !== undefined) this.#awaiting[awaits].add(entry.id)
      if (awaits !== 'end') this.#results.delete(entry.id)
    }
    return moves.length
  }
}

function limitsActiveJobs({ concurrency, perKey }: QueueLimits): boolean {
  return concurrency !== undefined || (perKey?.concurrency ?? 1) > 1
}
