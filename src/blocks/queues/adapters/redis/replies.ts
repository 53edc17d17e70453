import { refusal } from '../../../../core/contracts/errors.ts'
import {
  type ClaimedJob,
  type JobCommand,
  type JobReply,
  type JobStep,
  type JobStepReply,
  type QueueLimits,
  type QueueStatus,
  type StoredJob,
  type StoredJobEvent,
  type StoredState,
  storedStates,
} from '../../../../core/contracts/job-store.ts'
import { refusalOf } from '../../../../engines/redis/redis-commands.ts'
import { jobFenceKey } from '../../../../engines/redis/scripts/job-keys.ts'
import { idlePlaces } from '../../model/idle-workers.ts'

const statesByCode = [undefined, ...storedStates, 'removed'] as const

/** Reads what Lua's `struct.pack` wrote. */
class Unpacker {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length
  }

  /** Returns where the skipped bytes begin. */
  skip(bytes: number): number {
    this.#at += bytes
    return this.#at - bytes
  }

  state(): StoredState {
    return statesByCode[this.#bytes.readUInt8(this.skip(1))] as StoredState
  }

  integer(): number {
    return this.#bytes.readInt32BE(this.skip(4))
  }

  double(): number {
    return this.#bytes.readDoubleBE(this.skip(8))
  }

  text(bytes: number): string {
    return bytes === 0 ? '' : this.#bytes.toString('utf8', this.skip(bytes), this.#at)
  }

  terminated(): string {
    const text = this.text(this.#bytes.indexOf(0, this.#at) - this.#at)
    this.skip(1)
    return text
  }
}

/** Of `shown` in `scripts/layout.ts`. With the name of their queue, the jobs have fences. */
export function jobsOf(bytes: Buffer, queue?: string): StoredJob[] {
  const jobs: StoredJob[] = []
  for (const from = new Unpacker(bytes); from.hasMore; ) {
    const id = from.terminated()
    const token = from.double()
    const worker = from.terminated()
    const job = {
      id,
      worker,
      key: from.terminated(),
      state: from.state(),
      priority: from.integer(),
      attempts: from.double(),
      version: from.double(),
      order: from.double(),
      atMs: from.double(),
      delivery: from.double(),
      uniqueUntilMs: from.double(),
      body: '',
      note: '',
    }
    const bodyBytes = from.integer()
    const noteBytes = from.integer()
    from.skip(2)
    job.body = from.text(bodyBytes)
    job.note = from.text(noteBytes)
    if (job.state !== 'active') job.delivery = 0
    if (queue !== undefined) Object.assign(job, { fence: { key: jobFenceKey(queue, worker, id), token } })
    jobs.push(job)
  }
  return jobs
}

/** A position names an entry, and how many of its events are behind. That of its last event is the start of the next number. */
export function eventsOf(entry: number, bytes: Buffer): StoredJobEvent[] {
  const events: StoredJobEvent[] = []
  for (const from = new Unpacker(bytes); from.hasMore; )
    events.push({
      id: from.terminated(),
      from: from.state(),
      to: from.state(),
      attempts: from.double(),
      text: from.terminated(),
      position: from.hasMore ? `${entry}-${events.length + 1}` : `${entry + 1}-0`,
    })
  return events
}

export type RawStepReply = readonly [refusal: Buffer | 0, ...rest: unknown[]]

export function stepReplyOf({ commands }: JobStep, [head, ...rest]: RawStepReply): JobStepReply {
  if (head === 0) return { replies: commands.map((command, i) => replyOf(command, rest[i])) }
  const name = head.toString()
  if (name === 'keys' || name === 'job' || name === 'compare') return { refused: name }
  const error =
    name === 'malformed'
      ? refusal(
          'invalid-argument',
          'a job contains a string with a lone surrogate; strings must be well-formed Unicode',
        )
      : refusalOf(name, ...(rest as [number?, number?]))
  return { refused: 'error', error }
}

function replyOf(command: JobCommand, raw: unknown): JobReply {
  const { type } = command
  if (type === 'add') {
    const idOf = (number: number, i: number): string | undefined =>
      number === 0 ? undefined : (command.jobs[i]?.id ?? String(number))
    return { type, ids: (raw as number[]).map(idOf) }
  }
  if (type === 'change') return { type, versions: (raw as number[]).map(unlessNegative) }
  if (type === 'trim') return { type, ids: (raw as Buffer[]).map(String) }
  if (type !== 'claim') return { type }
  const [bytes, afterMs, isRated, place = 0] = raw as [Buffer, number, number, number?]
  const jobs = jobsOf(bytes, command.queue) as ClaimedJob[]
  return {
    type,
    jobs,
    retryAfterMs: unlessNegative(afterMs),
    isRated: isRated === 1,
    idle: idlePlaces[place],
  }
}

function unlessNegative(number: number): number | undefined {
  return number < 0 ? undefined : number
}

export type RawStatus = readonly [
  counts: number[],
  retrying: number[],
  totals: number[],
  workers: [Buffer, number][],
  limits: Buffer,
  meta: Buffer[],
  numbers: number[],
]

export function statusOf([counts, retrying, totals, workers, limits, meta, numbers]: RawStatus): QueueStatus {
  const rest = named(['nowMs', 'prioritized', 'isPaused', 'heldForMs', 'lastNumber', 'lastToken'], numbers)
  return {
    ...rest,
    isPaused: rest.isPaused === 1,
    counts: named(storedStates, counts),
    retrying: named(['waiting', 'delayed'], retrying),
    totals: named(['added', 'completed', 'failed'], totals),
    workers: Object.fromEntries(workers.map(([worker, count]) => [String(worker), count])),
    limits: JSON.parse(String(limits)) as QueueLimits,
    meta: Object.fromEntries(
      meta.flatMap((name, i) => (i % 2 === 0 ? [[String(name), String(meta[i + 1])]] : [])),
    ),
  }
}

function named<Name extends string>(names: readonly Name[], values: number[]): Record<Name, number> {
  return Object.fromEntries(names.map((name, i) => [name, values[i]])) as Record<Name, number>
}
