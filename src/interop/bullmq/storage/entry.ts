// A stored job, decoded for the BullMQ layer. Within an `Edit`, it also collects the changes to store.
import { exactJson } from '../../../core/base/exact-json.ts'
import { keySegment } from '../../../core/block/names.ts'
import type { JobChange, JobToAdd, StoredJob, StoredState } from '../../../core/contracts/job-store.ts'
import {
  dataTextIn,
  headerIn,
  jobBody,
  type JobHeader,
  type JobNote,
  noteOf,
  noteText,
} from '../../../blocks/queues/job-record.ts'
import type { JobsOptions } from '../job-options.ts'
import type { OldFields } from '../migrations/old-families.ts'
import { BullKeys } from './bull-keys.ts'
import type { JobPlace } from './job-place.ts'

export type JobState =
  'active' | 'completed' | 'delayed' | 'failed' | 'prioritized' | 'waiting' | 'waiting-children'

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] }

export interface BullFields extends OldFields {
  /** The storage layout version. It is absent in the first layout: see `migrations/`. */
  readonly layout?: 2
  readonly opts: JobsOptions
  readonly parent?: (JobPlace & { readonly family?: string }) | undefined
  readonly scheduler?: string | undefined
}

export interface BullHeader extends JobHeader {
  readonly bullmq?: BullFields
}

/** A parent job's record of its children. */
export interface Family {
  /** A unique name that distinguishes this job's children from those of an earlier job with the same id. */
  readonly name: string
  pending: number
  failed: number
  /** The number of child jobs that the flow has not added yet. */
  expected: number
  /** The most recently added child jobs. Earlier ones are stored in separate keys, which `pages` counts. */
  list: JobPlace[]
  pages: number
}

export type ChildOutcome = 'processed' | 'ignored' | 'failed' | 'dropped'

/** The changing part of a stored job. Its header and data form the body, which is rarely rewritten. */
export interface BullNote extends Mutable<JobNote> {
  stacktrace?: string[] | undefined
  /** The number of times the job started without using up an attempt. */
  extraStarts?: number | undefined
  stalls?: number
  delay?: number
  processedOn?: number | undefined
  processedBy?: string | undefined
  /** If set, the next worker fails the job with this message. */
  deferredFailure?: string | undefined
  /** The lock token that was passed to `getNextJob`, with the number of the delivery to which it applies. */
  lock?: readonly [delivery: number, token: string] | undefined
  hasLogs?: true
  family?: Family
  /** The outcome that the parent has recorded for this child. It is absent while the child is pending. */
  outcome?: ChildOutcome | undefined
}

export type BullEvent = readonly [name: string, fields?: object]

/** The first character of an event text that lists BullMQ's events. */
export const eventsMark = '!'

export function eventText(events: readonly BullEvent[]): string {
  return eventsMark + exactJson(events)
}

export class Entry implements JobPlace {
  readonly queue: string
  /** The job's id. It is empty until the queue assigns one. */
  id: string
  /** The job as it was read from the store, or `undefined` for a new job. */
  stored: StoredJob | undefined
  header: BullHeader
  /** The job's data as JSON. */
  data: string
  readonly note: BullNote
  /** The pending change, or `undefined` if there is nothing to write. */
  change: Mutable<Omit<JobChange, 'id'>> | undefined
  readonly #events: BullEvent[] = []
  #hasNewBody = false

  /** Decodes a stored job. */
  static of(queue: string, stored: StoredJob): Entry {
    const header = stored.body === '' ? { atMs: stored.atMs } : headerIn(stored.body)
    return new Entry({ queue, id: decodeURIComponent(stored.id) }, header, dataTextIn(stored.body), stored)
  }

  constructor({ queue, id }: JobPlace, header: BullHeader, data: string, stored?: StoredJob) {
    this.queue = queue
    this.id = id
    this.header = header
    this.data = data
    this.stored = stored
    this.note = stored === undefined ? {} : noteOf(stored)
  }

  /** The store keys of the job's queue. */
  get keys(): BullKeys {
    return new BullKeys(this.queue)
  }

  /** The job's BullMQ fields. Jobs added through the native API get default values. */
  get bull(): BullFields {
    return this.header.bullmq ?? { layout: 2, opts: { attempts: this.header.attemptsMax ?? nativeAttempts } }
  }

  /** The job's storage state, including any pending change. */
  get state(): StoredState | 'removed' {
    return this.change?.state ?? this.stored?.state ?? 'waiting'
  }

  /** The job's state under its BullMQ name. */
  get bullState(): JobState | 'unknown' {
    return this.state === 'waiting' && this.priority !== 0 ? 'prioritized' : bullStates[this.state]
  }

  get hasEnded(): boolean {
    return this.state === 'completed' || this.state === 'dead'
  }

  // True if this finished job's id can be reused: it was added through the native API and only its result remains, or
  // a native worker has kept it despite `removeOnComplete`.
  get isBare(): boolean {
    const { removeOnComplete } = this.bull.opts
    const isUnwanted =
      this.stored?.state === 'completed' && (removeOnComplete === true || removeOnComplete === 0)
    return (this.stored?.body === '' || isUnwanted) && !this.#hasNewBody
  }

  /** The job's BullMQ priority, where lower values run first. */
  get priority(): number {
    return 0 - (this.change?.priority ?? this.stored?.priority ?? 0)
  }

  /** Where a job goes that should start soon. As in BullMQ, a prioritized job never jumps ahead. */
  get earliestPlace(): 'front' | 'back' {
    return this.priority === 0 ? 'front' : 'back'
  }

  get attempts(): number {
    return this.change?.attempts ?? this.stored?.attempts ?? 0
  }

  /** The job's delay in milliseconds. */
  get delay(): number {
    return this.note.delay ?? Math.max(0, (this.header.notBeforeMs ?? 0) - this.header.atMs)
  }

  /** Stages a change of the job. Without fields, it only fails the transaction if another writer changes the job. */
  set(fields?: Omit<JobChange, 'id'>): this {
    this.change = Object.assign(this.change ?? {}, fields)
    return this
  }

  /** Stages new BullMQ fields and data for the job. */
  setBody(fields: Partial<BullFields>, data = this.data): void {
    this.header = { ...this.header, bullmq: { ...this.bull, ...fields } }
    this.data = data
    this.#hasNewBody = true
    this.set()
  }

  /** Marks this new job as the replacement of the stored job `former`. */
  replace(former: Entry): void {
    this.stored = former.stored
    const { attempts = 0, priority = 0 } = this.change ?? {}
    this.change = { ...this.change, attempts, priority }
    this.#hasNewBody = true
    former.change = undefined
  }

  /** Stages a BullMQ event to publish with the commit. */
  emit(...event: BullEvent): this {
    this.#events.push(event)
    return this.set()
  }

  /** Moves the job to the waiting state. By default, it goes to the back unless it has the option `lifo`. */
  toWaiting(place: 'front' | 'back' = this.bull.opts.lifo === true ? this.earliestPlace : 'back'): this {
    this.emit('waiting', this.stored === undefined ? {} : { prev: this.bullState })
    return this.set({ state: 'waiting', place })
  }

  /** Delays the job by `delayMs`, or, if that is omitted, until `dueMs` on the engine's clock. */
  toDelayed(dueMs: number, delayMs?: number): this {
    if (this.stored !== undefined) this.note.delay = delayMs ?? 0
    this.emit('delayed', { delay: dueMs })
    this.set(delayMs === undefined ? { atMs: Math.ceil(dueMs) } : { delayMs: Math.ceil(delayMs) })
    return this.set({ state: 'delayed', place: 'back-when-due' })
  }

  /** Returns the request that adds this job. */
  asAddition(): JobToAdd {
    const id = this.id === '' ? undefined : keySegment('jobId', this.id)
    const body = jobBody(this.header, this.data)
    return { id, body, note: noteText(this.note), event: eventText(this.#events), ...this.change } as JobToAdd
  }

  /** Returns the request that applies the pending change to the stored job. */
  asChange({ id, version, state }: StoredJob): JobChange {
    const isKept = this.state !== 'removed'
    return {
      id,
      ifVersion: version,
      ifState: [state],
      note: isKept ? noteText(this.note) : undefined,
      body: isKept && this.#hasNewBody ? jobBody(this.header, this.data) : undefined,
      event: this.#events.length > 0 || this.state !== state ? eventText(this.#events) : undefined,
      ...this.change,
    }
  }
}

/** The attempts that are assumed for a job that was added through the native API without that option. */
const nativeAttempts = 3

export const bullStates = {
  waiting: 'waiting',
  delayed: 'delayed',
  blocked: 'waiting-children',
  active: 'active',
  completed: 'completed',
  dead: 'failed',
  cancelled: 'unknown',
  removed: 'unknown',
} as const
