import type { Clock, World } from '../../core/contracts/world.ts'
import { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import type { Queue as CoreQueue } from '../../blocks/queues/queue.ts'
import type { Althing } from '../../blocks/althing.ts'
import { BullKeys } from './bull-keys.ts'
import { JobChildren } from './job-children.ts'
import { JobDuplicates } from './job-duplicates.ts'
import { JobFinder } from './job-finder.ts'
import { JobLogs } from './job-logs.ts'
import { JobSchedulers } from './job-schedulers.ts'
import { JobTrims } from './job-trims.ts'
import { JobWriter } from './job-writer.ts'
import type { StoredJob } from './stored-job.ts'

/** One for each queue of a store, whoever uses it. */
const known = new WeakMap<Althing, Map<string, QueueData>>()

/** All that is stored of one queue. */
export class QueueData {
  readonly althing: Althing
  readonly core: CoreQueue
  readonly finder: JobFinder
  readonly writer: JobWriter
  readonly logs: JobLogs
  readonly children: JobChildren
  readonly schedulers: JobSchedulers
  readonly duplicates: JobDuplicates
  readonly trims: JobTrims

  static of(althing: Althing, queue: string): QueueData {
    const queues = known.get(althing) ?? new Map<string, QueueData>()
    known.set(althing, queues)
    const data = queues.get(queue) ?? new QueueData(althing, queue)
    queues.set(queue, data)
    return data
  }

  private constructor(althing: Althing, queue: string) {
    const { raw: store, world } = althing
    const { clock } = world
    const keys = new BullKeys(queue)
    this.althing = althing
    this.core = althing.queues.open(queue)
    this.finder = new JobFinder(store, clock, queue)
    this.writer = new JobWriter(store, this.core, queue)
    this.logs = new JobLogs(store, world, keys)
    this.children = new JobChildren(store, queue)
    this.schedulers = new JobSchedulers(store, this.core, this.writer, queue)
    const { finder, writer } = this
    this.duplicates = new JobDuplicates({ store, clock, keys, queue: new QueueKeys(queue), finder, writer })
    this.trims = new JobTrims({ store, clock, queue, finder, writer })
  }

  get world(): World {
    return this.althing.world
  }

  get clock(): Clock {
    return this.world.clock
  }

  /** With the children that have not ended. Returns false, and removes nothing, where one of them is at work. */
  async remove(job: StoredJob): Promise<boolean> {
    if (job.state === 'active') return false
    if (job.state === 'waiting-children') {
      for (const { queue, id } of await this.children.pending(job.id)) {
        const data = QueueData.of(this.althing, queue)
        const child = await data.finder.find(id)
        if (child !== undefined && !(await data.remove(child))) return false
      }
    }
    await this.writer.remove(job)
    return true
  }
}
