// While old and new code run side by side, a worker may get a run that it cannot replay. It postpones the job, and tells
// all workers. Those that have not tried that job claim it at once. If it comes back after the delay, none has the code.
import { keepWatching } from '../../../../core/block/keep-watching.ts'
import { putJson, recordIn } from '../../../../core/block/key-operations.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { ActiveDelivery } from '../../../queues/delivery.ts'
import type { QueueLinks } from '../../../queues/queue-link.ts'
import { QueueKeys } from '../../../queues/queue-keys.ts'
import type { RunJob, Wake } from '../../storage/run-jobs.ts'
import { transactionsPrefix } from './run-keys.ts'
import { change, claimOffered } from './sticky-jobs.ts'

/** Each offer overwrites the last. */
const offerKey = `${transactionsPrefix}offer`
const offerMs = 1_000
const againMs = 200
const triedMax = 10_000

export class MisfitJobs {
  readonly #links: QueueLinks
  readonly #stop = new AbortController()
  /** When this process first failed to replay each job. Beyond its bound it forgets the oldest, and offers them again. */
  readonly #tried = new Map<string, number>()
  #isListening = false

  constructor(links: QueueLinks) {
    this.#links = links
  }

  /** From now on, this process takes the offers for the queues on which it works. */
  listen(worksOn: (queue: string) => boolean): void {
    if (this.#isListening) return
    this.#isListening = true
    const { store, world } = this.#links
    void keepWatching({
      store,
      world,
      range: { key: offerKey },
      signal: this.#stop.signal,
      failure: 'could not watch for workflows that other workers cannot replay; retrying',
      onBatch: (batch) => {
        for (const event of batch.kind === 'events' ? batch.events : []) {
          const offer = event.type === 'put' ? recordIn<Pick<Wake, 'queue' | 'id'>>(event.kv) : undefined
          if (offer && worksOn(offer.queue) && !this.#tried.has(offer.id)) claimOffered(this.#links, offer)
        }
      },
    })
  }

  /** False if the queue has no other worker, or the others have had their time. */
  async mayOffer(queue: string, { id, signal }: RunJob): Promise<boolean> {
    const { store, world } = this.#links
    const sinceMs = this.#tried.get(id)
    if (sinceMs !== undefined) {
      if (world.clock.monotonicMs() - sinceMs >= offerMs) return !this.#tried.delete(id)
      // A busy worker has made the job due, but could not claim it.
      await pause(world, againMs, signal)
      return true
    }
    if (!this.#isListening) return false
    if ((await store.range({ ...new QueueKeys(queue).range('members'), countOnly: true })).count < 2)
      return false
    if (this.#tried.size >= triedMax) this.#tried.delete(this.#tried.keys().next().value as string)
    this.#tried.set(id, world.clock.monotonicMs())
    return true
  }

  /** Ends the delivery, and uses up no attempt. */
  async offer(queue: string, job: RunJob): Promise<void> {
    const link = this.#links.to(queue)
    const claim = ActiveDelivery.claimOf(job as ActiveDelivery<string>)
    const { id, delivery, attempts } = claim.job
    const commands = [
      change(link.queue, { id, ifDelivery: delivery, state: 'waiting', attempts: attempts - 1 }),
      change(link.queue, { id, ifState: ['waiting'], state: 'delayed', delayMs: offerMs }),
    ]
    await link.run({ commands })
    claim.isOver = true
    // A full store refuses this hint. The job then goes to any worker.
    await this.#links.store.txn({ then: [putJson(offerKey, { queue, id })] }).catch(() => {})
  }

  close(): void {
    this.#stop.abort()
  }
}
