// The queue model's records and their encodings. None holds a store revision, so they can be copied to another store.
import {
  type EndedState,
  type QueueLimits,
  type StoredJobEvent,
  type StoredState,
  storedStates,
} from '../../../core/contracts/job-store.ts'
import { noStarts, type Starts } from './starts.ts'

/** The state of a queue's steady clock, which ignores steps of the wall clock and passes from process to process. */
export interface StoredClock {
  /** How far the steady clock is ahead of the wall clock. */
  readonly aheadMs: number
  /** The clock has shown this time, and never goes back. */
  readonly lastMs: number
  /** Set by a cluster's leader: how far the clock is ahead of that node's wall clock, and of its callers'. */
  readonly aheadOf?: readonly [leaderMs: number, callersMs: number]
}

/** A queue's counters and settings. Every change of the queue writes this record. */
export interface Head {
  /** Added to versions and deliveries, so that they differ from those of a dropped queue of this name. */
  readonly origin: number
  /** The counter from which versions, deliveries, orders and turns are taken. */
  tick: number
  lastNumber: number
  readonly counts: Record<StoredState, number>
  prioritized: number
  /** The number of job keys that have a lane: see `lanes.ts`. */
  lanes: number
  readonly retrying: { waiting: number; delayed: number }
  readonly totals: { added: number; completed: number; failed: number }
  /** The turn of the jobs without a key. */
  turn: number
  limits: QueueLimits
  /** Grows when the limits of keys change. */
  epoch: number
  isPaused: boolean
  heldUntilMs: number
  readonly starts: Starts
  /** The `count` finished jobs up to `place` all reserve their ids until `untilMs`, so a trim begins after them. */
  readonly spared: { [State in EndedState]?: { place: string; count: number; untilMs: number } | undefined }
  eventParts: number
  /** See `IdleWorkers`. An older process makes no offers unless this `tick` equals the head's. */
  idle?: { count: number; tick: number; newest: string; offered: string }
  clock?: StoredClock | undefined
  /** Committed writes that did not fit; `null` deletes. Reads see them, and the next commit only applies them. */
  readonly deferred?: Readonly<Record<string, string | null>>
}

export function endsJob({ to }: Pick<JobEvent, 'to'>): boolean {
  return to === 'completed' || to === 'cancelled' || to === 'dead' || to === 'removed'
}

export function newHead(nowMs: number): Head {
  return {
    origin: nowMs * 1_000,
    tick: 0,
    lastNumber: 0,
    counts: { waiting: 0, delayed: 0, blocked: 0, active: 0, completed: 0, cancelled: 0, dead: 0 },
    prioritized: 0,
    lanes: 0,
    retrying: { waiting: 0, delayed: 0 },
    totals: { added: 0, completed: 0, failed: 0 },
    turn: 0,
    limits: {},
    epoch: 0,
    isPaused: false,
    heldUntilMs: 0,
    starts: noStarts(),
    spared: {},
    eventParts: 0,
  }
}

export const flags = {
  /** `atMs` is on the steady clock. */
  steady: 1,
  frontWhenDue: 2,
  backWhenDue: 4,
  /** The job's start is pending in the rate limit of the queue, or of its key. */
  queueStart: 8,
  keyStart: 16,
} as const

export interface Job {
  readonly id: string
  state: StoredState
  version: number
  order: number
  priority: number
  attempts: number
  atMs: number
  /** The tick at which the job was claimed or ended. */
  since: number
  readonly uniqueUntilMs: number
  flags: number
  readonly key: string
  worker: string
  /** The text itself, or its length if it is stored in a key of its own. */
  note: string | number
  body: string | number
}

const sizeOf = (text: string | number): number => (typeof text === 'string' ? text.length : -text)
const inline = (text: string | number): string => (typeof text === 'string' ? text : '')

export function charsOf(job: Job): number {
  return Math.abs(sizeOf(job.note)) + Math.abs(sizeOf(job.body))
}

export function encodeJob(job: Job): string {
  const { note, body } = job
  return (
    `${storedStates.indexOf(job.state)}/${job.version}/${job.order}/${job.priority}/${job.attempts}/` +
    `${job.atMs}/${job.since}/${job.uniqueUntilMs}/${job.flags}/${job.key}/${job.worker}/` +
    `${sizeOf(note)}/${inline(note)}${sizeOf(body)}/${inline(body)}`
  )
}

export function decodeJob(id: string, text: string): Job {
  const fields = new Fields(text)
  return {
    id,
    state: storedStates[fields.integer()] as StoredState,
    version: fields.integer(),
    order: fields.integer(),
    priority: fields.integer(),
    attempts: fields.integer(),
    atMs: fields.integer(),
    since: fields.integer(),
    uniqueUntilMs: fields.integer(),
    flags: fields.integer(),
    key: fields.name(),
    worker: fields.name(),
    note: fields.text(),
    body: fields.text(),
  }
}

/** A claim writes only this record, and leaves the job's own record in the state `waiting`. */
export type Claim = Pick<Job, 'worker' | 'order' | 'since' | 'atMs' | 'flags'>

export function encodeClaim(claim: Claim): string {
  return `${claim.worker}/${claim.order}/${claim.since}/${claim.atMs}/${claim.flags}/`
}

export function decodeClaim(text: string): Claim {
  const fields = new Fields(text)
  return {
    worker: fields.name(),
    order: fields.integer(),
    since: fields.integer(),
    atMs: fields.integer(),
    flags: fields.integer(),
  }
}

/** Changes the waiting job into the active one. */
export function claimed(job: Job, claim: Claim): Job {
  job.state = 'active'
  job.attempts += 1
  job.worker = claim.worker
  job.version = job.since = claim.since
  job.atMs = claim.atMs
  job.flags = claim.flags
  return job
}

export type JobEvent = Omit<StoredJobEvent, 'position'>
const eventStates = [undefined, 'removed', ...storedStates] as const

export function encodeEvent({ id, from, to, attempts, text }: JobEvent): string {
  return `${id}/${eventStates.indexOf(from)}/${eventStates.indexOf(to)}/${attempts}/${text.length}/${text}`
}

export function decodeEvents(text: string): JobEvent[] {
  const events: JobEvent[] = []
  for (const fields = new Fields(text); !fields.isAtEnd;)
    events.push({
      id: fields.name(),
      from: eventStates[fields.integer()] as JobEvent['from'],
      to: eventStates[fields.integer()],
      attempts: fields.integer(),
      text: String(fields.text()),
    })
  return events
}

const zeroCode = '0'.charCodeAt(0)
const minusCode = '-'.charCodeAt(0)
const slashCode = '/'.charCodeAt(0)

/** Reads fields that end with a slash. Texts follow their length, so they need no escaping and keep their size. */
class Fields {
  readonly #text: string
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#text.length
  }

  name(): string {
    const from = this.#at
    this.#at = this.#text.indexOf('/', from) + 1
    if (this.#at === 0) throw new SyntaxError('a stored queue record is truncated')
    return this.#text.slice(from, this.#at - 1)
  }

  integer(): number {
    const text = this.#text
    const sign = text.charCodeAt(this.#at) === minusCode ? -1 : 1
    let value = 0
    for (let at = sign < 0 ? this.#at + 1 : this.#at; ; at++) {
      const digit = text.charCodeAt(at) - zeroCode
      if (digit >= 0 && digit <= 9) value = 10 * value + digit
      else if (digit === slashCode - zeroCode) {
        this.#at = at + 1
        return sign * value
      } else throw new SyntaxError('a stored queue record has a malformed number')
    }
  }

  text(): string | number {
    const size = this.integer()
    if (size < 0) return -size
    this.#at += size
    return this.#text.slice(this.#at - size, this.#at)
  }
}
