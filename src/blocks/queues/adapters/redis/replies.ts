// Decodes the replies of the job store's Lua scripts: jobs, events, step results and a queue's status.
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

  /** Advances, and returns the offset at which the skipped bytes begin. */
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

/** Decodes jobs as `shown` in `scripts/layout.ts` packs them. With the name of their queue, the jobs get fences. */
export function jobsOf(bytes: Buffer, queue?: string): StoredJob[] {
  const jobs: StoredJob[] = []
  for (const reader = new Unpacker(bytes); reader.hasMore;) {
    const id = reader.terminated()
    const token = reader.double()
    const worker = reader.terminated()
    const job = {
      id,
      worker,
      key: reader.terminated(),
      state: reader.state(),
      priority: reader.integer(),
      attempts: reader.double(),
      version: reader.double(),
      order: reader.double(),
      atMs: reader.double(),
      delivery: reader.double(),
      uniqueUntilMs: reader.double(),
      body: '',
      note: '',
    }
    const bodyBytes = reader.integer()
    const noteBytes = reader.integer()
    // Two bytes of flags are only for the scripts.
    reader.skip(2)
    job.body = reader.text(bodyBytes)
    job.note = reader.text(noteBytes)
    if (job.state !== 'active') job.delivery = 0
    if (queue !== undefined) Object.assign(job, { fence: { key: jobFenceKey(queue, worker, id), token } })
    jobs.push(job)
  }
  return jobs
}

/** Decodes a log entry. An event's position is `ENTRY-COUNT`, but the last event's is the start of the next entry. */
export function eventsOf(entry: number, bytes: Buffer): StoredJobEvent[] {
  const events: StoredJobEvent[] = []
  for (const reader = new Unpacker(bytes); reader.hasMore;)
    events.push({
      id: reader.terminated(),
      from: reader.state(),
      to: reader.state(),
      attempts: reader.double(),
      text: reader.terminated(),
      position: reader.hasMore ? `${entry}-${events.length + 1}` : `${entry + 1}-0`,
    })
  return events
}

/** Either 0 and a reply for each command, or the name of a refusal and its details. */
export type RawStepReply = readonly [refusal: Buffer | 0, ...rest: unknown[]]

export function stepReplyOf({ commands }: JobStep, [head, ...rest]: RawStepReply): JobStepReply {
  if (head === 0) return { replies: commands.map((command, i) => replyOf(command, rest[i])) }
  const name = head.toString()
  if (name === 'keys' || name === 'job' || name === 'compare') return { refused: name }
  if (name !== 'malformed')
    return { refused: 'error', error: refusalOf(name, ...(rest as [number?, number?])) }
  const message = 'a job contains a string with a lone surrogate; strings must be well-formed Unicode'
  return { refused: 'error', error: refusal('invalid-argument', message) }
}

function replyOf(command: JobCommand, raw: unknown): JobReply {
  const { type } = command
  if (type === 'add') {
    // The script gives 0 if the id was taken, -1 if the job had its own id, and otherwise the generated number.
    const idOf = (number: number, i: number): string | undefined =>
      number === 0 ? undefined : (command.jobs[i]?.id ?? String(number))
    return { type, ids: (raw as number[]).map(idOf) }
  }
  if (type === 'change') return { type, versions: (raw as number[]).map(unlessNegative) }
  if (type === 'trim') return { type, ids: (raw as Buffer[]).map(String) }
  if (type !== 'claim') return { type }
  const [bytes, afterMs, isRated, place = 0] = raw as [Buffer, number, number, number?]
  const jobs = jobsOf(bytes, command.queue) as ClaimedJob[]
  const idle = idlePlaces[place]
  return { type, jobs, retryAfterMs: unlessNegative(afterMs), isRated: isRated === 1, idle }
}

/** Lua's lists cannot hold nil, so the scripts send -1 for "none". */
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
