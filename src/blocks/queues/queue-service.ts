import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { Declarer } from '../cron/declared-schedules.ts'
import { Uuids } from '../ids/uuids.ts'
import { type Bridge, type BridgeOptions, openBridge } from './bridges/bridge.ts'
import { ClaimLoop } from './claims/claim-loop.ts'
import { Queue, type QueueOptions, type QueueParts, type TypedQueue } from './queue.ts'
import { type QueueLink, QueueLinks } from './queue-link.ts'
import { QueueOverview } from './queue-overview.ts'
import { ownSettings, ProducerSettings } from './producer-settings.ts'
import { statedSettings } from './queue-settings.ts'
import { repeatDeclarer } from './repeat-declarer.ts'
import { JobWorker } from './worker.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** The guarantees that queues require of the engine. */
export const queueRequirements: Requirements = {
  recipe: 'queue',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export interface QueueServiceOptions extends ServiceOptions {
  /** The name of this process, which is recorded with job failures. */
  readonly program?: string
  /** The TTL of each worker's lease. If a worker dies, others take over its jobs within this time. Default `'10s'`. */
  readonly ttl?: Duration
  /** @internal True for the service that the application gets. Blocks create their own. */
  readonly isOfUser?: boolean
}

/** The parts of the queue service used by layers that run their own workers. */
export interface QueueWorks {
  readonly links: QueueLinks
  readonly keeper: LeaseKeeper
  readonly program: string
  readonly ttlMs: number
  /** Registers a worker's job-fetching loop, so that it is drained and closed with the service. */
  keep(loop: ClaimLoop): void
}

/** Opens and manages durable job queues. */
export class QueueService extends Service {
  readonly #program: string
  readonly #ttlMs: number
  readonly #isOfUser: boolean
  readonly #ids: Uuids
  readonly #links: QueueLinks
  readonly #producers: ProducerSettings
  readonly #declarers = new Map<string, Declarer>()
  /** The open workers, each with the name of its queue. */
  readonly #workers = new Map<Pick<JobWorker, 'drain'>, string>()

  constructor(options: QueueServiceOptions) {
    super('queues', queueRequirements, options, [Queue])
    const { program, ttl } = withDefaults({ program: '', ttl: '10s' }, options)
    this.#program = program
    this.#ttlMs = leaseTtlMs('ttl', ttl)
    this.#isOfUser = options.isOfUser === true
    this.#ids = new Uuids(options.world)
    this.#links = new QueueLinks(options.store, options.world)
    this.#producers = this.#closeWithService(new ProducerSettings(() => this.keeper, program))
    // `held` maps each open object to how the service closes it. The links wait for the workers, which write to them.
    this.held.set(this.#links, async () => {
      const workers = [...this.held.keys()].filter(
        (each) => each instanceof JobWorker || each instanceof ClaimLoop,
      )
      await Promise.all(workers.map((worker) => worker.closed))
      await this.#links.close()
    })
  }

  /** @internal */
  static worksOf(service: QueueService): QueueWorks {
    const keep = (loop: ClaimLoop): void =>
      void service.#closeWithService(loop).closed.then(() => service.held.delete(loop))
    const { keeper } = service
    return { links: service.#links, keeper, program: service.#program, ttlMs: service.#ttlMs, keep }
  }

  /** Inspects and manages all queues, for operators and custom dashboards. */
  get overview(): QueueOverview {
    this.assertOpen()
    return new QueueOverview(this.store, this.world, this.#links)
  }

  /**
   * Returns the queue with this name. It is created on first use. `Payload` types the jobs' data, and
   * `Result` the handler's return value; both must be JSON.
   * @throws `invalid-argument` if the name or an option is invalid.
   *
   * @example
   * ```ts
   * const squares = althing.queues.open<number, number>('squares', { attempts: 5 })
   * squares.process((job) => job.data ** 2)
   * const job = await squares.add(7)
   * console.log(await job.result())
   * ```
   */
  open<Payload = unknown>(name: string, options?: QueueOptions<Payload>): Queue<Payload>
  /** Returns the queue with this name, with typed payloads and results. Both must be JSON. */
  open<Payload, Result>(name: string, options?: QueueOptions<Payload>): TypedQueue<Payload, Result>
  open<Payload>(name: string, options: QueueOptions<Payload> = {}): Queue<Payload> {
    return this.#open(name, options, this.#isOfUser)
  }

  #open<Payload>(name: string, options: QueueOptions<Payload>, isOfUser: boolean): Queue<Payload> {
    this.assertOpen()
    const link = this.#links.to(name)
    const stated = statedSettings(options)
    const settings = ownSettings(link, stated)
    const parts: QueueParts = {
      link,
      ownSettings: settings,
      producers: this.#producers,
      overview: this.overview,
      newId: () => this.#ids.v7(),
      closing: this.closing,
      declarer: () => this.#declarerOf(link),
      withdraw: (id) => this.#declarers.get(name)?.withdraw(id),
      openQueue: (other, given) => this.#open(other, given, false),
      work: (handler, options) => {
        const { keeper } = this
        const workerParts = { link, keeper, stated, program: this.#program, ttlMs: this.#ttlMs, isOfUser }
        if (options.replace === true) {
          this.#producers.withdraw(link)
          for (const [old, queue] of this.#workers) if (queue === name) void old.drain()
        }
        const worker = new JobWorker(workerParts, handler, options)
        this.held.set(worker, () => worker[interrupt]())
        this.#workers.set(worker, name)
        if (settings !== undefined) this.#producers.handOver(settings, worker.closed)
        void worker.closed.then(() => {
          this.held.delete(worker)
          this.#workers.delete(worker)
        })
        return worker
      },
    }
    return new Queue(parts, options)
  }

  /** Moves messages between a queue here and another broker, until it is closed. Resolves once both sides are connected. */
  async bridge(options: BridgeOptions): Promise<Bridge> {
    assertKnownOptions(options, ['from', 'to', 'concurrency', 'signal'])
    return await this.whileOpen(options.signal, async (signal) => {
      try {
        const bridge = await openBridge({ ...options, signal, world: this.world })
        if (this.closing.aborted) await bridge.close()
        return this.#closeWithService(bridge)
      } finally {
        this.assertOpen()
      }
    })
  }

  /** Returns the object that lists, in the store, the repeats that this process's code sets on the queue. */
  #declarerOf(link: QueueLink): Declarer {
    const { name } = link.keys
    const declarer =
      this.#declarers.get(name) ??
      repeatDeclarer(link, { keeper: this.keeper, program: this.#program }, this.closing)
    this.#declarers.set(name, declarer)
    this.held.set(declarer, () => declarer.closed)
    return declarer
  }

  #closeWithService<T extends { close(): unknown }>(opened: T): T {
    this.held.set(opened, () => opened.close())
    return opened
  }
}
