// One queue in the model: its stored state at one moment, plus uncommitted changes (the draft). It keeps the counts in
// the `head` record and the indexes (lines) in step with the jobs. A claim writes only the key `held/ID`, which is the
// job's fence, and leaves the job's record as it was. A lane tracks one job key's limits. `layout.ts` lists the keys.
import type { QueueNotice, StoredJob } from '../../../core/contracts/job-store.ts'
import { afterWrites, Draft, type OrderedMap } from './draft.ts'
import { IdleWorkers, maxLooks } from './idle-workers.ts'
import { type Lane, Lanes } from './lanes.ts'
import { lines, prefixOf, sortable } from './layout.ts'
import type { Line, Room } from './line.ts'
import {
  claimed,
  decodeClaim,
  encodeClaim,
  decodeJob,
  encodeEvent,
  encodeJob,
  flags,
  type Head,
  type Job,
  type JobEvent,
  newHead,
  type StoredClock,
} from './records.ts'
import { beginAging, nextStartMs } from './starts.ts'

export interface QueueTime {
  readonly nowMs: number
  /** A time that ignores steps of the wall clock. Delays, holds and rates use it. */
  readonly steadyMs: number
  /** True for a fake clock, which has no fractions to round off. */
  readonly isExact?: boolean | undefined
  /** The clock record to store with a change. */
  readonly clock: StoredClock | undefined
}

export type ReadTime = (queue: string, stored: StoredClock | undefined) => QueueTime

/** A commit's decoded head and claimed jobs, which spare the next commit their reads if the head is unchanged. */
export interface Carried {
  readonly head: Head
  readonly headText: string
  readonly started: Map<string, Job>
}

const maxInlineChars = 512
const eventPartChars = 64 * 1024

export class QueueState {
  readonly draft: Draft
  readonly head: Head
  readonly time: QueueTime
  readonly lanes: Lanes
  readonly idle: IdleWorkers
  /** The fences of the claimed jobs. The commit gives them their token. */
  readonly fences: { readonly key: string; token: number }[] = []
  /** The fence key of a committed delivery that these changes end. */
  endedFence: string | undefined
  /** True if these changes end a job's delivery and requeue it. Its next fence then needs another commit. */
  hasSpentToken = false
  isDropped = false
  /** True if a job was delayed, so that a worker must learn when it is due. */
  hasNewTime = false
  /** True if a worker without a free slot has left the remaining jobs to the next worker. */
  isPassedOn = false
  readonly #headBefore: string
  readonly #tickBefore: number
  readonly #claimedJobs = new Map<string, Job>()
  readonly #claimedByLastCommit: Map<string, Job> | undefined
  readonly #events: string[] = []
  readonly #notices = new Set<QueueNotice>()

  constructor(
    map: OrderedMap,
    queue: string,
    readTime: ReadTime,
    room: Room = { writes: 0, chars: 0 },
    carried?: Carried,
  ) {
    const prefix = prefixOf(queue)
    const text = carried?.headText ?? map.get(`${prefix}head`)
    const stored = carried?.head ?? (text === undefined ? undefined : (JSON.parse(text) as Head))
    this.#claimedByLastCommit = carried?.started
    this.draft = new Draft(stored?.deferred ? afterWrites(map, prefix, stored.deferred) : map, prefix, room)
    this.time = readTime(queue, stored?.clock)
    this.head = stored ?? newHead(this.time.nowMs)
    this.#headBefore = text ?? JSON.stringify(this.head)
    this.#tickBefore = this.head.tick
    this.lanes = new Lanes(this.draft, this.head, this.time.steadyMs)
    this.idle = new IdleWorkers(this.draft, this.head)
    // Reserve the writes of `finish`: the head, the events and two notices.
    room.writes -= 4
  }

  get heldForMs(): number {
    const { heldUntilMs, starts, limits } = this.head
    const { steadyMs } = this.time
    return Math.max(heldUntilMs, nextStartMs(starts, limits.rate, steadyMs)) - steadyMs
  }

  get meta(): Record<string, string> {
    return JSON.parse(this.draft.get('meta') ?? '{}') as Record<string, string>
  }

  /** The records for the next commit. Available after {@link finish}, if that has written the head. */
  get carried(): Carried | undefined {
    const headText = this.draft.writes.get('head')
    return headText === undefined ? undefined : { head: this.head, headText, started: this.#claimedJobs }
  }

  job(id: string): Job | undefined {
    const started = this.#claimedByLastCommit?.get(id)
    if (started !== undefined) return started
    const job = this.unclaimed(id)
    const claim = this.draft.get(heldKey(id))
    if (claim === undefined || job?.state !== 'waiting') return job
    return claimed(job, decodeClaim(claim))
  }

  /** Reads a job without its claim. This is cheaper than `job`, but may show an active job as waiting. */
  unclaimed(id: string): Job | undefined {
    const text = this.draft.get(`job/${id}`)
    return text === undefined ? undefined : decodeJob(id, text)
  }

  /** Converts a job to the form that the job store returns. */
  shown(job: Job): StoredJob {
    const { id, body, note } = job
    const { origin } = this.head
    return {
      id,
      state: job.state,
      version: origin + job.version,
      order: job.order,
      priority: job.priority,
      key: job.key,
      attempts: job.attempts,
      atMs: job.flags & flags.steady ? job.atMs - this.time.steadyMs + this.time.nowMs : job.atMs,
      worker: job.worker,
      delivery: job.state === 'active' ? origin + job.since : 0,
      uniqueUntilMs: job.uniqueUntilMs,
      body: typeof body === 'string' ? body : (this.draft.get(`body/${id}`) ?? ''),
      note: typeof note === 'string' ? note : (this.draft.get(`note/${id}`) ?? ''),
    }
  }

  /** Adds, changes or removes a job. `before` and `after` have the same id and key. */
  replace(before: Job | undefined, after: Job | undefined): void {
    const { id, key } = (before ?? after) as Job
    if (before !== undefined) this.#index(before, -1)
    if (after !== undefined) this.#index(after, 1)
    this.#storeClaim(heldKey(id), before, after)
    this.#storeText('body', id, before?.body, after)
    this.#storeText('note', id, before?.note, after)
    const isClaim = before?.state === 'waiting' && after?.state === 'active'
    if (isClaim) this.#claimedJobs.set(id, after)
    else {
      this.#claimedJobs.delete(id)
      this.#claimedByLastCommit?.delete(id)
      this.draft.set(`job/${id}`, after && encodeJob(after))
    }
    if (key !== '' && (isInLane(before) || isInLane(after)))
      this.lanes.update(key, (lane) => {
        if (before !== undefined) this.#countInLane(lane, before, -1)
        if (after !== undefined) this.#countInLane(lane, after, 1)
        if (isClaim) lane.turn = undefined
      })
  }

  /** Drops an index entry without a job. It takes a job's room, so a remote map fetches no more than a commit holds. */
  passOver(line: Line, place: string): void {
    line.set(place, undefined)
    this.draft.room.writes -= 1
  }

  emit(event: JobEvent): void {
    const text = encodeEvent(event)
    const last = this.#events.at(-1)
    this.draft.room.chars -= text.length
    if (last === undefined || last.length + text.length > eventPartChars) this.#events.push(text)
    else this.#events[this.#events.length - 1] = last + text
  }

  notify(notice: QueueNotice): void {
    this.#notices.add(notice)
  }

  /** Completes the draft, which stays empty if nothing has changed. */
  finish(): void {
    const { draft, head } = this
    const events = this.#events
    draft.writeLines()
    this.#offerWork()
    if (draft.writes.size + events.length === 0 && JSON.stringify(head) === this.#headBefore) return
    for (let part = 0; part < Math.max(events.length, head.eventParts); part++)
      draft.set(`news/events/${sortable(part)}`, events[part])
    for (const notice of this.#notices) draft.set(`news/notice/${notice}`, '')
    head.eventParts = events.length
    head.clock = this.time.clock
    draft.set('head', JSON.stringify(head))
  }

  #offerWork(): void {
    const { head, draft, idle } = this
    const { waiting, delayed } = head.counts
    if (waiting === 0 && !this.hasNewTime) this.#notices.delete('work')
    if (head.idle === undefined) return
    head.idle.tick = head.tick
    const hasWork = this.#notices.has('work') || (this.isPassedOn && waiting + delayed > 0)
    // A commit may exceed its room by the writes of one job. Beyond that, the backup workers find the work.
    if (hasWork && draft.room.writes > -2 * maxLooks) idle.offer()
    if (idle.mustWakeAll) this.notify('taken')
  }

  /** Enters the job in the counts and in the index of its state (1), or takes it out (-1). */
  #index(job: Job, sign: 1 | -1): void {
    const { head, draft } = this
    const { state } = job
    const id = sign > 0 ? job.id : undefined
    head.counts[state] += sign
    if (job.attempts > 0 && (state === 'waiting' || state === 'delayed')) head.retrying[state] += sign
    if (state === 'waiting') {
      const place = sortable(-job.priority) + sortable(job.order)
      if (job.priority !== 0) head.prioritized += sign
      draft.line(job.key === '' ? lines.plain : lines.keyed).set(place, id)
      if (job.key !== '') draft.line(lines.ofKey(job.key)).set(place, id)
    } else if (state === 'delayed') {
      const line = job.flags & flags.steady ? lines.delays : lines.moments
      draft.line(line).set(sortable(job.atMs) + sortable(job.order), id)
    } else if (state === 'blocked') draft.line(lines.blocked).set(sortable(job.order), id)
    else if (state !== 'active') {
      const place = sortable(job.atMs) + sortable(job.since)
      draft.line(lines[state]).set(place, id && `${id}/${job.uniqueUntilMs}`)
      // Trims resume from a saved place, which a change before it makes invalid.
      if (place <= (head.spared[state]?.place ?? '')) head.spared[state] = undefined
    } else if (job.flags & flags.queueStart) {
      // An active job's start counts against the rate limit, and begins to age when the job next changes.
      if (sign > 0) head.starts.pending += 1
      else beginAging(head.starts, head.limits.rate, this.time.steadyMs)
    }
  }

  #storeClaim(key: string, before: Job | undefined, after: Job | undefined): void {
    if (after?.state === 'active') {
      if (before?.state !== 'active' || before.order !== after.order) this.draft.set(key, encodeClaim(after))
    } else if (before?.state === 'active') {
      this.draft.set(key, undefined)
      if (before.since <= this.#tickBefore) this.endedFence ??= this.draft.prefix + key
    }
    if (after?.state === 'waiting' || after?.state === 'delayed')
      this.hasSpentToken ||= this.draft.writes.has(key)
  }

  /** Moves a long body or note to a key of its own, and leaves its length in the job. Deletes that key once unused. */
  #storeText(kind: 'body' | 'note', id: string, was: Job['body'] | undefined, job: Job | undefined): void {
    const text = job?.[kind] ?? ''
    if (typeof text === 'number') return
    if (job !== undefined && text.length > maxInlineChars) {
      this.draft.set(`${kind}/${id}`, text)
      job[kind] = text.length
    } else if (typeof was === 'number') this.draft.set(`${kind}/${id}`, undefined)
  }

  #countInLane(lane: Lane, job: Job, sign: 1 | -1): void {
    if (job.state === 'active') lane.active += sign
    if (job.state === 'delayed' && job.attempts > 0) lane.retrying += sign
    if (!(job.flags & flags.keyStart)) return
    if (sign > 0) lane.starts.pending += 1
    else beginAging(lane.starts, this.head.limits.perKey?.rate, this.time.steadyMs)
  }
}

export function heldKey(id: string): string {
  return `held/${id}`
}

function isInLane(job: Job | undefined): boolean {
  return job?.state === 'waiting' || job?.state === 'active' || (job?.state === 'delayed' && job.attempts > 0)
}
