// The simulator's workload for queues. Every user adds and runs jobs on three queues: `work` commits an effect with
// each job, `rated` has a rate limit, and `edits` is debounced. On `succession`, one user takes over another's job.
import { prefixRange } from '../../../core/base/bytes.ts'
import type { TxnReply } from '../../../core/contracts/store.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import type { Delivery } from '../delivery.ts'
import type { Queue } from '../queue.ts'
import { QueueKeys } from '../queue-keys.ts'
import { QueueService } from '../queue-service.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { checkQueueRules, checkRate } from './queue-rules.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { workTtlMs } from '../../../testing/recipe-simulation/workload-configuration.ts'

const effects = '/effects/'
const jobKeys = ['a', 'b', 'c']
const rate = { max: 3, perMs: 5_000 }
/** By how much the simulated clocks may differ. */
const clockErrorMs = 2_500

export class QueueWorkload extends Workload {
  readonly leavesNothingUnder = ['work', 'rated', 'edits', 'succession'].flatMap((name) =>
    ['job', 'held', 'members', 'inbox', 'after'].map((kind) => `${new QueueKeys(name).prefix}${kind}/`),
  )
  /** The next worker must also take the job back, and wait out its backoff. */
  override readonly takeOverMs = this.stage.configuration.ttlMs + 2_500
  override readonly hasWorkers = true
  readonly #acknowledged = new Set<string>()
  readonly #newest = new Map<string, number>()
  #violation: InvariantViolation | undefined
  #edits = 0
  #isRated = false
  #lastId: string | undefined
  readonly counts = { added: 0, delayed: 0, begun: 0, again: 0, failed: 0, cancelled: 0 }

  take(user: User): Promise<void> {
    return heldJob(user, 1)
  }

  override takeOver(user: User): Promise<void> {
    return heldJob(user, 2)
  }

  async use(user: User): Promise<void> {
    const service = new QueueService({ ...user.parts, ttl: user.ttlMs })
    const queue = open(service, 'work')
    const handler = (job: Delivery<number>) =>
      this.attempt(user, `job ${job.id}`, job.signal, () => this.#runJob(user, job))
    const worker = queue.process(handler, { concurrency: 3, prefetch: user.random.pick([0, 0, 4]) })
    const edits = open(service, 'edits', this.#freezing(user))
    edits.process((job) => this.#runEdit(user, job), { concurrency: 3 })
    const rated = open(service, 'rated')
    rated.process(() => {}, { concurrency: 5 })
    if (!this.#isRated) {
      this.#isRated = true
      await user.tried(() => rated.addMany(Array.from({ length: 9 }, (_, data) => ({ data, key: 'slow' }))))
    }
    const page = `page of ${user.name} ${this.#edits++}`
    await user.repeat(async () => {
      await this.#add(user, queue)
      if (user.random.chance(0.5)) await user.tried(() => edits.debounce(page, this.#edits++, { delay: 20 }))
    })
    await untilEmpty(user, queue)
    await untilEmpty(user, rated)
    await untilEmpty(user, edits)
    await worker.drain()
    await service.close()
  }

  override judge(): InvariantViolation | undefined {
    const { log } = this.stage
    const acknowledged = this.#acknowledged
    return (
      this.#violation ??
      checkQueueRules(log, { keys: new QueueKeys('work'), clockErrorMs, acknowledged, effects }) ??
      checkRate(log, new QueueKeys('rated'), rate.max, rate.perMs - clockErrorMs)
    )
  }

  /** A schema runs between a job's claim and its handler. This one sometimes freezes the worker there, beyond its lease. */
  #freezing(user: User): StandardSchema<number> {
    const validate = async (value: unknown) => {
      const pauseMs = 2 * workTtlMs(this.stage.configuration) + 2_000
      if (user.random.chance(0.01) && this.stage.strike(user, pauseMs)) await user.pause(1)
      return { value: value as number }
    }
    return { '~standard': { version: 1, vendor: 'simulation', validate } }
  }

  async #runEdit(user: User, { id, data, header, fence, signal }: Delivery<number>): Promise<void> {
    if (!signal.aborted) {
      this.#checkNewest(`job ${id}`, fence.token, `a handler of ${user.name}`)
      this.#checkNewest(header.debounce?.id ?? '', data, `job ${id}`)
    }
    await user.pause(user.random.between(0, 300))
    if (user.random.chance(0.3)) throw new Error('simulated random failure of a job')
  }

  /** Checks that the handlers of a key start with growing versions: fencing tokens, or counts of debounced edits. */
  #checkNewest(key: string, version: number, what: string): void {
    const newest = this.#newest.get(key) ?? -Infinity
    const message = `${what} began with version ${version} of ${key}, after version ${newest}`
    if (version >= newest) this.#newest.set(key, version)
    else this.#violation ??= new InvariantViolation('newest-write', message)
  }

  async #add(user: User, queue: Queue<number>): Promise<void> {
    const { random } = user
    const delay = random.chance(0.1) ? random.integer(3_000, 6_000) : undefined
    const key = random.chance(0.5) ? random.pick(jobKeys) : undefined
    const parent = this.#lastId
    const after = key === undefined && parent !== undefined && random.chance(0.3) ? [parent] : undefined
    const { revision } = this.stage.log.model
    const options = { key, delay, after, afterAny: true }
    const job = await user.tried(async (): Promise<{ readonly id: string }> => {
      if (random.chance(0.7)) return await queue.add(revision, options)
      const { id, then } = await queue.writes(revision, options)
      await user.store.txn({ then })
      return { id }
    })
    if (job === undefined) return
    this.#lastId = job.id
    this.counts.added++
    if (delay !== undefined) this.counts.delayed++
    if (random.chance(0.05) && (await user.tried(() => queue.cancel(job.id))) !== false)
      this.counts.cancelled++
    else this.#acknowledged.add(job.id)
  }

  async #runJob(user: User, job: Delivery<number>): Promise<void> {
    this.counts.begun++
    if (job.attempt > 1) this.counts.again++
    await user.pause(Math.min(user.random.exponential(50), 500))
    if (user.random.chance(0.1)) {
      this.counts.failed++
      throw new Error('simulated random failure of a job')
    }
    job.atEnd([{ op: 'put', key: effects + job.id, value: Buffer.from(String(job.fence.token)) }])
    this.rounds++
  }
}

function open(service: QueueService, name: string, schema?: StandardSchema<number>): Queue<number> {
  return service.open<number>(name, {
    schema,
    perKey: name === 'rated' ? { rate: { max: rate.max, per: rate.perMs } } : { concurrency: 1 },
    attempts: 1_000,
    backoff: { first: 20, max: 200 },
    results: { max: 0 },
  })
}

/** Waits until the queue is empty, and a worker has deleted the finished jobs and their dependencies. */
async function untilEmpty(user: User, queue: Queue<number>): Promise<void> {
  const { prefix } = new QueueKeys(queue.name)
  const then = ['inbox', 'job', 'after'].map(
    (kind) => ({ op: 'range', ...prefixRange(`${prefix}${kind}/`), countOnly: true }) as const,
  )
  const hasKeys = ({ replies }: TxnReply) => replies.some((reply) => reply.op === 'range' && reply.count > 0)
  while (hasKeys(await user.insisted(() => user.store.txn({ then })))) await user.pause(100)
}

/** Runs a job whose first attempt never ends. Resolves when this user has it, or another attempt has finished it. */
async function heldJob(user: User, attempt: number): Promise<void> {
  const queue = open(new QueueService({ ...user.parts, ttl: user.ttlMs }), 'succession')
  if (attempt === 1) await user.insisted(() => queue.add(0))
  await new Promise<void>((resolve) => {
    queue.process(async (job) => {
      resolve()
      if (job.attempt === 1) await new Promise<never>(() => {})
    })
  })
  if (attempt > 1) await untilEmpty(user, queue)
}
