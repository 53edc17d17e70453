import { type Listing, listing } from '../../core/contracts/listing.ts'
import { callNames, callOptions } from '../../core/contracts/known-options.ts'
import { formatDurationMs } from '../../core/base/duration.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type {
  NewShards,
  ShardAdmin,
  ShardSettings,
  ShardsStatus,
  ShardTuning,
  SplitOptions,
} from '../../core/contracts/shards.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { abortedError, pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { checkShardsName } from './model/shard-settings.ts'
import { explainQuorum, type QuorumChoice, type QuorumExplanation } from './explain-quorum.ts'
import { Session } from '../../core/store/session.ts'

/** The engine features that sharded stores need. */
export const shardRequirements: Requirements = { recipe: 'shards', uses: 'openShards', needs: [] }

const defaultWaitMs = 300_000
const pollEveryMs = 200

/**
 * Manages a cluster's sharded stores. Available as `althing.shards`. Changes continue in the background; use
 * {@link wait} to see them finish. On other engines, all calls except `session` and `explain` throw
 * `missing-guarantee`.
 */
export class ShardService extends Service implements ShardAdmin {
  #admin: Promise<ShardAdmin> | undefined

  constructor(options: ServiceOptions) {
    super('shards', shardRequirements, options)
  }

  // Not a method, because methods are traced with their first argument.
  /**
   * Starts a read-your-writes session, or resumes one from its `token`, which fits in a cookie or header.
   * @throws `invalid-argument` if the token is malformed.
   *
   * @example
   * ```ts
   * const session = althing.shards.session()
   * await althing.store.put('ann', 'likes tea', { session })
   * await althing.store.get('ann', { consistency: 'session', session })
   * ```
   */
  readonly session = (token?: string | readonly string[] | null): Session => {
    this.assertOpen()
    if (token === undefined || token === null) return new Session()
    if (typeof token !== 'string')
      throw invalidArgument('token', token, 'a token taken from an earlier store session')
    return new Session(token)
  }

  /**
   * Explains the consistency and fault tolerance of `n` replicas with read quorum `r` and write quorum `w`.
   * Throws `invalid-argument` for impossible numbers.
   */
  explain(quorum: QuorumChoice): QuorumExplanation {
    return explainQuorum(quorum)
  }

  /** Creates a sharded store. Returns `false` if it exists, or throws `conflict` if its settings differ. */
  create(shards: NewShards, options: CallOptions = {}): Promise<boolean> {
    return this.#withAdmin(options, (admin, call) => admin.create(shards, call))
  }

  /** Lists the settings of all sharded stores. */
  list(options: CallOptions = {}): Listing<ShardSettings> {
    return listing(async () => await this.#withAdmin(options, (admin, call) => admin.list(call)))
  }

  /** Returns the status of a store's shards and replicas. Throws `not-found` for an unknown store. */
  async describe(name: string, options: CallOptions = {}): Promise<ShardsStatus> {
    checkShardsName(name)
    return await this.#withAdmin(options, (admin, call) => admin.describe(name, call))
  }

  /** Changes the given settings of a store. Throws `not-found` for an unknown store. */
  configure(name: string, tuning: ShardTuning, options: CallOptions = {}): Promise<void> {
    return this.#withAdmin(options, (admin, call) => admin.configure(name, tuning, call))
  }

  /** Starts splitting a shard, and returns the new shard's ID. Throws `conflict` during another transfer. */
  split(name: string, shard: number, options: SplitOptions = {}): Promise<number> {
    return this.#withAdmin(options, (admin, call) => admin.split(name, shard, call), ['at', 'replication'])
  }

  /** Adds a shard to a `consistent-hash` store, and returns its ID. Throws `conflict` during another transfer. */
  grow(name: string, options: CallOptions = {}): Promise<number> {
    return this.#withAdmin(options, (admin, call) => admin.grow(name, call))
  }

  /** Starts moving all keys of `shard` to `into`, then removes it. Throws `conflict` during another transfer. */
  merge(name: string, shard: number, into: number, options: CallOptions = {}): Promise<void> {
    return this.#withAdmin(options, (admin, call) => admin.merge(name, shard, into, call))
  }

  /** Moves the keys whose first segment is `directory` to a shard. The store must use `by: 'directory'`. */
  assign(name: string, directory: string, shard: number, options: CallOptions = {}): Promise<void> {
    return this.#withAdmin(options, (admin, call) => admin.assign(name, directory, shard, call))
  }

  /** Starts moving a shard's replicas to these nodes. The first is the preferred leader. */
  move(name: string, shard: number, nodes: readonly number[], options: CallOptions = {}): Promise<void> {
    return this.#withAdmin(options, (admin, call) => admin.move(name, shard, nodes, call))
  }

  /** Deletes a sharded store and all its keys. Throws `not-found` for an unknown store. */
  remove(name: string, options: CallOptions = {}): Promise<void> {
    return this.#withAdmin(options, (admin, call) => admin.remove(name, call))
  }

  /**
   * Waits until the store's key transfers and replica moves have finished.
   * @throws `timeout` after `timeoutMs` (default: 5 minutes). The work continues regardless.
   */
  wait(name: string, options: CallOptions = {}): Promise<ShardsStatus> {
    return this.#withAdmin(options, async (admin, { signal, timeoutMs = defaultWaitMs }) => {
      if (!(typeof timeoutMs === 'number' && timeoutMs > 0))
        throw invalidArgument('timeoutMs', timeoutMs, 'a number > 0')
      const endMs = this.world.clock.monotonicMs() + timeoutMs
      for (;;) {
        let problem: string | undefined
        try {
          const status = await admin.describe(name, { signal })
          problem = unfinishedIn(status)
          if (problem === undefined) return status
        } catch (error) {
          // A wait outlasts a retryable failure, such as an election.
          if (!(error instanceof AlthingError && error.retryable)) throw error
          problem = error.message
        }
        if (this.world.clock.monotonicMs() >= endMs)
          throw new AlthingError('timeout', `timed out after ${formatDurationMs(timeoutMs)}, ${problem}`)
        await pause(this.world, pollEveryMs, signal, true)
        if (signal.aborted) throw abortedError(signal)
      }
    })
  }

  async #withAdmin<T, Options extends CallOptions>(
    options: Options,
    work: (admin: ShardAdmin, call: Options & { readonly signal: AbortSignal }) => Promise<T>,
    moreOptions: readonly string[] = [],
  ): Promise<T> {
    options = callOptions(options, [...moreOptions, ...callNames])
    return await this.whileOpen(options.signal, async (signal) =>
      work(await untilAborted(this.#opened(), signal), { ...options, signal }),
    )
  }

  #opened(): Promise<ShardAdmin> {
    if (this.#admin !== undefined) return this.#admin
    if (this.store.openShards === undefined) {
      const problem = 'this engine has no sharded stores: they need a cluster, althing://HOST:PORT'
      throw refusal('missing-guarantee', problem, { recipe: 'shards', missing: ['shards'] })
    }
    const opening = this.store.openShards().catch((error: unknown) => {
      this.#admin = undefined
      throw error
    })
    this.#admin = opening
    this.held.set(this, async () => (await opening).close())
    return opening
  }
}

function unfinishedIn({ transfers: [transfer], shards }: ShardsStatus): string | undefined {
  if (transfer !== undefined)
    return `keys are still moving from shard ${transfer.from} to shard ${transfer.to}`
  const moving = shards.find(({ isMoving }) => isMoving)
  return moving && `the replicas of shard ${moving.id} are still moving`
}
