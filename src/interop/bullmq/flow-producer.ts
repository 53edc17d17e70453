import { withDefaults } from '../../core/base/with-defaults.ts'
import { keySegment } from '../../core/block/names.ts'
import type { Any } from './any.ts'
import { addJobs } from './storage/job-addition.ts'
import type { NewJob } from './storage/new-job.ts'
import { QueueData } from './storage/queue-data.ts'
import { badOption } from './errors.ts'
import { type JobNode, type NodeOpts, otherQueue, readFlow } from './flow-reader.ts'
import { Job, newJob } from './job.ts'
import type { DefaultJobOptions, JobsOptions } from './job-options.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import { traced } from './telemetry.ts'

export interface FlowJob {
  readonly name: string
  readonly queueName: string
  readonly prefix?: string
  readonly data?: Any
  readonly opts?: JobsOptions
  /** Jobs that must finish before this one starts. */
  readonly children?: readonly FlowJob[]
}

export interface FlowOpts {
  /** Default job options, by queue name. */
  readonly queuesOptions?: Readonly<Record<string, { readonly defaultJobOptions?: DefaultJobOptions }>>
}

interface Plan extends FlowOpts {
  /** The jobs to add, with parents before their children. */
  readonly jobs: Map<Job, NewJob>
}

/** Adds trees of dependent jobs across queues. A call is atomic if it fits in one of the engine's transactions. */
export class FlowProducer extends QueueBase {
  constructor(options: QueueBaseOptions) {
    super('flows', options)
  }

  /** Adds a job with its children, and returns the tree of jobs. */
  add(flow: FlowJob, options?: FlowOpts): Promise<JobNode>
  /** Adds a tree of jobs, in which each parent waits for its children. */
  add(flow: FlowJob, ...rest: unknown[]): Promise<JobNode>
  async add(flow: FlowJob, options?: unknown): Promise<JobNode> {
    const start = { operation: 'addFlow', attributes: { 'flow.name': flow.name } }
    const addFlow = () => this.#add([flow], options as FlowOpts)
    const [root] = await traced(otherQueue(this, flow.queueName), start, addFlow)
    return root as JobNode
  }

  /** Adds several flows. */
  async addBulk(flows: readonly FlowJob[]): Promise<JobNode[]> {
    const names = flows.map(({ name }) => name).join()
    const attributes = { 'job.bulk.count': flows.length, 'job.bulk.names': names }
    const start = { operation: 'addBulkFlows', attributes }
    return await traced(otherQueue(this, ''), start, () => this.#add(flows))
  }

  /** Returns a job with its descendants, or `undefined` if it does not exist. */
  getFlow(node: NodeOpts): Promise<JobNode | undefined> {
    return readFlow(this, node)
  }

  protected override get hasQueue(): boolean {
    return false
  }

  async #add(flows: readonly FlowJob[], options?: FlowOpts): Promise<JobNode[]> {
    const { althing, nowMs } = await this.data()
    const plan: Plan = { ...options, jobs: new Map() }
    const roots: JobNode[] = []
    for (const flow of flows) roots.push(await this.#plan(plan, flow, flow.opts?.parent))
    const added = [...plan.jobs.values()]
    const ids = await addJobs(QueueData.of(althing, added[0]?.queue ?? this.name), added, nowMs)
    for (const [i, job] of [...plan.jobs.keys()].entries()) {
      job.id = ids[i] as string
      job.timestamp ||= nowMs
    }
    return roots
  }

  /** Checks a job and its descendants, gives each an id, and appends them to the plan. It stores nothing. */
  #plan(plan: Plan, flow: FlowJob, parent: JobsOptions['parent']): Promise<JobNode> {
    const { name, queueName, children = [] } = flow
    keySegment('queueName', queueName)
    const queue = otherQueue(this, queueName, flow.prefix)
    return traced(queue, { operation: 'addNode' }, async (trace) => {
      const data = await queue.data()
      const defaults = plan.queuesOptions?.[queueName]?.defaultJobOptions ?? {}
      const given = withDefaults(defaults, { ...flow.opts, parent })
      const opts = trace?.passOn(given) ?? given
      const message = 'Deduplication options cannot be used on flow nodes with children'
      if (opts.deduplication && children.length > 0)
        throw badOption('deduplication', opts.deduplication, message)
      const added = newJob(data, { name, data: flow.data, opts })
      const id = added.id || data.ids.v7()
      const job = new Job(queue, name, flow.data, opts, id)
      trace?.set({ 'job.name': name, 'job.id': id })
      plan.jobs.set(job, { ...added, id, children: children.length })
      const nodes: JobNode[] = []
      for (const child of children)
        nodes.push(await this.#plan(plan, child, { id, queue: queue.qualifiedName }))
      return nodes.length === 0 ? { job } : { job, children: nodes }
    })
  }
}
