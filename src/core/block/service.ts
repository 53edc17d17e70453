import { eachWithAnySignal, withAnySignal } from '../base/any-signal.ts'
import { sharedAbortController } from '../base/shared-abort.ts'
import { refusal } from '../contracts/errors.ts'
import { traceMethods } from '../contracts/tracing.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import { abortedError, closedOr, keepingAlive } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { Conflated } from './conflated.ts'
import { assertGuarantees, type Guarantee, type Requirements } from './guarantees.ts'
import { LeaseKeeper } from '../leases/lease-keeper.ts'
import { followRange } from './range-follower.ts'
import { type Drainable, drainWithin, ShutdownBudget } from './shutdown-budget.ts'

export interface ServiceOptions {
  /** The store that holds the block's data. */
  readonly store: Store
  /** The clock, randomness, network and disk in use, real or simulated. */
  readonly world: World
  /**
   * Renews the service's leases. Share one among a process's services. Default: a private keeper that closes
   * with the service.
   */
  readonly keeper?: LeaseKeeper
  /** Guarantees that you choose to do without if the engine lacks them. Default: none. */
  readonly accept?: readonly Guarantee[]
}

export const serviceOptionNames: readonly string[] = ['store', 'world', 'keeper', 'accept', 'program']

/** Keeps only a service's plain settings, without the dependencies (objects and functions) that services share. */
export function withoutParts(options: ServiceOptions): object {
  const isSetting = (value: unknown): boolean => typeof value !== 'object' && typeof value !== 'function'
  return Object.fromEntries(Object.entries(options).filter(([, value]) => isSetting(value)))
}

/**
 * The base class of all blocks. A subclass passes its name and requirements to `super`, and registers a cleanup in
 * `held` for each resource that it hands out. Its public methods are traced as `althing.<name>.<method>`.
 */
export abstract class Service {
  protected readonly store: Store
  protected readonly world: World
  /** The cleanup of each resource that ends with the service. Remove a resource that is released earlier. */
  protected readonly held = new Map<object, () => unknown>()
  readonly #recipe: string
  readonly #closing = sharedAbortController()
  readonly #keeper: LeaseKeeper | undefined
  #ownKeeper: LeaseKeeper | undefined
  #closed: Promise<void> | undefined

  /** `handles` lists the classes that the service hands out, to trace them too. Throws `missing-guarantee`. */
  constructor(
    block: string,
    requirements: Requirements,
    options: ServiceOptions,
    handles: readonly { readonly prototype: object }[] = [],
  ) {
    assertGuarantees(options.store, requirements, options)
    this.store = options.store
    this.world = options.world
    this.#recipe = requirements.recipe
    this.#keeper = options.keeper
    for (const type of [new.target, ...handles]) traceMethods(block, type)
  }

  /** Drains all of a service's workers. Rejects with the first failure after all have ended. */
  static async drain(service: Service, budget = new ShutdownBudget(service.world)): Promise<void> {
    const ends = await Promise.allSettled(
      [...service.atWork].map(async (worker: Drainable) => {
        if (worker[drainWithin] !== undefined) await worker[drainWithin](budget)
        else if (worker instanceof Service) await Service.drain(worker, budget)
        else await budget.wait(Promise.resolve(worker.drain?.()), () => [])
      }),
    )
    for (const end of ends) if (end.status === 'rejected') throw end.reason
  }

  /** Releases everything that the service holds, and rejects pending calls with `closed`. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= keepingAlive(this.world, this.#close())
    return this.#closed
  }

  /** Calls `close()` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  protected get keeper(): LeaseKeeper {
    if (this.#keeper !== undefined) return this.#keeper
    this.#ownKeeper ??= new LeaseKeeper(this.store, this.world)
    return this.#ownKeeper
  }

  /** The active workers. `althing.drain()` drains each that is {@link Drainable}. */
  protected get atWork(): Iterable<object> {
    return this.held.keys()
  }

  /** Fires with a `closed` error when the service closes. */
  protected get closing(): AbortSignal {
    return this.#closing.signal
  }

  protected assertOpen(): void {
    if (this.closing.aborted) throw this.closing.reason
  }

  /** Runs work that ends with the service (`closed`) or with `signal` (`aborted`). It keeps the process alive. */
  protected async whileOpen<T>(
    signal: AbortSignal | undefined,
    work: (either: AbortSignal) => Promise<T>,
  ): Promise<T> {
    this.assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const release = this.world.timers.hold?.()
    try {
      return await (signal === undefined ? work(this.closing) : withAnySignal([signal, this.closing], work))
    } catch (error) {
      throw closedOr(error, this.closing, signal)
    } finally {
      release?.()
    }
  }

  /** Yields `read` of a key, now and after each change, until the signal or `close()`. Slow readers skip ahead. */
  protected follow<T>(
    key: string,
    read: (kv: KeyValue | undefined, revision: number) => T,
    signal: AbortSignal | undefined,
    isSame: (before: T, now: T) => boolean = () => false,
  ): AsyncIterable<T> {
    const { store, world } = this
    return eachWithAnySignal([signal, this.closing], (ended) => {
      const states = new Conflated<T>()
      let modRevision: number | undefined
      const following = followRange({
        store,
        world,
        range: { key, end: `${key}\u0000` },
        signal: ended,
        onState: ({ revision, kvs }) => {
          const kv = kvs.get(key)
          if (modRevision === (kv?.modRevision ?? 0)) return
          modRevision = kv?.modRevision ?? 0
          const before = states.latest
          const now = read(kv, revision)
          if (before === undefined || !isSame(before, now)) states.set(now)
        },
      })
      states.endWith(following)
      return states
    })
  }

  async #close(): Promise<void> {
    this.#closing.abort(refusal('closed', `the ${this.#recipe} service was closed`))
    await Promise.allSettled([...this.held.values()].map(async (release) => await release()))
    await this.#ownKeeper?.close()
  }
}
