import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { followRange, type RangeState } from '../../core/block/range-follower.ts'
import type { ServiceInstance } from './discovery-types.ts'
import { decodeInstance, serviceOfKey, servicesPrefix } from './instance-entry.ts'

export interface ServiceCatalogueOptions extends StoreParts {
  /** Whether the store's answers are current. False on a node without a leader, for example. Default: always true. */
  readonly isConnected?: () => boolean
  readonly onChange?: () => void
}

/** How up to date the catalogue is. */
export interface Freshness {
  /** True once the registry has been read. */
  readonly isKnown: boolean
  /** True if the store is disconnected, or has been silent for longer than {@link staleAfterMs}. */
  readonly stale: boolean
  /** The time since the store was last heard from. */
  readonly ageMs: number
  readonly revision: number
}

export const staleAfterMs = 10_000

interface Service {
  readonly instances: Map<ByteString, ServiceInstance>
  /** The instances sorted by id, computed on demand. */
  sorted: readonly ServiceInstance[] | undefined
}

/** A node's in-memory mirror of the whole service registry. During an outage it keeps its data, marked as stale. */
export class ServiceCatalogue {
  readonly #options: ServiceCatalogueOptions
  readonly #closing = new AbortController()
  readonly #services = new Map<string, Service>()
  /** Service names by their lower-case form, since DNS ignores case. */
  readonly #namesByLowerCase = new Map<string, Set<string>>()
  readonly #following: Promise<void>
  #checkedCount = 0
  #revision = 0
  #isConfirmed = false
  #heardMs: number | undefined

  constructor(options: ServiceCatalogueOptions) {
    this.#options = options
    const { store, world } = options
    this.#following = followRange({
      store,
      world,
      range: prefixRange(servicesPrefix),
      signal: this.#closing.signal,
      progressMs: Math.ceil(staleAfterMs / 3),
      survivesDenial: true,
      onHeard: (revision) => this.#onHeard(revision),
      onState: (state) => this.#onState(state),
      onLastKnown: (state) => {
        this.#revision = state.revision
        this.#onState(state)
      },
    }).catch((error: unknown) => {
      if (this.#closing.signal.aborted) return
      world.logger.log(
        'error',
        'stopped watching the service registry after an error; the list of services is no longer updated',
        { error: String(error) },
      )
    })
  }

  get freshness(): Freshness {
    const nowMs = this.#options.world.clock.monotonicMs()
    const ageMs = this.#heardMs === undefined ? 0 : nowMs - this.#heardMs
    const stale = !this.#isConfirmed || ageMs > staleAfterMs || !this.#isConnected
    return { isKnown: this.#heardMs !== undefined, stale, ageMs, revision: this.#revision }
  }

  /** How many instances the cluster checks. */
  get checkedCount(): number {
    return this.#checkedCount
  }

  names(): readonly string[] {
    return [...this.#services.keys()].sort()
  }

  /** All instances, ordered by id; `undefined` when there is none. */
  instances(service: string): readonly ServiceInstance[] | undefined {
    const known = this.#services.get(service)
    if (known === undefined) return undefined
    known.sorted ??= [...known.instances.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
    return known.sorted
  }

  /** Like {@link instances}, but ignores case, and so covers every service whose name matches. */
  instancesIgnoringCase(service: string): readonly ServiceInstance[] | undefined {
    const names = this.#namesByLowerCase.get(service.toLowerCase())
    return names === undefined ? undefined : [...names].flatMap((name) => this.instances(name) ?? [])
  }

  /** Whether some service's name ends with a dot and this name, ignoring case: `db.main` does for `main`. */
  hasNameBelow(name: string): boolean {
    const end = `.${name.toLowerCase()}`
    return [...this.#namesByLowerCase.keys()].some((lowerCase) => lowerCase.endsWith(end))
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#following
  }

  get #isConnected(): boolean {
    return this.#options.isConnected?.() ?? true
  }

  #onHeard(revision: number): void {
    this.#isConfirmed = true
    if (this.#isConnected) this.#heardMs = this.#options.world.clock.monotonicMs()
    this.#revision = Math.max(this.#revision, revision)
  }

  #onState({ kvs, changed }: RangeState): void {
    this.#heardMs ??= this.#options.world.clock.monotonicMs()
    if (changed === undefined) {
      this.#services.clear()
      this.#namesByLowerCase.clear()
      this.#checkedCount = 0
      for (const [key, kv] of kvs) this.#applyChange(key, kv)
    } else {
      for (const key of new Set(changed)) this.#applyChange(key, kvs.get(key))
    }
    this.#options.onChange?.()
  }

  #applyChange(key: ByteString, kv: KeyValue | undefined): void {
    const name = serviceOfKey(key)
    const instance = kv === undefined ? undefined : decodeInstance(kv)
    const service: Service = this.#services.get(name) ?? { instances: new Map(), sorted: undefined }
    if (service.instances.get(key)?.check?.by === 'cluster') this.#checkedCount--
    if (instance?.check?.by === 'cluster') this.#checkedCount++
    service.sorted = undefined
    if (instance === undefined) service.instances.delete(key)
    else service.instances.set(key, instance)
    const lowerCase = name.toLowerCase()
    const spellings = this.#namesByLowerCase.get(lowerCase) ?? new Set()
    if (service.instances.size > 0) {
      this.#services.set(name, service)
      this.#namesByLowerCase.set(lowerCase, spellings.add(name))
    } else {
      this.#services.delete(name)
      spellings.delete(name)
      if (spellings.size === 0) this.#namesByLowerCase.delete(lowerCase)
    }
  }
}
