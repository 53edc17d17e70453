import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { SharedReads } from '../../core/block/shared-reads.ts'
import { type DoneHeader, headerOf, type JobHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** The dispatcher's side. */
interface Jobs {
  isOpen(id: string): boolean
  unblock(id: string): void
  fail(id: string): void
}

interface BlockedJob {
  readonly id: string
  readonly order: number
  readonly afterAny: boolean
  /** The jobs of `after` whose end is not known yet. */
  readonly awaited: Set<string>
}

/** Decides about jobs with `after`: each is either unblocked or failed, once. A job that the store does not know counts as completed. */
export class JobDependencies {
  readonly #reads: SharedReads
  readonly #keys: QueueKeys
  readonly #jobs: Jobs
  readonly #blocked = new Map<string, BlockedJob>()
  /** By the id of the job that they wait for. */
  readonly #dependents = new Map<string, Set<BlockedJob>>()
  readonly #unlinked: BlockedJob[] = []

  constructor(parts: { readonly store: Store; readonly world: World; readonly keys: QueueKeys }, jobs: Jobs) {
    this.#reads = new SharedReads(parts.store, parts.world)
    this.#keys = parts.keys
    this.#jobs = jobs
  }

  add(id: string, order: number, { after, afterAny = false }: JobHeader): void {
    const job = { id, order, afterAny, awaited: new Set(after) }
    this.#blocked.set(id, job)
    this.#unlinked.push(job)
  }

  /** Call it once all jobs of a revision are known. Resolves when the store has told how earlier jobs ended; `undefined` if none was added. */
  link(): Promise<unknown> | undefined {
    if (this.#unlinked.length === 0) return undefined
    return Promise.all(this.#unlinked.splice(0).map((job) => this.#link(job)))
  }

  ended(id: string, isCompleted: boolean): void {
    this.#forget(id)
    for (const job of this.#dependents.get(id) ?? []) this.#learn(job, id, isCompleted)
    this.#dependents.delete(id)
  }

  async #link(job: BlockedJob): Promise<void> {
    const ended: string[] = []
    for (const id of job.awaited) {
      // An id can be used again. Waiting for a later job that is blocked too could close a circle.
      const isLater = id === job.id || (this.#blocked.get(id)?.order ?? 0) > job.order
      if (isLater || !this.#jobs.isOpen(id)) ended.push(id)
      else this.#dependents.set(id, (this.#dependents.get(id) ?? new Set<BlockedJob>()).add(job))
    }
    for (const id of ended) this.#learn(job, id, job.afterAny || (await this.#wasCompleted(id)))
  }

  async #wasCompleted(id: string): Promise<boolean> {
    const [done, dead] = await this.#reads.read([this.#keys.of('done', id), this.#keys.of('dead', id)])
    return done === undefined ? dead === undefined : headerOf<DoneHeader>(done.value).status === 'completed'
  }

  #learn(job: BlockedJob, ended: string, isCompleted: boolean): void {
    if (this.#blocked.get(job.id) !== job) return
    job.awaited.delete(ended)
    const mayStart = isCompleted || job.afterAny
    if (mayStart && job.awaited.size > 0) return
    this.#forget(job.id)
    if (mayStart) this.#jobs.unblock(job.id)
    else this.#jobs.fail(job.id)
  }

  #forget(id: string): void {
    const job = this.#blocked.get(id)
    if (job === undefined) return
    this.#blocked.delete(id)
    for (const other of job.awaited) this.#dependents.get(other)?.delete(job)
  }
}
