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
import { BullKeys } from './bull-keys.ts'
import type { JobPlace } from './job-place.ts'

export type JobState =
  | 'active'
  | 'completed'
  | 'delayed'
  | 'failed'
  | 'prioritized'
  | 'waiting'
  | 'waiting-children'

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] }

export interface BullFields {
  /** Absent in the old layout. */
  readonly layout?: 2
  readonly opts: JobsOptions
  readonly parent?: (JobPlace & { readonly family?: string }) | undefined
  readonly scheduler?: string | undefined
  /** Added with `compatibility: '0.1'`. */
  readonly keepsPlace?: true | undefined
  /** Of the old layout: its children are listed under `pending/`. */
  readonly hasChildren?: true | undefined
  /** Of the old layout: see `deferredFailure`. */
  readonly failure?: string | undefined
}

export interface BullHeader extends JobHeader {
  readonly bullmq?: BullFields
}

/** What a parent knows of its children. */
export interface Family {
  /** Tells its children from those of an earlier job with its id. */
  readonly name: string
  pending: number
  failed: number
  /** Children that its flow has yet to add. */
  expected: number
  /** The newest children. The others are in `pages` keys. */
  list: JobPlace[]
  pages: number
}

export type ChildOutcome = 'processed' | 'ignored' | 'failed' | 'dropped'

export interface BullNote extends Mutable<JobNote> {
  stacktrace?: string[] | undefined
  /** Starts that used no attempt. */
  extraStarts?: number | undefined
  stalls?: number
  delay?: number
  processedOn?: number | undefined
  processedBy?: string | undefined
  /** The next worker fails it with this message. */
  deferredFailure?: string | undefined
  /** The token that `getNextJob` was given, for the delivery with this number. */
  lock?: readonly [delivery: number, token: string] | undefined
  hasLogs?: true
  family?: Family
  /** How its parent counts it. Absent: as pending. */
  outcome?: ChildOutcome | undefined
}

export type BullEvent = readonly [name: string, fields?: object]

/** Begins an event text that lists BullMQ's events. */
export const eventsMark = '!'

export function eventText(events: readonly BullEvent[]): string {
  return eventsMark + exactJson(events)
}

/** A decoded job. Within an `Edit` it also collects the changes to store. */
export class Entry implements JobPlace {
  readonly queue: string
  /** Empty until the queue has numbered a new job. */
  id: string
  /** Absent for a new job. */
  stored: StoredJob | undefined
  header: BullHeader
  /** As JSON. */
  data: string
  readonly note: BullNote
  /** Absent while nothing is to be written. */
  change: Mutable<Omit<JobChange, 'id'>> | undefined
  readonly #events: BullEvent[] = []
  #hasNewBody = false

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

  get keys(): BullKeys {
    return new BullKeys(this.queue)
  }

  /** A job that a native queue added has defaults. */
  get bull(): BullFields {
    return this.header.bullmq ?? { layout: 2, opts: { attempts: this.header.attemptsMax ?? nativeAttempts } }
  }

  get state(): StoredState | 'removed' {
    return this.change?.state ?? this.stored?.state ?? 'waiting'
  }

  get bullState(): JobState | 'unknown' {
    return this.state === 'waiting' && this.priority !== 0 ? 'prioritized' : bullStates[this.state]
  }

  get hasEnded(): boolean {
    return this.state === 'completed' || this.state === 'dead'
  }

  /** A native queue keeps only the result of an ended job. Its id is free. */
  get isBare(): boolean {
    return this.stored?.body === '' && !this.#hasNewBody
  }

  /** As BullMQ counts: lower comes first. */
  get priority(): number {
    return 0 - (this.change?.priority ?? this.stored?.priority ?? 0)
  }

  get attempts(): number {
    return this.change?.attempts ?? this.stored?.attempts ?? 0
  }

  get delay(): number {
    return this.note.delay ?? Math.max(0, (this.header.notBeforeMs ?? 0) - this.header.atMs)
  }

  /** Stores the note too. Without fields it only makes the edit depend on this job. */
  set(fields?: Omit<JobChange, 'id'>): this {
    this.change = Object.assign(this.change ?? {}, fields)
    return this
  }

  setBody(fields: Partial<BullFields>, data = this.data): void {
    this.header = { ...this.header, bullmq: { ...this.bull, ...fields } }
    this.data = data
    this.#hasNewBody = true
    this.set()
  }

  /** This new job takes the place of a stored one. */
  replace(former: Entry): void {
    this.stored = former.stored
    this.change = {
      ...this.change,
      attempts: this.change?.attempts ?? 0,
      priority: this.change?.priority ?? 0,
    }
    this.#hasNewBody = true
    former.change = undefined
  }

  tell(...event: BullEvent): this {
    this.#events.push(event)
    return this.set()
  }

  toWaiting(isFirst = this.bull.opts.lifo === true && this.priority === 0): this {
    this.tell('waiting', this.stored === undefined ? {} : { prev: this.bullState })
    const isReturning = this.stored?.state === 'active' && this.#keepsPlace
    return this.set({ state: 'waiting', place: isFirst ? 'front' : isReturning ? undefined : 'back' })
  }

  /** Without `delayMs` it is due at `dueMs` by the engine's clock. */
  toDelayed(dueMs: number, delayMs?: number): this {
    if (this.stored !== undefined) this.note.delay = delayMs ?? 0
    this.tell('delayed', { delay: dueMs })
    this.set(delayMs === undefined ? { atMs: Math.ceil(dueMs) } : { delayMs: Math.ceil(delayMs) })
    return this.set({ state: 'delayed', place: this.#keepsPlace ? undefined : 'back-when-due' })
  }

  /** A job follows the rules under which it was added. */
  get #keepsPlace(): boolean {
    return this.bull.keepsPlace === true || this.bull.layout === undefined
  }

  asAddition(): JobToAdd {
    const id = this.id === '' ? undefined : keySegment('jobId', this.id)
    const body = jobBody(this.header, this.data)
    return { id, body, note: noteText(this.note), event: eventText(this.#events), ...this.change } as JobToAdd
  }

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
