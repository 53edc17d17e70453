// A process's storage handle for one BullMQ queue. Its `Queue`, `Worker` and `Job` objects share it.
import { isLeftToWorker } from '../../../blocks/queues/left-to-worker.ts'
import { detached } from '../../../core/base/async-context.ts'
import { keySegment } from '../../../core/block/names.ts'
import type { QueueChange } from '../../../core/contracts/job-store.ts'
import { resultJson } from '../../../core/contracts/values.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Althing } from '../../../blocks/althing.ts'
import { Uuids } from '../../../blocks/ids/uuids.ts'
import { assertFits } from '../../../blocks/queues/job-record.ts'
import type { QueueLink } from '../../../blocks/queues/queue-link.ts'
import { QueueService, type QueueWorks } from '../../../blocks/queues/queue-service.ts'
import { jobErrors } from '../errors.ts'
import { convertOldLayout } from '../migrations/old-layout.ts'
import { BullKeys } from './bull-keys.ts'
import type { Edit } from './edit.ts'
import { type EditOptions, Editor } from './editor.ts'
import { Entry } from './entry.ts'
import type { Hold } from './hold.ts'
import { JobTrims } from './job-trims.ts'

/** Only a cache, by the client that the user passes as `connection`. That client knows nothing of this layer. */
const handlesByClient = new WeakMap<Althing, Map<string, QueueData>>()
const maxHandles = 1_000

export class QueueData {
  readonly althing: Althing
  readonly name: string
  readonly world: World
  /** The parts of the native queue service that a worker needs. */
  readonly works: QueueWorks
  readonly link: QueueLink
  readonly keys: BullKeys
  readonly editor: Editor
  readonly ids: Uuids
  readonly trims = { completed: new JobTrims(this, 'completed'), failed: new JobTrims(this, 'dead') }
  /** The active jobs of this process's workers, by id. */
  readonly holds = new Map<string, Hold>()
  #ready: Promise<this> | undefined

  /** Returns the shared handle for a queue. A handle evicted from the cache remains usable. */
  static of(althing: Althing, name: string): QueueData {
    const queues = handlesByClient.get(althing) ?? new Map<string, QueueData>()
    const data = queues.get(name) ?? new QueueData(althing, name)
    if (queues.size > maxHandles) queues.clear()
    handlesByClient.set(althing, queues.set(name, data))
    return data
  }

  private constructor(althing: Althing, name: string) {
    this.althing = althing
    this.name = name
    this.world = althing.world
    this.works = QueueService.worksOf(althing.queues)
    this.link = this.works.links.to(name)
    this.keys = new BullKeys(name)
    this.editor = new Editor(this.link)
    this.ids = new Uuids(this.world)
  }

  /** Migrates the queue from the first layout on first use. If this process cannot write, a worker does so later. */
  ready(): Promise<this> {
    this.#ready ??= detached(() => convertOldLayout(this)).then(
      () => this,
      (error: unknown) => {
        if (isLeftToWorker(error)) return this
        this.#ready = undefined
        throw error
      },
    )
    return this.#ready
  }

  /** Returns the current time in milliseconds since the Unix epoch. */
  get nowMs(): number {
    return Math.floor(this.world.clock.wallMs())
  }

  async find(id: string | number): Promise<Entry | undefined> {
    const stored = await this.link.get(keySegment('jobId', String(id)))
    return stored === undefined || stored.state === 'cancelled' ? undefined : Entry.of(this.name, stored)
  }

  /** Edits a job that must exist. `call` names the caller in errors. */
  editJob<T>(
    id: string,
    call: string,
    work: (entry: Entry, edit: Edit) => T | Promise<T>,
    options?: EditOptions,
  ): Promise<T> {
    const editFound = async (edit: Edit): Promise<T> => {
      const entry = await edit.job({ queue: this.name, id })
      if (entry === undefined) throw jobErrors.missing(id, call)
      return await work(entry, edit)
    }
    const { lane = id, beforeCommit } = options ?? {}
    return this.editor.run(editFound, { id, lane, beforeCommit, claim: this.holds.get(id)?.claim })
  }

  /** Moves due jobs to the waiting state before this process's next change. If that fails, the next claim does. */
  promoteDueJobs(): void {
    const claim = { queue: this.link.queue, type: 'claim', worker: 'none', most: 0 } as const
    this.link.run({ commands: [claim] }).catch(() => {})
  }

  /** Changes the queue's settings, and optionally publishes an event. */
  configure(change: QueueChange, event?: string): Promise<void> {
    const { queue } = this.link
    return this.editor.run((edit) => {
      edit.command({ queue, type: 'configure', ...change })
      if (event !== undefined) edit.command({ queue, type: 'emit', event })
    })
  }

  /** Serializes a value with `JSON.stringify`, as BullMQ does. Throws `too-large` beyond the size limit. */
  json(what: 'data' | 'result', value: unknown): string {
    const text = resultJson(what, value, 'quiet')
    assertFits(what, Buffer.byteLength(text), this.link.store)
    return text
  }
}
