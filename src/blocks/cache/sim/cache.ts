import { CacheKeys } from '../cache-keys.ts'
import { CacheService } from '../cache-service.ts'
import type { Cache, LoadContext, SourceContext } from '../cache-types.ts'
import { type CacheInvalidation, type CacheRead, checkCacheStaleness } from './cache-staleness.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const name = 'numbers'
const tag = 'all'
const maxStaleMs = 1_000
const longWaitOptions = { waitTimeout: '10m', ttl: '1s' } as const
/** Allows for clocks that run fast or slow, and for the time that an answer takes. */
const allowedMs = maxStaleMs * 1.1 + 50

interface RunningLoad {
  readonly key: string
  readonly token: number
}

/** A dead loader is replaced after the TTL. */
function cachesOf(user: User): CacheService {
  return new CacheService({ ...user.parts, ttl: user.ttlMs })
}

/** The simulation of caches: users read one source through a cache, and change it by `set` or by invalidating. */
export class CacheWorkload extends Workload<RunningLoad> {
  readonly leavesNothingUnder = ['entries', 'loads', 'tags', 'reports'].map(
    (kind) => `/althing/caches/${kind}/`,
  )
  override readonly takeOverMs = this.stage.configuration.ttlMs + 1_000
  readonly counts = { loads: 0, alone: 0, failed: 0, saved: 0, deleted: 0, reads: 0, invalidated: 0 }
  /** The source of the values, which outlives all users. */
  readonly #source = new Map<string, number>()
  /** The position of each value in the order of all writes to the source. */
  readonly #positions = new Map<number, number>([[0, 0]])
  readonly #reads: CacheRead[] = []
  readonly #invalidations: CacheInvalidation[] = []
  #lastValue = 0

  /** Starts a load that never ends. */
  async take(user: User): Promise<void> {
    await new Promise<void>((resolve) => {
      const cache = cachesOf(user).open<number>(name, {
        ...longWaitOptions,
        load: () => {
          resolve()
          return new Promise<never>(() => {})
        },
      })
      void user.insisted(() => cache.get('succession'))
    })
  }

  override async takeOver(user: User): Promise<void> {
    const cache = cachesOf(user).open<number>(name, { ...longWaitOptions, load: () => 1 })
    await user.insisted(() => cache.get('succession'))
  }

  async use(user: User): Promise<void> {
    const { random } = user
    const caches = cachesOf(user)
    const cache = caches.open<number>(name, {
      ttl: random.pick(['1s', '3s']),
      missTtl: '1s',
      staleFor: random.pick([0, '2s']),
      graceFor: random.pick([0, '2s']),
      refreshAfter: random.pick([undefined, '500ms']),
      waitTimeout: random.pick(['300ms', '5s', '1m']),
      maxStale: maxStaleMs,
      load: (key, context) => this.#load(user, key, context),
      save: (key, value, context) => this.#save(user, key, value, context),
    })
    await user.repeatWith(caches, async () => {
      const key = random.pick(this.namesOf('key'))
      if (random.chance(0.15)) await this.#change(user, cache, key)
      for (let reads = random.integer(1, 10); reads > 0; reads--) {
        await this.#read(user, cache, key)
        await user.pause(random.integer(0, 100))
      }
      await user.rest()
    })
  }

  override judge(): InvariantViolation | undefined {
    return checkCacheStaleness(this.#reads, this.#invalidations, allowedMs)
  }

  /** The token of the claim that is current when this load begins. */
  protected standingToken({ key }: RunningLoad): number | undefined {
    return this.stored(new CacheKeys(name).load(key))?.createRevision
  }

  async #read(user: User, cache: Cache<number>, key: string): Promise<void> {
    const atMs = user.nowMs()
    const number = await user.tried(() => cache.get(key), ['internal'])
    if (number === undefined) return
    this.#reads.push({ reader: user.name, key, atMs, number: this.#positions.get(number) ?? 0 })
    this.counts.reads++
    this.rounds++
  }

  async #change(user: User, cache: Cache<number>, key: string): Promise<void> {
    const number = ++this.#lastValue
    if (user.random.chance(0.4)) {
      if (!(await user.succeeded(() => cache.set(key, number, { tags: [tag] })))) return
    } else {
      this.#write(key, number)
      const isTagged = user.random.chance(0.3)
      await user.insisted(async () => void (await (isTagged ? cache.invalidateTag(tag) : cache.delete(key))))
      this.counts.deleted++
    }
    this.counts.invalidated++
    this.#invalidations.push({ key, number: this.#positions.get(number) ?? 0, atMs: user.nowMs() })
  }

  #write(key: string, number: number): void {
    this.#source.set(key, number)
    this.#positions.set(number, this.#positions.size)
  }

  async #load(user: User, key: string, { token, keep }: LoadContext): Promise<number> {
    const running = token === undefined ? undefined : this.#begun(user, key, token)
    this.counts[token === undefined ? 'alone' : 'loads']++
    keep({ tags: [tag] })
    try {
      await user.pause(user.random.exponential(50))
      const number = this.#source.get(key) ?? 0
      await user.pause(user.random.exponential(50))
      if (user.random.chance(0.05)) {
        this.counts.failed++
        throw new Error("simulated failure of the cache's data source")
      }
      return number
    } finally {
      if (running !== undefined) this.present.delete(running)
    }
  }

  /** Records a load, and checks that no other runs under the key's current claim. Those under expired ones may. */
  #begun(user: User, key: string, token: number): RunningLoad {
    const currentToken = this.standingToken({ key, token })
    for (const [other, by] of this.present)
      if (other.key === key && other.token === currentToken)
        user.violated('one-loader', `${user.name} and ${by} load ${key} at the same time`)
    const running = { key, token }
    this.present.set(running, user.name)
    return running
  }

  async #save(user: User, key: string, number: number, { token }: SourceContext): Promise<void> {
    await user.pause(user.random.exponential(50))
    this.#write(key, number)
    this.counts.saved++
    if (token === undefined)
      user.violated('one-loader', `${user.name} saves ${key} concurrently with another writer`)
    await user.pause(user.random.exponential(50))
  }
}
