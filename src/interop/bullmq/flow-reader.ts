// Reads a BullMQ flow: a job together with the tree of its children.
import type { DependenciesOpts, DependencyKind } from './storage/job-dependencies.ts'
import { partsOf, placeOf, queueOf } from './storage/job-place.ts'
import { QueueData } from './storage/queue-data.ts'
import { Job, type JobHome } from './job.ts'

export interface JobNode {
  readonly job: Job
  readonly children?: JobNode[]
}

export interface NodeOpts {
  readonly id: string
  readonly queueName: string
  readonly prefix?: string
  /** The number of levels to read. Default 10. */
  readonly depth?: number
  /** The maximum number of children to read per job, for each outcome. Default 20. */
  readonly maxChildren?: number
}

/** Returns a handle for another queue on the same connection. */
export function otherQueue(home: JobHome, name: string, prefix = home.opts.prefix ?? 'bull'): JobHome {
  const qualifiedName = `${prefix}:${name}`
  const data = async (): Promise<QueueData> =>
    await QueueData.of((await home.data()).althing, queueOf(qualifiedName)).ready()
  return { name, qualifiedName, opts: home.opts, data, emit: (...event) => home.emit(...event) }
}

export function nodeOf(key: string): NodeOpts {
  const { queue, id } = placeOf(key)
  return { ...partsOf(queue), id }
}

export async function readFlow(home: JobHome, node: NodeOpts): Promise<JobNode | undefined> {
  const { depth = 10, maxChildren = 20 } = node
  const job = await Job.fromId(otherQueue(home, node.queueName, node.prefix), node.id)
  if (job === undefined || depth === 1) return job && { job }
  const { processed = {}, unprocessed = [], failed = [], ignored = {} } = await job.getDependencies()
  const keys = [Object.keys(processed), unprocessed, failed, Object.keys(ignored)].flatMap((all) =>
    all.slice(0, maxChildren),
  )
  const found = await Promise.all(
    keys.map((key) => readFlow(home, { ...nodeOf(key), depth: depth - 1, maxChildren })),
  )
  return keys.length === 0 ? { job } : { job, children: found.filter((child) => child !== undefined) }
}

/** Returns the backend through which BullMQ's own `FlowProducer` reads flows. Bull Board draws them that way. */
export function flowBackend(home: JobHome): object {
  const jobOf = (id: string): Job => new Job(home, '', {}, {}, id)
  return {
    qualifiedName: home.qualifiedName,
    on: () => {},
    waitUntilReady: () => home.data(),
    toKey: (type: string) => `${home.qualifiedName}:${type}`,
    parseNodeKey: nodeOf,
    forQueue: (name: string, prefix?: string) => flowBackend(otherQueue(home, name, prefix)),
    getJobData: async (id: string) => {
      const job = await Job.fromId(home, id)
      return job && { ...job.asJSON(), failedReason: job.failedReason }
    },
    getState: (id: string) => jobOf(id).getState(),
    getDependencies: (id: string, pages: DependenciesOpts) => jobOf(id).getDependencies(pages),
    getIgnoredChildrenFailures: (id: string) => jobOf(id).getIgnoredChildrenFailures(),
    getDependencyCounts: async (id: string, kinds: readonly DependencyKind[]) => {
      const counts = await jobOf(id).getDependenciesCount()
      return kinds.map((kind) => counts[kind])
    },
  }
}
