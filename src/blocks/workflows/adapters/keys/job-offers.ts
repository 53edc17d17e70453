// A worker may pass on a job that it has claimed. It postpones the job, and writes an offer that others watch for.
// The offer is only a hint. The queue still decides who runs the job, and after the delay any worker takes it. A plain
// retry would not do, since a queue favours the same workers each time.
//
//   to one worker    that worker has the run in memory (sticky execution)
//   to all workers   this one cannot replay the run, as during a deploy. If the job comes back, none has the code
import { keepWatching } from '../../../../core/block/keep-watching.ts'
import { putJson, recordIn } from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import type { JobChange, JobCommand } from '../../../../core/contracts/job-store.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { type Claim, unclaimed } from '../../../queues/claims/claim.ts'
import { ActiveDelivery } from '../../../queues/delivery.ts'
import { QueueKeys } from '../../../queues/queue-keys.ts'
import type { QueueLink, QueueLinks } from '../../../queues/queue-link.ts'
import type { Offers, RunJob, Wake } from '../../storage/run-jobs.ts'
import { keys, receipts, transactionsPrefix } from './run-keys.ts'

type Offer = Pick<Wake, 'queue' | 'id'>

/** The key of the offers to all workers. Each offer overwrites the previous one. */
const offerKey = `${transactionsPrefix}offer`
const offerMs = { toOne: 250, toAll: 1_000 }
const retryPauseMs = 200
const maxTried = 10_000

export class JobOffers implements Offers {
  readonly #links: QueueLinks
  readonly #stop = new AbortController()
  /** When this process first offered each job to all. Beyond `maxTried` jobs, the oldest may be offered again. */
  readonly #offeredAtMs = new Map<string, number>()
  #name: string | undefined
  #isListening = false

  constructor(links: QueueLinks) {
    this.#links = links
  }

  name(): string {
    if (this.#name !== undefined) return this.#name
    this.#name = `worker-${randomId(this.#links.world, 8)}`
    const failure = 'could not watch for the jobs of cached workflows; retrying'
    this.#takeOffers(keys.sent + this.#name, failure, () => true)
    return this.#name
  }

  /** Starts taking the offers to all workers, for the queues that this process works on. */
  listen(worksOn: (queue: string) => boolean): void {
    if (this.#isListening) return
    this.#isListening = true
    const failure = 'could not watch for workflows that other workers cannot replay; retrying'
    this.#takeOffers(offerKey, failure, ({ queue, id }) => worksOn(queue) && !this.#offeredAtMs.has(id))
  }

  async offerTo(worker: string, queue: string, job: RunJob): Promise<boolean> {
    if (job.attempt > 1 || worker === this.#name || !(job instanceof ActiveDelivery)) return false
    const link = this.#links.to(queue)
    const claim = ActiveDelivery.claimOf(job as ActiveDelivery<string>)
    const { id, delivery } = claim.job
    // The job keeps its attempt, so the run's other jobs wait behind it.
    const postponed = postpone(link, claim, { id, ifDelivery: delivery, state: 'waiting' }, offerMs.toOne)
    const then = receipts.put(worker, { queue, id }, link.world.clock.wallMs() + offerMs.toOne)
    link.run({ commands: [], txn: { compare: [], then } }).catch(() => {})
    await postponed
    return true
  }

  /**
   * Whether to offer a job that this worker cannot replay. False if it is alone, or the others have had their chance.
   */
  async mayOfferToAll(queue: string, { id, signal }: RunJob): Promise<boolean> {
    const { store, world } = this.#links
    const sinceMs = this.#offeredAtMs.get(id)
    if (sinceMs !== undefined) {
      if (world.clock.monotonicMs() - sinceMs >= offerMs.toAll) {
        this.#offeredAtMs.delete(id)
        return false
      }
      // The job came back early: a busy worker made it due, but could not claim it.
      await pause(world, retryPauseMs, signal)
      return true
    }
    if (!this.#isListening) return false
    if ((await store.range({ ...new QueueKeys(queue).range('members'), countOnly: true })).count < 2)
      return false
    if (this.#offeredAtMs.size >= maxTried)
      this.#offeredAtMs.delete(this.#offeredAtMs.keys().next().value as string)
    this.#offeredAtMs.set(id, world.clock.monotonicMs())
    return true
  }

  /** Ends this delivery without using up an attempt, and offers the job to the other workers. */
  async offerToAll(queue: string, job: RunJob): Promise<void> {
    const claim = ActiveDelivery.claimOf(job as ActiveDelivery<string>)
    await postpone(this.#links.to(queue), claim, unclaimed(claim.job), offerMs.toAll)
    // A full store refuses this hint. The job then goes to any worker.
    await this.#links.store.txn({ then: [putJson(offerKey, { queue, id: claim.job.id })] }).catch(() => {})
  }

  close(): void {
    this.#stop.abort()
  }

  #takeOffers(key: string, failure: string, isWanted: (offer: Offer) => boolean): void {
    const { store, world } = this.#links
    void keepWatching({
      store,
      world,
      range: { key },
      signal: this.#stop.signal,
      failure,
      onBatch: (batch) => {
        for (const event of batch.kind === 'events' ? batch.events : []) {
          const offer = event.type === 'put' ? recordIn<Offer>(event.kv) : undefined
          if (offer && isWanted(offer)) claimOffered(this.#links.to(offer.queue), offer.id)
        }
      },
    })
  }
}

/** Releases the job, then delays it. A direct change from `active` to `delayed` would count as a failure. */
async function postpone(link: QueueLink, claim: Claim, release: JobChange, delayMs: number): Promise<void> {
  const delay = changeCommand(link, { id: release.id, ifState: ['waiting'], state: 'delayed', delayMs })
  await link.run({ commands: [changeCommand(link, release), delay] })
  claim.isOver = true
}

/** Takes a postponed job for this process. */
function claimOffered(link: QueueLink, id: string): void {
  const due = changeCommand(link, { id, ifState: ['delayed'], state: 'waiting' })
  // A call that adds jobs, even none, also carries this process's claim. So no other worker gets in between.
  link.run({ commands: [due, { queue: link.queue, type: 'add', jobs: [] }] }).catch(() => {})
}

function changeCommand({ queue }: QueueLink, one: JobChange): JobCommand {
  return { queue, type: 'change', changes: [one] }
}
