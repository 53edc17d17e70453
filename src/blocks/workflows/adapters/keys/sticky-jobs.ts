// Sticky execution: a worker that claims the job of another's cached run puts it back for a moment, and tells that
// worker to claim it. The offer is only a hint. The queue still decides who runs the job.
import { keepWatching } from '../../../../core/block/keep-watching.ts'
import { recordIn } from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import type { JobChange, JobCommand } from '../../../../core/contracts/job-store.ts'
import { ActiveDelivery } from '../../../queues/delivery.ts'
import type { QueueLinks } from '../../../queues/queue-link.ts'
import type { RunJob, Wake } from '../../storage/run-jobs.ts'
import { keys, receipts } from './run-keys.ts'

/** After this time any worker takes the job. */
const offerMs = 250

export class StickyJobs {
  readonly #links: QueueLinks
  readonly #stop = new AbortController()
  #name: string | undefined

  constructor(links: QueueLinks) {
    this.#links = links
  }

  name(): string {
    if (this.#name !== undefined) return this.#name
    const { store, world } = this.#links
    this.#name = `worker-${randomId(world, 8)}`
    void keepWatching({
      store,
      world,
      range: { key: keys.sent + this.#name },
      signal: this.#stop.signal,
      failure: 'could not watch for the jobs of cached workflows; retrying',
      onBatch: (batch) => {
        if (batch.kind !== 'events') return
        for (const event of batch.events)
          if (event.type === 'put') claimOffered(this.#links, recordIn(event.kv))
      },
    })
    return this.#name
  }

  async offer(queue: string, job: RunJob, worker: string): Promise<boolean> {
    if (job.attempt > 1 || worker === this.#name || !(job instanceof ActiveDelivery)) return false
    const link = this.#links.to(queue)
    const claim = ActiveDelivery.claimOf(job as ActiveDelivery<string>)
    const { id, delivery } = claim.job
    // A single change would count as a failure. The job keeps its attempt, so the run's other jobs wait behind it.
    const commands = [
      change(link.queue, { id, ifDelivery: delivery, state: 'waiting' }),
      change(link.queue, { id, ifState: ['waiting'], state: 'delayed', delayMs: offerMs }),
    ]
    const postponed = link.run({ commands })
    const then = receipts.put(worker, { queue, id }, link.world.clock.wallMs() + offerMs)
    link.run({ commands: [], txn: { compare: [], then } }).catch(() => {})
    await postponed
    claim.isOver = true
    return true
  }

  close(): void {
    this.#stop.abort()
  }
}

/** Takes a postponed job for this process. */
export function claimOffered(links: QueueLinks, { queue, id }: Pick<Wake, 'queue' | 'id'>): void {
  const link = links.to(queue)
  const due = change(link.queue, { id, ifState: ['delayed'], state: 'waiting' })
  // A call with an addition also carries this process's claim, so no other worker gets in between.
  link.run({ commands: [due, { queue: link.queue, type: 'add', jobs: [] }] }).catch(() => {})
}

export function change(queue: string, one: JobChange): JobCommand {
  return { queue, type: 'change', changes: [one] }
}
