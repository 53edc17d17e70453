import { objectFromBytes, jsonBytes } from '../base/json-bytes.ts'
import { sharedAbortController } from '../base/shared-abort.ts'
import type { KeyValue, ReadOptions, Store } from '../contracts/store.ts'
import { untilAborted } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { type Guarantee, isBestEffort } from './guarantees.ts'
import type { LeaseKeeper } from '../leases/lease-keeper.ts'
import { onOwnLease } from '../leases/own-lease.ts'
import { randomId } from './names.ts'

/** Records that a process runs a block without guarantees that it needs, as allowed by `accept`. */
export interface AcceptedWeakness {
  readonly recipe: string
  /** The required guarantees that the engine lacks. */
  readonly missing: readonly Guarantee[]
  /** The host and process that accepted them. */
  readonly program: string
  /** When they were accepted, in Unix milliseconds on that process's clock. */
  readonly sinceMs: number
}

/** Each notice is a key `/althing/accepted/RECIPE/ID` on a lease of its process. A recipe is a block's name. */
export const acceptedPrefix = '/althing/accepted/'

const bestEffortRisk =
  'runs on a server that can lose acknowledged writes: a crash or a failover may lose work, repeat it, or bring back old values (docs/engines/README.md)'

const leaseTtl = '30s'
const retryMs = 5_000
/** Further notices are not read, since they would add nothing new. */
const maxRead = 1_000

export interface AcceptanceNoticesOptions {
  /** The store to read from and write to. */
  readonly store: Store
  /** The runtime environment, which provides the clock, timers, network and logger. */
  readonly world: World
  /** The lease keeper that renews this process's leases. */
  readonly keeper: LeaseKeeper
  /** The name under which operators see this process. */
  readonly program: string
}

/** Publishes the missing guarantees that this process accepts, for `althing doctor` and the console. */
export class AcceptanceNotices {
  readonly #options: AcceptanceNoticesOptions
  readonly #closing = sharedAbortController()
  readonly #publishing: Promise<void>[] = []

  constructor(options: AcceptanceNoticesOptions) {
    this.#options = options
  }

  /** Publishes a notice in the background, and retries through outages. It never throws. */
  publish(recipe: string, missing: readonly Guarantee[]): void {
    const { store, world, program } = this.#options
    world.logger.log(
      'warn',
      isBestEffort(store.capabilities, recipe)
        ? `${recipe} ${bestEffortRisk}`
        : 'a block is running without a guarantee that it needs, as allowed by the accept option',
      {
        recipe,
        missing,
        ...(store.capabilities.remedy !== undefined && { advice: store.capabilities.remedy }),
      },
    )
    const sinceMs = world.clock.wallMs()
    this.#publishing.push(this.#keepPublished({ recipe, missing, program, sinceMs }))
  }

  /** Removes this process's notices. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all(this.#publishing)
  }

  async #keepPublished(weakness: AcceptedWeakness): Promise<void> {
    const { store, world, keeper } = this.#options
    const { signal } = this.#closing
    const key = `${acceptedPrefix}${weakness.recipe}/${randomId(world)}`
    const value = jsonBytes(weakness)
    const what = 'the list of accepted missing guarantees'
    const leaseOptions = { world, keeper, ttl: leaseTtl, retryMs, what }
    await onOwnLease(leaseOptions, signal, async (lease, ended) => {
      await store.txn({ then: [{ op: 'put', key, value, lease: lease.id }] }, { signal })
      await untilAborted(new Promise(() => {}), ended)
    })
  }
}

/** Lists the missing guarantees that running processes have accepted. Unreadable entries are skipped. */
export async function acceptedWeaknesses(
  store: Store,
  options: ReadOptions = {},
): Promise<readonly AcceptedWeakness[]> {
  // The keys from `~` on are other reports, such as a mark for each lease.
  const { kvs } = await store.range(
    { key: acceptedPrefix, end: `${acceptedPrefix}~`, limit: maxRead, skipCount: true },
    options,
  )
  return kvs.flatMap((kv) => decode(kv) ?? [])
}

function decode({ value }: KeyValue): AcceptedWeakness | undefined {
  const { recipe, missing, program, sinceMs } = objectFromBytes<AcceptedWeakness>(value) ?? {}
  const isComplete = typeof recipe === 'string' && typeof program === 'string' && typeof sinceMs === 'number'
  if (!isComplete || !Array.isArray(missing) || !missing.every((each) => typeof each === 'string'))
    return undefined
  return { recipe, missing: missing as Guarantee[], program, sinceMs }
}
