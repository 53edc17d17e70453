import { deleteKey, writtenAt } from '../../core/block/key-operations.ts'
import { conflictAfterMs, conflictFinding, type OptionConflict } from '../../core/block/stated-options.ts'
import { commandLine, reportStuck } from '../../core/block/stuck-work.ts'
import type { QueueStatus, StoredJob } from '../../core/contracts/job-store.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Chore } from './claims/chore.ts'
import type { Membership } from './claims/membership.ts'
import { emptyInbox, openJobsIn } from './inbox.ts'
import { hasEnded } from './job-end.ts'
import { headerIn } from './job-record.ts'
import { lastSegment } from './queue-keys.ts'
import type { QueueLink } from './queue-link.ts'
import { type QueueSettings, type StatedSettings, settingsFrom } from './queue-settings.ts'
import { limitsChange, mergedSettings, readStatements, type StoredStatement } from './stored-statements.ts'

const ordering = 'perKey.concurrency'
/** In the order in which a job passes them, so that a search misses none that moves on. */
const searchedStates = ['blocked', 'delayed', 'waiting', 'active', 'delayed'] as const

/** A worker's view of the settings that all processes state. It keeps the queue's limits in line with them. */
export class WorkerSettings {
  stated: StatedSettings
  current: QueueSettings
  readonly #link: QueueLink
  readonly #program: string
  #statements: readonly StoredStatement[] = []
  #conflicts: readonly OptionConflict[] = []
  #conflict: { readonly sinceMs: number; report?: AbortController } | undefined
  /** Limits that were stated, and are no longer. Others may be set by a BullMQ client, and stay. */
  readonly #withdrawn = new Set<string>()
  /** How many jobs had been added when the last process that orders them left. It may only be restarting. */
  #orderedJobs: number | undefined
  /** By the key of each statement whose producers have left: an unfinished job that was added under it. */
  readonly #witnesses = new Map<string, string>()
  #applying: Chore | undefined

  constructor(link: QueueLink, own: StatedSettings, program: string) {
    this.#link = link
    this.#program = program
    this.stated = own
    this.current = settingsFrom(own)
  }

  /** Takes the statements at the join and after each change. */
  see(statements: readonly StoredStatement[]): void {
    if (this.#take(statements)) this.#applying?.request()
  }

  /** Comes before the worker's first claim, and lifts every limit that nobody states. */
  async join(member: Membership, status: QueueStatus): Promise<void> {
    const link = this.#link
    const call = { signal: member.signal }
    const liftsAll = (): boolean => true
    this.#applying = member.chore(() => this.#apply(call))
    member.signal.addEventListener('abort', () => this.#endConflict(), { once: true })
    if (this.#spent().length > 0 || limitsChange(status, this.stated, liftsAll) !== undefined)
      await this.#apply(call, liftsAll)
    // The command creates the queue.
    else if (status.counts.waiting === 0) await link.configure({})
  }

  look(member: Membership, status: QueueStatus): void {
    const isOldest = member.rank === 0
    const isDue = this.#withdrawn.size > 0 || (isOldest && this.#spent().length > 0)
    if (isDue || limitsChange(status, this.stated) !== undefined) this.#applying?.request()
    if (!isOldest || this.#conflicts.length === 0) return this.#endConflict()
    const { store, world, keys } = this.#link
    const nowMs = world.clock.monotonicMs()
    this.#conflict ??= { sinceMs: nowMs }
    if (this.#conflict.report !== undefined || nowMs - this.#conflict.sinceMs < conflictAfterMs) return
    this.#conflict.report = new AbortController()
    const finding = conflictFinding(`the queue '${keys.name}'`, this.#conflicts, commandLine('queues limits'))
    reportStuck({ store, world, program: this.#program }, finding, this.#conflict.report.signal)
  }

  #endConflict(): void {
    this.#conflict?.report?.abort()
    this.#conflict = undefined
  }

  /** Returns whether there is anything to apply. */
  #take(statements: readonly StoredStatement[]): boolean {
    const { stated, conflicts } = mergedSettings(statements)
    const isChanged = JSON.stringify(stated) !== JSON.stringify(this.stated)
    for (const name of Object.keys(this.stated)) this.#withdrawn.add(name)
    for (const name of Object.keys(stated)) this.#withdrawn.delete(name)
    if (ordering in stated) this.#orderedJobs = undefined
    this.#statements = statements
    this.#conflicts = conflicts
    this.stated = stated
    this.current = settingsFrom(stated)
    return isChanged || this.#spent().length > 0
  }

  /** The statements without a lease that may have served their purpose. */
  #spent(statements = this.#statements): StoredStatement[] {
    const nowMs = this.#link.world.clock.wallMs()
    const isRunning = ({ kv, untilMs }: StoredStatement): boolean =>
      nowMs < untilMs || statements.some((other) => other.kv.key.startsWith(`${kv.key}/`))
    return statements.filter(
      (each) => each.kind === 'left' && (isCovered(each, statements) || !isRunning(each)),
    )
  }

  /** Works from a fresh read, since the watch may lag behind the limits. */
  async #apply(call: CallOptions, mayLift?: (name: string) => boolean): Promise<void> {
    const link = this.#link
    let { status, statements } = await readStatements(link, call)
    for (const spent of this.#spent(statements)) {
      const { key, modRevision } = spent.kv
      if (!isCovered(spent, statements) && (await this.#hasJobsOf(key, call))) continue
      await link.store.txn({ compare: [writtenAt(key, modRevision)], then: [deleteKey(key)] }, call)
      ;({ status, statements } = await readStatements(link, call))
    }
    const { stated } = mergedSettings(statements)
    // The watch brings a later state in its turn.
    if (mayLift !== undefined) this.#take(statements)
    const lifted = [...this.#withdrawn].filter((name) => name !== ordering || !this.#keepsOrder(status))
    const change = limitsChange(status, stated, mayLift ?? ((name) => lifted.includes(name)))
    if (change !== undefined) await link.configure(change)
    for (const name of lifted) this.#withdrawn.delete(name)
  }

  #keepsOrder(status: QueueStatus): boolean {
    const { limits, totals, counts, retrying } = status
    this.#orderedJobs ??= totals.added
    const hasBacklog = counts.waiting + counts.active + retrying.delayed > 0
    return (
      limits.perKey?.concurrency === 1 && hasBacklog && totals.added - openJobsIn(status) < this.#orderedJobs
    )
  }

  /** Searches from the back, and then reads only the job that it has found, for as long as that is unfinished. */
  async #hasJobsOf(key: string, call: CallOptions): Promise<boolean> {
    const link = this.#link
    const isOne = (job: StoredJob | undefined): boolean =>
      job !== undefined && !hasEnded(job) && String(headerIn(job.body).statedBy) === lastSegment(key)
    const witness = this.#witnesses.get(key)
    if (witness !== undefined && isOne(await link.get(witness, call))) return true
    await emptyInbox(link, call)
    for (const state of searchedStates)
      for await (const jobs of link.pages({ state, limit: 500, isDescending: true }, call)) {
        const found = jobs.find(isOne)
        if (found === undefined) continue
        this.#witnesses.set(key, found.id)
        return true
      }
    this.#witnesses.delete(key)
    return false
  }
}

/** Once workers state all its options, a deploy of the workers decides about them. */
function isCovered({ options }: StoredStatement, statements: readonly StoredStatement[]): boolean {
  return Object.keys(options).every((name) =>
    statements.some((each) => each.kind === 'worker' && name in each.options),
  )
}
