import { isAlthingError } from '../../src/core/contracts/errors.ts'
import type { JobCommand, JobStore, Rate } from '../../src/core/contracts/job-store.ts'
import type { PlainKeys } from '../../src/core/contracts/plain-keys.ts'
import { type CallOptions, type LeaseGrant, type Store, storeLimits } from '../../src/core/contracts/store.ts'
import type { Clock, Timers, World } from '../../src/core/contracts/world.ts'
import { overriding } from '../../src/core/block/test-bed.test-support.ts'

/** For a call that names no time of its own. */
const timeoutMs = 10_000

/**
 * Time that passes `slowness` times more slowly than that of the machine, for the programs of one test and for the leases that they take. So a lease of two seconds lasts for ten
 * where a busy machine needs as long to do what an idle one does in two, and the test sees two seconds all the same.
 */
export class SlowTime {
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #slowness: number
  readonly #startMs: number
  readonly #startWallMs: number

  constructor({ clock, timers }: World, slowness: number) {
    this.#clock = clock
    this.#timers = timers
    this.#slowness = slowness
    this.#startMs = clock.monotonicMs()
    this.#startWallMs = clock.wallMs()
  }

  world(world: World): World {
    const passedMs = (): number => (this.#clock.monotonicMs() - this.#startMs) / this.#slowness
    return {
      ...world,
      clock: {
        monotonicMs: () => this.#startMs + passedMs(),
        wallMs: () => Math.floor(this.#startWallMs + passedMs()),
      },
      timers: {
        after: (delayMs, callback) => this.#timers.after(delayMs * this.#slowness, callback),
        immediate: (callback) => this.#timers.immediate(callback),
      },
    }
  }

  /** The engine times delays and rates, as it does leases. */
  #jobs(jobs: JobStore): JobStore {
    const later = <Job extends { readonly delayMs?: number }>(job: Job): Job => ({
      ...job,
      delayMs: job.delayMs && job.delayMs * this.#slowness,
    })
    const slower = (rate?: Rate) => rate && { ...rate, perMs: rate.perMs * this.#slowness }
    const slowed = (command: JobCommand): JobCommand => {
      if (command.type === 'add') return { ...command, jobs: command.jobs.map(later) }
      if (command.type === 'change') return { ...command, changes: command.changes.map(later) }
      if (command.type !== 'configure' || command.limits === undefined) return command
      const { concurrency, rate, perKey } = command.limits
      return {
        ...command,
        limits: {
          concurrency,
          rate: slower(rate),
          perKey: perKey && { ...perKey, rate: slower(perKey.rate) },
        },
      }
    }
    const run = jobs.run.bind(jobs)
    jobs.run = (steps, call) =>
      run(
        steps.map((step) => ({ ...step, commands: step.commands.map(slowed) })),
        call,
      )
    return jobs
  }

  #plainKeys(keys: PlainKeys, patient: (options?: CallOptions) => CallOptions): PlainKeys {
    const [get, write, heads] = [keys.get.bind(keys), keys.write.bind(keys), keys.heads.bind(keys)]
    keys.get = (partition, key, call) => get(partition, key, patient(call))
    keys.heads = (call) => heads(patient(call))
    // A shared limit counts alone after half a second without an answer. A busy machine can take longer.
    const take = keys.take.bind(keys)
    keys.take = (key, request, call) => take(key, request, patient({ ...call, timeoutMs }))
    keys.write = (partition, steps, call) =>
      write(
        partition,
        steps.map((step) => ('ttlMs' in step ? { ...step, ttlMs: step.ttlMs * this.#slowness } : step)),
        patient(call),
      )
    return keys
  }

  /** `store` itself lives in the time of the machine. */
  store(store: Store): Store {
    const patient = <Options extends CallOptions>(options?: Options): Options =>
      ({ ...options, timeoutMs: (options?.timeoutMs ?? timeoutMs) * this.#slowness }) as Options
    const { leaseTtlMsMax } = storeLimits
    const longer = (ttlMs: number): number => Math.min(ttlMs * this.#slowness, Math.max(ttlMs, leaseTtlMsMax))
    const told = <Grant extends LeaseGrant>(grant: Grant): Grant => ({
      ...grant,
      ttlMs: grant.ttlMs / this.#slowness,
    })
    return overriding(store, {
      range: (request, options) => store.range(request, patient(options)),
      txn: (request, options) => store.txn(request, patient(options)),
      grantLease: async ({ ttlMs }, options) =>
        told(await store.grantLease({ ttlMs: longer(ttlMs) }, patient(options))),
      keepLeaseAlive: async (lease, options) => told(await store.keepLeaseAlive(lease, patient(options))),
      ...(store.keepLeasesAlive && {
        keepLeasesAlive: async (leases, options) => {
          const results = (await store.keepLeasesAlive?.(leases, patient(options))) ?? []
          return results.map((each) => (isAlthingError(each) ? each : told(each)))
        },
      }),
      ...(store.openJobs && { openJobs: async () => this.#jobs((await store.openJobs?.()) as JobStore) }),
      ...(store.plainKeys && { plainKeys: this.#plainKeys(store.plainKeys, patient) }),
      revokeLease: (lease, options) => store.revokeLease(lease, patient(options)),
      leases: async (options) =>
        (await store.leases(patient(options))).map((status) => ({
          ...told(status),
          ...(status.remainingMs !== undefined && { remainingMs: status.remainingMs / this.#slowness }),
        })),
      compact: (revision, options) => store.compact(revision, patient(options)),
      watch: (request) =>
        store.watch({
          ...request,
          ...(request.progressMs !== undefined && { progressMs: request.progressMs * this.#slowness }),
        }),
    })
  }
}
