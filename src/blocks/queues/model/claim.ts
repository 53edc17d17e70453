// The queue model's `claim` command: it makes due jobs wait, and starts the next ones within the queue's limits. A
// line is a sorted index of jobs, and a place is a sort key in it (`line.ts`). A lane is the state of one job key
// (`lanes.ts`). `draft.room` is how much the commit can still take, and `head.tick` is the queue's counter.
import type { ClaimedJob, ClaimReply, JobCommand } from '../../../core/contracts/job-store.ts'
import type { Line } from './line.ts'
import { firstPart, lines, sortable, timeOf } from './layout.ts'
import { heldKey, type QueueState } from './queue-state.ts'
import { charsOf, claimed, flags, type Job } from './records.ts'
import { startsLeft } from './starts.ts'

/** A claim stops at the first job beyond these limits. */
const maxClaim = { jobs: 1_000, chars: 512 * 1024 }

export function claim(
  queue: QueueState,
  { worker, most, wantsOffers }: JobCommand & { type: 'claim' },
): ClaimReply {
  const reply = startJobs(queue, worker, most)
  // A tick of 0 means that the queue does not exist, and a claim does not create it.
  if (wantsOffers !== true || queue.head.tick === 0) return reply
  const idle = queue.idle.set(worker, reply.jobs.length < most)
  queue.isPassedOn ||= idle === 'unlisted'
  return idle === undefined ? reply : { ...reply, idle }
}

function startJobs(queue: QueueState, worker: string, most: number): ClaimReply {
  const { head, draft, time } = queue
  const { concurrency = Infinity, rate, perKey } = head.limits
  wakeDue(queue)
  const isStopped = head.isPaused || head.heldUntilMs > time.steadyMs
  const allowedByRate = startsLeft(head.starts, rate, time.steadyMs)
  const allowed = Math.min(most, concurrency - head.counts.active, allowedByRate)
  const jobs: ClaimedJob[] = []
  let chars = 0
  let isCutShort = false
  for (let left = isStopped ? 0 : allowed, tries = 0; left > 0 && head.counts.waiting > 0; tries++) {
    const hasRoom = tries === 0 || (draft.room.writes > 0 && draft.room.chars > 0)
    isCutShort = !hasRoom || tries >= maxClaim.jobs || chars > maxClaim.chars
    const job = isCutShort ? 'none' : nextJob(queue)
    if (job === 'none') break
    // A missing job counts too: in a remote view it may only be unfetched.
    if (job !== 'held-back') left -= 1
    if (typeof job === 'string') continue
    chars += charsOf(job)
    jobs.push(start(queue, job, worker))
  }
  let afterMs = Infinity
  if (jobs.length < most) afterMs = isCutShort ? 0 : msUntilMoreJobs(queue)
  const isRated = (rate ?? perKey?.rate) !== undefined
  return { type: 'claim', jobs, retryAfterMs: afterMs === Infinity ? undefined : afterMs, isRated }
}

function msUntilMoreJobs(queue: QueueState): number {
  const heldForMs = queue.head.counts.waiting > 0 ? queue.heldForMs : 0
  const nextDueMs = nextDelayed(queue)?.inMs ?? Infinity
  return Math.max(0, Math.min(nextDueMs, queue.lanes.restMs, heldForMs || Infinity))
}

/** Makes due jobs and keys available. It leaves half of the commit's room to the claim itself. */
function wakeDue(queue: QueueState): void {
  const { room } = queue.draft
  const { writes, chars } = room
  for (let tries = 0; tries < maxClaim.jobs; tries++) {
    const hasWoken = queue.lanes.wakeOne()
    if (!promoteOne(queue) && !hasWoken) return
    queue.notify('work')
    if (room.writes <= writes / 2 || room.chars <= chars / 2) return
  }
}

function promoteOne(queue: QueueState): boolean {
  const due = nextDelayed(queue)
  if (due === undefined || due.inMs > 0) return false
  const job = queue.unclaimed(due.id)
  if (job === undefined) {
    queue.passOver(due.line, due.place)
    return true
  }
  // Jobs start by ascending `order`. So the next tick puts a job last, and its negative puts it first.
  let { order } = job
  if (job.flags & flags.backWhenDue) order = ++queue.head.tick
  if (job.flags & flags.frontWhenDue) order = -++queue.head.tick
  queue.replace(job, { ...job, state: 'waiting', atMs: 0, flags: 0, order })
  queue.emit({ id: job.id, from: 'delayed', to: 'waiting', attempts: job.attempts, text: '' })
  return true
}

interface Delayed {
  readonly line: Line
  readonly place: string
  readonly id: string
  readonly inMs: number
}

/** Returns the delayed job that is due first. Delays run on the steady clock, and dates (moments) on the wall clock. */
function nextDelayed({ head, draft, time }: QueueState): Delayed | undefined {
  if (head.counts.delayed === 0) return undefined
  const firstOf = (line: Line, nowMs: number): Delayed | undefined => {
    const entry = line.first()
    return entry && { line, place: entry[0], id: entry[1], inMs: timeOf(entry[0]) - nowMs }
  }
  const delay = firstOf(draft.line(lines.delays), time.steadyMs)
  const moment = firstOf(draft.line(lines.moments), time.nowMs)
  if (delay === undefined || moment === undefined) return delay ?? moment
  const isDelayFirst = delay.inMs === moment.inMs ? delay.place < moment.place : delay.inMs < moment.inMs
  return isDelayFirst ? delay : moment
}

/** Returns the job whose turn it is. After `held-back` (a key's limit) or `missing`, the next call finds another. */
function nextJob(queue: QueueState): Job | 'none' | 'held-back' | 'missing' {
  const { head, draft, lanes } = queue
  let line = draft.line(lines.plain)
  let entry = line.first()
  const keyTurn = head.lanes === 0 ? undefined : draft.line(lines.turns).first()
  // Keys take turns. The jobs without a key share one turn, `head.turn`, within their priority (`firstPart`).
  if (
    keyTurn !== undefined &&
    (entry === undefined || keyTurn[0] < firstPart(entry[0]) + sortable(head.turn))
  ) {
    const [place, key] = keyTurn
    if (!lanes.mayStart(key)) {
      lanes.update(key)
      return 'held-back'
    }
    line = draft.line(lines.ofKey(key))
    entry = line.first()
    const job = entry && queue.unclaimed(entry[1])
    if (job !== undefined) return job
    // The key's job is missing, so drop its index entries.
    if (entry !== undefined) line.set(entry[0], undefined)
    queue.passOver(draft.line(lines.turns), place)
    lanes.update(key, (lane) => (lane.turn = undefined))
    return 'missing'
  }
  if (entry === undefined) return 'none'
  head.turn = ++head.tick
  const job = queue.unclaimed(entry[1])
  if (job === undefined) queue.passOver(line, entry[0])
  return job ?? 'missing'
}

function start(queue: QueueState, waiting: Job, worker: string): ClaimedJob {
  const { rate, perKey } = queue.head.limits
  const rateFlags = (rate ? flags.queueStart : 0) | (perKey?.rate && waiting.key !== '' ? flags.keyStart : 0)
  const since = ++queue.head.tick
  const job = claimed(
    { ...waiting },
    { worker, order: waiting.order, since, atMs: queue.time.nowMs, flags: rateFlags },
  )
  queue.replace(waiting, job)
  queue.emit({ id: job.id, from: 'waiting', to: 'active', attempts: job.attempts, text: worker })
  const fence = { key: queue.draft.prefix + heldKey(job.id), token: 0 }
  queue.fences.push(fence)
  return Object.assign(queue.shown(job), { fence })
}
