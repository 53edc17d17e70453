import { sharedAbortController } from '../base/shared-abort.ts'
import { refusal } from '../contracts/errors.ts'
import type { World } from '../contracts/world.ts'

/** Work that was still running when the grace period ended. */
export interface UnfinishedWork {
  /** The block that ran it, such as `'queues'` or `'actors'`, or `'http'` for requests. */
  readonly block: string
  /** The name of the queue, topic, actor kind and so on. */
  readonly name: string
  /** Identifies each job, message, call or request. */
  readonly ids: readonly string[]
}

/** The method by which `althing.drain()` drains a service's worker. A symbol keeps it out of the public API. */
export const drainWithin = Symbol('drainWithin')

/** A worker, or anything else that runs users' code. */
export interface Drainable {
  /** Stops taking work, returns unstarted work, and waits for the rest. It sets no time limit of its own. */
  [drainWithin]?(budget: ShutdownBudget): unknown
  /** The alternative for workers that report no unfinished work. */
  drain?(): unknown
}

/** The grace period of one shutdown. All blocks share it, and each may use all of it. */
export class ShutdownBudget {
  readonly #clock: World['clock']
  readonly #endMs: number
  readonly #expiry = sharedAbortController()
  readonly #running = new Set<() => readonly UnfinishedWork[]>()
  #userCount = 0

  /** The owner calls {@link expire} when `graceMs` have passed. */
  constructor({ clock }: Pick<World, 'clock'>, graceMs = Infinity) {
    this.#clock = clock
    this.#endMs = clock.monotonicMs() + graceMs
  }

  /** Fires when the grace period ends. From then on, `close()` must not wait for users' code. */
  get expired(): AbortSignal {
    return this.#expiry.signal
  }

  /** The milliseconds left of the grace period, or `Infinity` if there is no limit. */
  get leftMs(): number {
    return this.expired.aborted ? 0 : Math.max(0, this.#endMs - this.#clock.monotonicMs())
  }

  /** True while some block is draining. A stand-in only serves others meanwhile, so it does not count. */
  get isInUse(): boolean {
    return this.#userCount > 0 && !this.expired.aborted
  }

  /** Waits for `drained`. If the grace period ends first, the work that `running` returns is reported unfinished. */
  async wait(
    drained: Promise<unknown>,
    running: () => readonly UnfinishedWork[],
    isStandIn = false,
  ): Promise<void> {
    if (!isStandIn) this.#userCount++
    this.#running.add(running)
    try {
      await drained
    } finally {
      if (!isStandIn) this.#userCount--
      this.#running.delete(running)
    }
  }

  /** Ends the grace period, and returns the work that is still running, with one entry per block and name. */
  expire(): UnfinishedWork[] {
    const merged = new Map<string, UnfinishedWork & { ids: string[] }>()
    for (const { block, name, ids } of [...this.#running].flatMap((running) => running())) {
      const entry = merged.get(`${block}/${name}`) ?? { block, name, ids: [] }
      for (const id of ids) entry.ids.push(id)
      if (ids.length > 0) merged.set(`${block}/${name}`, entry)
    }
    this.#expiry.abort(refusal('closed', 'the grace period of the shutdown has ended'))
    return [...merged.values()]
  }
}

const maxShownIds = 5

/** One line for the log. */
export function unfinishedText({ block, name, ids }: UnfinishedWork): string {
  const more = ids.length > maxShownIds ? ` and ${ids.length - maxShownIds} more` : ''
  return `interrupted in ${block} '${name}': ${ids.slice(0, maxShownIds).join(', ')}${more}`
}
