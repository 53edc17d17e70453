// Imitates etcd, PostgreSQL, Redis and NATS, whose clients and servers cannot run in the simulator. Althing's own
// node stands in for the server, and its client behaves as the engine's declared capabilities say.
import { declaredAdapters } from '../../../blocks/declared-adapters.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type {
  CallOptions,
  Store,
  StoreCapabilities,
  Watch,
  WatchRequest,
} from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { ClusterStore, type ClusterStoreOptions } from '../../../cluster/client/cluster-client.ts'
import { clusterCapabilities } from '../../../cluster/client/cluster-capabilities.ts'
import { renewalEntry } from '../../../engines/cluster/renewal-thread.ts'
import { declaredSetUps } from '../../../engines/declared-set-ups.ts'
import { defaultTimeoutMs } from '../../../cluster/store/deadline.ts'
import { checkRequest } from '../../../cluster/store/request-limits.ts'
import { isReadOnly } from '../../../core/model/txn.ts'
import type { StoreMutation, StoreReply } from '../../../core/model/types.ts'
import { validateMutation } from '../../../core/model/validate.ts'
import type { Strike } from './faults.ts'
import type { LossyServer } from './lossy-server.ts'
import type { ServerSetUps } from './options.ts'
import { RewoundWatch } from './rewound-watch.ts'

export interface EngineModel {
  readonly engine: string
  readonly capabilities: StoreCapabilities
  /** The optional methods that Althing's own client has, and this engine lacks. */
  readonly lacks: readonly (keyof Store)[]
}

/** The capabilities that an engine declares for the set-up whose description begins with `setUp`. */
function declared(engine: string, setUp: string): StoreCapabilities {
  const found = declaredSetUps.find((each) => each.engine === engine && each.setUp.startsWith(setUp))
  if (found === undefined) throw new AlthingError('internal', `${engine} declares no set-up '${setUp}'`)
  return found.capabilities
}

/** By default, each server behaves as it does when freshly installed. */
export function modelOf(scheme: string, setUps: ServerSetUps): EngineModel | undefined {
  const { postgres = 'durable', redis = 'lossy', nats = 'lossy' } = setUps
  // Without `openJobs`, queues commit through `mutate`, and so meet the engine's faults.
  const noAdapters = ['openShards', 'openJobs'] as const
  const noBlobs = [...noAdapters, 'openBlobs'] as const
  const noLog = [...noBlobs, 'openLog'] as const
  if (scheme === 'etcd') return { engine: 'etcd', capabilities: declared('etcd', '3.4.31'), lacks: noLog }
  if (/^postgres(ql)?$/.test(scheme)) {
    const capabilities = declared('PostgreSQL', postgres === 'durable' ? 'one server' : '`fsync` off')
    return { engine: 'postgres', capabilities, lacks: noAdapters }
  }
  if (/^(redis|valkey)s?$/.test(scheme)) {
    const capabilities = declared('Redis', redis === 'durable' ? 'one server' : 'with a replica')
    return { engine: 'redis', capabilities, lacks: noBlobs }
  }
  if (scheme === 'nats') {
    const capabilities = declared('NATS', nats === 'durable' ? 'one server' : 'not synced')
    return { engine: 'nats', capabilities, lacks: noBlobs }
  }
  // These keep only topics or blobs.
  if (/^(kafkas?|s3)$/.test(scheme)) return { engine: scheme, capabilities: clusterCapabilities, lacks: [] }
  return undefined
}

/** How the store's writes meet faults. `lossy` is present if the server may lose acknowledged writes. */
interface WriteFaults {
  readonly lossy: LossyServer | undefined
  drawLostAnswer(): Strike | undefined
  acknowledged(): void
}

export class ModelledStore extends ClusterStore {
  override readonly capabilities: StoreCapabilities
  readonly #world: World
  readonly #engine: string
  readonly #faults: WriteFaults

  constructor(world: World, options: ClusterStoreOptions, model: EngineModel, faults: WriteFaults) {
    const renewal = { entry: renewalEntry, engine: { endpoints: options.endpoints } }
    super(world, options, renewal, declaredAdapters())
    this.capabilities = model.capabilities
    this.#world = world
    this.#engine = model.engine
    this.#faults = faults
    for (const member of model.lacks) Object.defineProperty(this, member, { value: undefined })
  }

  async connected(): Promise<this> {
    try {
      await this.connect()
      // The first command opens a session. A server that lost it would give two clients the same one, which no real
      // engine does.
      const nothing = {
        type: 'txn',
        compare: [],
        then: [{ op: 'delete', key: '/althing/nothing' }],
        else: [],
      } as const
      await this.#faults.lossy?.carefully(defaultTimeoutMs, () =>
        super.mutate(nothing, { timeoutMs: defaultTimeoutMs }),
      )
      return this
    } catch (error) {
      await this.close()
      throw error
    }
  }

  override watch(request: WatchRequest): Watch {
    const { lossy } = this.#faults
    if (lossy === undefined) return super.watch(request)
    const forget = lossy.onRestart(() => this.#world.timers.immediate(() => watch.rewind()))
    const plain: Pick<Store, 'watch' | 'range'> = {
      watch: (given) => super.watch(given),
      range: (...call) => super.range(...call),
    }
    const watch = new RewoundWatch(plain, request, forget)
    return watch.stream
  }

  protected override async mutate(mutation: StoreMutation, options: CallOptions): Promise<StoreReply> {
    const { limits, leaseTtlStepMs: stepMs = 1, exactlyOnce } = this.capabilities
    validateMutation(mutation)
    if (mutation.type === 'grantLease')
      return await this.#grantLease(Math.ceil(mutation.ttlMs / stepMs) * stepMs, options)
    if (mutation.type !== 'txn') return await super.mutate(mutation, options)
    const tooLarge = limits && checkRequest(mutation, limits)
    if (tooLarge !== undefined) throw tooLarge
    const reply = await super.mutate(mutation, options)
    if (isReadOnly(mutation)) return reply
    this.#faults.acknowledged()
    // An engine that cannot recognise a retry does not retry, so the caller gets the outcome `unknown`.
    const strike = exactlyOnce ? undefined : this.#faults.drawLostAnswer()
    if (strike === undefined) return reply
    strike.tell(`the answer of ${this.#engine} to a write is lost`)
    throw new AlthingError('unavailable', `${this.#engine} did not answer`, { outcome: 'unknown' })
  }

  /** Like Redis and PostgreSQL, this skips the ids of the leases that a failover has lost. */
  async #grantLease(ttlMs: number, options: CallOptions): Promise<StoreReply> {
    for (;;) {
      const reply = await super.mutate({ type: 'grantLease', ttlMs }, options)
      if (!reply.ok || reply.type !== 'grantLease') return reply
      if (this.#faults.lossy?.claimLeaseId(reply.lease) ?? true) return reply
      await super.mutate({ type: 'revokeLease', lease: reply.lease }, options)
    }
  }
}
