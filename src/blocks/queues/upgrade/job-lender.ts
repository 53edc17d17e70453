import { withAnySignal } from '../../../core/base/any-signal.ts'
import { deleteKey, isAbsent, putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { fenceCompare } from '../../../core/contracts/fenced-txn.ts'
import type { ClaimedJob, ClaimReply, JobChange, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Fence, KeyValue } from '../../../core/contracts/store.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { Chore } from '../claims/chore.ts'
import { unchanged } from '../claims/claim.ts'
import type { MemberRecord } from '../claims/membership.ts'
import { stepBytesMax } from '../inbox.ts'
import { sharedNote } from '../job-record.ts'
import { lastSegment, lenderName } from '../queue-keys.ts'
import type { JobUpdate, QueueLink } from '../queue-link.ts'
import { interopKey } from './layout-state.ts'
import { entriesMax, type OldEntry, type OldRecords, workerOf } from './old-records.ts'
import { QueueMove } from './queue-move.ts'

/** Resolves with what becomes of a claimed job that must not start. */
export type Veto = (job: StoredJob) => Promise<JobUpdate | undefined>

const idleMs = 1_000

/**
 * Claims jobs for the workers of version 0.1.0 and assigns them as their dispatcher would. A lent job stays active under {@link lenderName}, so the engine's
 * limits cover it. That name has no lease: the job outlives this process, and any worker records its end.
 */
export class JobLender {
  readonly #link: QueueLink
  readonly #old: OldRecords
  readonly #fence: Fence
  readonly #veto: Veto
  #alarm: Timer | undefined
  #turn = 0

  /** `fence` is that of the lender's role. */
  constructor(link: QueueLink, fence: Fence, veto: Veto) {
    this.#link = link
    this.#old = link.upgrades.oldRecords(link.queue)
    this.#fence = fence
    this.#veto = veto
  }

  /** Runs until a signal fires, or neither an old worker nor a lent job is left. */
  async run(signals: readonly AbortSignal[]): Promise<void> {
    const { store, world, keys, jobs, queue } = this.#old.link
    const member = keys.of('members', lenderName)
    const compare = [fenceCompare(this.#fence)]
    await store.txn({
      compare,
      then: [putJson(member, { program: '' }), putJson(interopKey(keys), world.clock.wallMs())],
    })
    const over = new AbortController()
    await withAnySignal([...signals, over.signal], async (signal) => {
      const chore: Chore = new Chore(this.#link, signal, async () => {
        const nextMs = await this.#round(signal)
        this.#alarm?.cancel()
        if (nextMs === undefined) {
          await store.txn({ compare, then: [deleteKey(member)] })
          over.abort()
        } else if (!signal.aborted) this.#alarm = world.timers.after(nextMs, () => chore.request())
      })
      const stopListening = jobs.listen(queue, () => chore.request())
      await Promise.all([
        chore.follow(this.#old.range('active'), 'delete'),
        chore.follow(this.#old.range('workers')),
      ])
      stopListening()
      this.#alarm?.cancel()
    })
  }

  /** Resolves with the time until the next round, unless the work is over. */
  async #round(signal: AbortSignal): Promise<number | undefined> {
    const [link, old] = [this.#link, this.#old]
    const [workers, assignments, lent, members, status] = await Promise.all([
      old.all('workers'),
      old.all('active', true),
      old.all('upgrade', true),
      link.store.range(link.keys.range('members')),
      link.status(),
    ])
    const claimed = status.workers[lenderName] ?? 0
    if (workers.length + claimed === 0) return undefined
    const live = new Set(workers.map(idOf))
    const held = new Set(assignments.filter((kv) => live.has(workerOf(kv))).map(idOf))
    await new QueueMove(old).moveEach(lent.map(idOf).filter((id) => !held.has(id)))
    if (claimed > lent.length) await this.#releaseUnlent()
    // Other kinds of worker could take a job back while it is being lent.
    if (!members.kvs.every((kv) => recordIn<MemberRecord>(kv).lendsJobs === true)) return idleMs
    const slots = this.#freeSlots(workers, assignments)
    if (
      slots.length === 0 ||
      !(await old.raiseRevision(status.lastToken, members.revision)) ||
      signal.aborted
    )
      return idleMs
    const outcome = await link.run({
      commands: [{ queue: link.queue, type: 'claim', worker: lenderName, most: slots.length }],
    })
    if (outcome.refused !== undefined) return idleMs
    const { jobs, retryAfterMs = idleMs } = outcome.replies[0] as ClaimReply
    await old.raiseRevision(Math.max(0, ...jobs.map(({ fence }) => fence.token - 1)), members.revision)
    for (const some of inChunks(jobs, ({ body }) => body.length, { bytesMax: stepBytesMax }))
      await this.#lend(some, slots.splice(0, some.length))
    return jobs.length > 0 ? 0 : Math.min(retryAfterMs, idleMs)
  }

  /** One entry for each job that an old worker can take. Workers take turns. */
  #freeSlots(workers: readonly KeyValue[], assignments: readonly KeyValue[]): KeyValue[] {
    const most = Math.min(entriesMax, this.#link.stepJobsMax)
    const free = new Map(workers.map((kv) => [idOf(kv), recordIn<{ capacity: number }>(kv).capacity]))
    for (const worker of assignments.map(workerOf)) free.set(worker, (free.get(worker) ?? 0) - 1)
    const first = this.#turn++ % workers.length
    const inTurn = [...workers.slice(first), ...workers.slice(0, first)]
    const rounds = Array.from({ length: most }, (_, taken) =>
      inTurn.filter((kv) => (free.get(idOf(kv)) ?? 0) > taken),
    )
    return rounds.flat().slice(0, most)
  }

  async #lend(jobs: readonly ClaimedJob[], workers: readonly KeyValue[]): Promise<void> {
    const link = this.#link
    // Read first, so that a cancellation either shows in the veto or fails the step.
    const entries = await this.#old.read(jobs.map(({ id }) => id))
    const vetoes = await Promise.all(jobs.map(this.#veto))
    const updates = jobs.map(
      (job, i) => vetoes[i] ?? this.#loan(job, entries[i] as OldEntry, workers[i] as KeyValue),
    )
    if ((await link.run(link.stepOf(updates))).refused !== undefined) await this.#releaseUnlent()
  }

  #loan(job: StoredJob, entry: OldEntry, worker: KeyValue): JobUpdate {
    const old = this.#old
    return {
      change: { ...unchanged(job), note: sharedNote(job) },
      txn: {
        compare: [
          fenceCompare(this.#fence),
          writtenAt(worker.key, worker.modRevision),
          ...old.unchanged(entry),
        ],
        then: [
          ...old.restore(entry, { ...job, worker: idOf(worker) }, job.atMs),
          putJson(old.key(`upgrade/${job.id}`), true),
        ],
      },
    }
  }

  /** A conflict or a crash leaves jobs that were claimed but not lent. */
  async #releaseUnlent(): Promise<void> {
    const link = this.#link
    const lent = new Set((await this.#old.all('upgrade', true)).map(idOf))
    const release = (job: StoredJob): Promise<unknown> =>
      link.update({
        change: unclaimed(job),
        txn: { compare: [isAbsent(this.#old.key(`upgrade/${job.id}`))], then: [] },
      })
    for await (const jobs of link.pages({ state: 'active', worker: lenderName, limit: 500 }))
      await Promise.all(jobs.filter(({ id }) => !lent.has(id)).map(release))
  }
}

/** Puts a claimed job back without costing it an attempt. */
export function unclaimed({ id, delivery, attempts }: StoredJob): JobChange {
  return { id, ifDelivery: delivery, state: 'waiting', attempts: attempts - 1 }
}

function idOf({ key }: KeyValue): string {
  return lastSegment(key)
}
