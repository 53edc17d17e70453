import { refusal } from '../../core/contracts/errors.ts'
import { type Compare, limitsOf, type Operation, type Store } from '../../core/contracts/store.ts'
import type { Althing } from '../../blocks/althing.ts'
import type { Any } from './any.ts'
import { Job } from './job.ts'
import { pendingChild } from './job-children.ts'
import type { JobsOptions } from './job-options.ts'
import { lacking, refuseMethods, refuseUnknown } from './lacking.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import { QueueData } from './queue-data.ts'
import { parentJob, type ParentLink, waitingJob } from './stored-job.ts'

export interface FlowJob {
  readonly name: string
  readonly queueName: string
  readonly data?: Any
  readonly opts?: JobsOptions
  /** They end before it begins. */
  readonly children?: readonly FlowJob[]
}

export interface JobNode {
  readonly job: Job
  readonly children?: JobNode[]
}

interface Write {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

/** In their order: no parent is there before all its children are noted, and no child begins before its parent is there. */
interface FlowWrites {
  readonly pending: Write[]
  readonly parents: Write[]
  readonly leaves: Write[]
}

/** Adds jobs that wait for others, in any queues. */
export class FlowProducer extends QueueBase {
  readonly opts: QueueBaseOptions

  static {
    refuseMethods(this, 'getFlow')
  }

  constructor(options: QueueBaseOptions) {
    super('flows', options?.connection)
    refuseUnknown('FlowProducer', options, ['connection'])
    this.opts = options
  }

  /** A flow of more than about 25 jobs is stored in several transactions. */
  async add(flow: FlowJob, ...rest: unknown[]): Promise<JobNode> {
    if (rest.some((each) => each !== undefined)) throw lacking('the second argument of FlowProducer.add()')
    return (await this.addBulk([flow]))[0] as JobNode
  }

  async addBulk(flows: readonly FlowJob[]): Promise<JobNode[]> {
    const { althing } = await this.data()
    const writes: FlowWrites = { pending: [], parents: [], leaves: [] }
    const nodes: JobNode[] = []
    for (const flow of flows) nodes.push(await this.#node(althing, flow, undefined, writes))
    await this.#store(althing.raw, [...writes.pending, ...writes.parents, ...writes.leaves])
    return nodes
  }

  async #store(store: Store, writes: readonly Write[]): Promise<void> {
    // The writes of one job are five at most.
    const most = Math.floor(limitsOf(store.capabilities).txnOperationsMax / 5)
    for (let at = 0; at < writes.length; at += most) {
      const part = writes.slice(at, at + most)
      const { succeeded } = await store.txn({
        compare: part.flatMap(({ compare }) => compare),
        then: part.flatMap(({ then }) => then),
      })
      if (!succeeded) throw refusal('conflict', 'a job of the flow has the id of one that is there already')
    }
  }

  async #node(
    althing: Althing,
    { name, queueName, data, opts = {}, children = [], ...rest }: FlowJob,
    parent: ParentLink | undefined,
    writes: FlowWrites,
  ): Promise<JobNode> {
    refuseUnknown('a job of a flow', rest, [])
    if (opts.deduplication !== undefined) throw lacking('the option deduplication of a job of a flow')
    const queue = QueueData.of(althing, queueName)
    const { writer, clock } = queue
    const entry = await writer.entryOf({
      name,
      data,
      opts,
      parent,
      hasChildren: children.length > 0 || undefined,
    })
    const place = { queue: queueName, id: decodeURIComponent(entry.id) }
    if (parent !== undefined) writes.pending.push({ compare: [], then: [pendingChild(parent, place)] })
    const home = { name: queueName, data: () => Promise.resolve(queue), emit: () => false }
    const kv = { key: entry.id, value: entry.record }
    if (children.length === 0) {
      writes.leaves.push({ compare: writer.isFree(entry), then: writer.insertion(entry) })
      return { job: new Job(home, waitingJob(kv, undefined, undefined, clock.wallMs())) }
    }
    writes.parents.push({ compare: writer.isFree(entry), then: [writer.parentInsertion(entry)] })
    const nodes: JobNode[] = []
    for (const child of children) nodes.push(await this.#node(althing, child, place, writes))
    return { job: new Job(home, parentJob(kv)), children: nodes }
  }
}
