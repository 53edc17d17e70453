// The queue model's commands, except `claim`. `core/contracts/job-store.ts` specifies them. They do no I/O: each
// changes a `QueueState`, whose writes the caller then commits. The queue's `head` record has its counters: `tick`
// gives versions and positions, and callers see versions with `origin` added. A line is a sorted index of jobs.
import type { JobChange, JobCommand, JobToAdd, QueueChange } from '../../../core/contracts/job-store.ts'
import { lines, timeOf } from './layout.ts'
import type { QueueState } from './queue-state.ts'
import { flags, type Job } from './records.ts'
import { fitToRate } from './starts.ts'

/** A trim stops after skipping this many jobs whose ids are still reserved. The next trim continues from there. */
const maxSpared = 1_000
const whenDue = flags.frontWhenDue | flags.backWhenDue

export function mayAdd(queue: QueueState, given: JobToAdd, old: Job | undefined): boolean {
  if (old === undefined) return true
  if (given.replacesEnded !== true) return false
  if (old.state === 'dead') return true
  return (old.state === 'completed' || old.state === 'cancelled') && old.uniqueUntilMs <= queue.time.nowMs
}

/** Returns the job's id, or `undefined` if that is taken. A job without an id gets no number that is `reserved`. */
export function add(queue: QueueState, given: JobToAdd, reserved?: ReadonlySet<string>): string | undefined {
  const { head } = queue
  const old = given.id === undefined ? undefined : queue.unclaimed(given.id)
  if (!mayAdd(queue, given, old)) return undefined
  if (old !== undefined) queue.replace(old, undefined)
  const tick = ++head.tick
  const job: Job = {
    id: given.id ?? nextNumber(queue, reserved),
    state: 'waiting',
    version: tick,
    order: tick,
    priority: 0,
    attempts: 0,
    atMs: 0,
    since: 0,
    uniqueUntilMs: given.uniqueForMs ? clampedMs(queue.time.nowMs + given.uniqueForMs) : 0,
    flags: 0,
    key: given.key ?? '',
    worker: '',
    note: '',
    body: '',
  }
  setFields(queue, job, given)
  queue.replace(undefined, job)
  head.totals.added += 1
  queue.emit({ id: job.id, from: undefined, to: job.state, attempts: job.attempts, text: given.event ?? '' })
  return job.id
}

function nextNumber(queue: QueueState, reserved: ReadonlySet<string> | undefined): string {
  while (Number.isSafeInteger(++queue.head.lastNumber)) {
    const id = String(queue.head.lastNumber)
    if (queue.unclaimed(id) === undefined && reserved?.has(id) !== true) return id
  }
  throw new RangeError('the queue has run out of numeric job ids; give the job an id')
}

/** Returns the job if it meets the change's preconditions. */
export function expectedJob(queue: QueueState, given: JobChange): Job | undefined {
  const { ifVersion, ifDelivery, ifState } = given
  const { origin } = queue.head
  const job = queue.job(given.id)
  if (job === undefined || ifState?.includes(job.state) === false) return undefined
  if (ifVersion !== undefined && ifVersion !== origin + job.version) return undefined
  const delivery = job.state === 'active' ? origin + job.since : undefined
  return ifDelivery === undefined || ifDelivery === delivery ? job : undefined
}

/** Returns the job's new version: 0 if it was removed, or `undefined` if a precondition has failed. */
export function change(queue: QueueState, given: JobChange): number | undefined {
  const before = expectedJob(queue, given)
  if (before === undefined) return undefined
  const { head } = queue
  const from = before.state
  const to = given.state ?? from
  const after = to === 'removed' ? undefined : { ...before }
  if (after !== undefined) {
    after.version = ++head.tick
    setFields(queue, after, given)
  }
  queue.replace(before, after)
  if (to !== from || given.event !== undefined)
    queue.emit({ id: given.id, from, to, attempts: (after ?? before).attempts, text: given.event ?? '' })
  const isLimitedByKey = before.key !== '' && head.limits.perKey?.concurrency !== undefined
  // Wake the workers if this change may have freed a place under a concurrency limit.
  if (from === 'delayed' && isLimitedByKey) queue.notify('work')
  if (from === 'active' && to !== from) {
    const isByItsWorker = given.ifDelivery !== undefined
    if (to === 'completed' || (to === 'removed' && isByItsWorker)) head.totals.completed += 1
    if (to === 'delayed' || to === 'dead') head.totals.failed += 1
    if (!isByItsWorker) queue.notify('taken')
    if (head.counts.waiting > 0 && (isLimitedByKey || head.limits.concurrency !== undefined))
      queue.notify('work')
  }
  return after === undefined ? 0 : head.origin + after.version
}

/** Applies an add's or change's fields. The job has its new version already, which also serves as its new position. */
function setFields(queue: QueueState, job: Job, given: JobToAdd | JobChange): void {
  const { state, place } = given
  job.priority = given.priority ?? job.priority
  job.attempts = given.attempts ?? job.attempts
  job.note = given.note ?? job.note
  job.body = given.body ?? job.body
  job.flags &= ~(flags.queueStart | flags.keyStart | (place === undefined ? 0 : whenDue))
  if (place === 'front' || place === 'back') job.order = place === 'back' ? job.version : -job.version
  const staysDelayed = state === 'delayed' && job.state === state
  if (state !== undefined && state !== 'removed' && !staysDelayed) {
    job.state = state
    job.worker = ''
    job.flags = 0
    job.since = job.version
    job.atMs = state === 'waiting' || state === 'blocked' ? 0 : clampedMs(given.atMs ?? queue.time.nowMs)
  }
  if (job.state === 'delayed') setDue(queue, job, given)
  if (job.state === 'delayed' || job.state === 'waiting') queue.notify('work')
}

function setDue(queue: QueueState, job: Job, { atMs, delayMs, place }: JobToAdd | JobChange): void {
  queue.hasNewTime = true
  if (place === 'front-when-due') job.flags |= flags.frontWhenDue
  if (place === 'back-when-due') job.flags |= flags.backWhenDue
  if (atMs !== undefined) {
    job.atMs = clampedMs(atMs)
    job.flags &= ~flags.steady
  } else if (delayMs !== undefined) {
    // A real clock is rounded down, so add a millisecond: a delay must not end early.
    job.atMs = clampedMs(queue.time.steadyMs + delayMs + (queue.time.isExact ? 0 : Math.sign(delayMs)))
    job.flags |= flags.steady
  }
}

function clampedMs(ms: number): number {
  return Math.max(0, Math.min(Math.ceil(ms), Number.MAX_SAFE_INTEGER))
}

// Removes the oldest finished jobs, but spares those whose ids are still reserved. An index entry is a sort key and
// `ID/RESERVED_UNTIL`. Appends the removed ids to `ids`. Returns false if the commit has no room for the rest.
export function trim(queue: QueueState, command: JobCommand & { type: 'trim' }, ids: unknown[]): boolean {
  const { state, most, keep = Infinity, ageMs = Infinity } = command
  const { head, draft, time } = queue
  const line = draft.line(lines[state])
  const known = head.spared[state]
  const spared =
    known !== undefined && known.untilMs > time.nowMs
      ? { ...known }
      : { place: '', count: 0, untilMs: Infinity }
  for (let passed = 0; ids.length < most && head.counts[state] > spared.count;) {
    const surplus = head.counts[state] - spared.count - keep
    if (surplus <= 0 && ageMs === Infinity) break
    const entry = line.first(spared.place)
    if (entry === undefined || (surplus <= 0 && timeOf(entry[0]) > time.nowMs - ageMs)) break
    const [id = '', uniqueUntilMs] = entry[1].split('/')
    if (Number(uniqueUntilMs) > time.nowMs) {
      spared.place = entry[0]
      spared.count += 1
      spared.untilMs = Math.min(spared.untilMs, Number(uniqueUntilMs))
      if (++passed < maxSpared) continue
      head.spared[state] = spared
      break
    }
    const job = queue.unclaimed(id)
    if (job === undefined) queue.passOver(line, entry[0])
    else queue.replace(job, undefined)
    ids.push(id)
    if (draft.room.writes <= 0 || draft.room.chars <= 0) return false
  }
  return true
}

export function configure(queue: QueueState, given: QueueChange): void {
  const { head } = queue
  const { limits = head.limits, isPaused = head.isPaused, holdMs, lastNumber = 0 } = given
  // A new epoch makes claims check the keys that the old limits held back.
  if (JSON.stringify(limits.perKey) !== JSON.stringify(head.limits.perKey)) head.epoch += 1
  if (limits !== head.limits || isPaused !== head.isPaused || holdMs !== undefined) queue.notify('work')
  // The head outlives this commit, so it must hold what a reader of the store would get.
  head.limits = JSON.parse(JSON.stringify(limits)) as typeof limits
  fitToRate(head.starts, limits.rate, queue.time.steadyMs)
  head.isPaused = isPaused
  head.lastNumber = Math.max(head.lastNumber, lastNumber)
  if (holdMs !== undefined) head.heldUntilMs = holdMs === 0 ? 0 : clampedMs(queue.time.steadyMs + holdMs)
  if (holdMs === 0) head.starts.aging = []
  if (given.resetKey !== undefined) {
    queue.lanes.update(given.resetKey, ({ starts }) => void (starts.aging = []))
    queue.notify('work')
  }
  if (given.meta === undefined) return
  const { meta } = queue
  const entries = Object.entries({ ...meta, ...given.meta }).filter(([, value]) => value !== null)
  const text = JSON.stringify(Object.fromEntries(entries))
  if (text !== JSON.stringify(meta)) queue.draft.set('meta', text)
}

export function drop(queue: QueueState): void {
  queue.isDropped =
    queue.draft.get('head') !== undefined && Object.values(queue.head.counts).every((count) => count === 0)
}
