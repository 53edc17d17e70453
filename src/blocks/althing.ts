// `open()` and the `Althing` client that it returns. The client creates each block's service at its first use.
import type { OpenBlobs } from './files/adapters/public-blobs.ts'
import { type OwnClient, engineOf } from '../engines/open/own-client.ts'
import { assertKnownOptions, warnOfNoEffect } from '../core/contracts/known-options.ts'
import { hostname } from 'node:os'
import { applicationLogger } from '../world/application-logger.ts'
import { ShutdownBudget, type UnfinishedWork } from '../core/block/shutdown-budget.ts'
import { refuseOlderSetting, type RetiredSetting } from '../core/contracts/retired-setting.ts'
import { reportPlaces } from '../core/admission/place-reports.ts'
import { detached } from '../core/base/async-context.ts'
import type { Duration } from '../core/base/duration.ts'
import { lateModule } from '../core/base/late-module.ts'
import { invalidArgument, isAlthingError, refusal } from '../core/contracts/errors.ts'
import { inViewOf } from '../core/encryption/encrypted-store.ts'
import type { Encryption } from '../core/encryption/encryption.ts'
import { isPermanent } from '../core/contracts/background-failure.ts'
import { upkeepDuty } from '../core/serverless/upkeep-duty.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import type { Log } from '../core/contracts/log.ts'
import type { Store } from '../core/contracts/store.ts'
import { keepingAlive, untilFired } from '../core/contracts/waiting.ts'
import type { World } from '../core/contracts/world.ts'
import { Service } from '../core/block/service.ts'
import { AcceptanceNotices } from '../core/block/accepted-weaknesses.ts'
import type { MasterKey } from '../core/contracts/secret-keys.ts'
import {
  assertGuarantees,
  type Guarantee,
  guarantees,
  keyRequirements,
  type Requirements,
  missingGuarantees,
  acceptedByEnvironment,
} from '../core/block/guarantees.ts'
import { dryStart, dryStartKey } from '../core/block/dry-start.ts'
import { Holders } from '../core/leases/holders/holders.ts'
import { LeaseKeeper } from '../core/leases/lease-keeper.ts'
import { type BlockName, type Blocks, blocks } from './services.ts'
import type { BlockParts } from './service-parts.ts'
import { nodeSecrets } from './config/adapters/config-keys.ts'
import { credentialsOf, tlsOf } from '../engines/open/client-security.ts'
import { ownLog, type ProgramLog } from './telemetry/adapters/own-log.ts'
import type { ProgramLogs } from './telemetry/adapters/program-logs.ts'
import type { ProgramTracerParts, TraceOptions } from './telemetry/adapters/program-tracer.ts'
import {
  type Engine,
  type EngineOptions,
  simulatedPlaceOf,
  timeoutMsOf,
} from '../engines/open/open-engine.ts'
import type { BlobPlace, PairedBlobs } from './files/adapters/paired-blobs.ts'
import type { LogPlace, PairedLog } from './topics/adapters/paired-log.ts'
import { plainCodec } from '../core/store/codecs.ts'
import { TypedStore } from '../core/store/typed-store.ts'
import { NodeDisk } from '../world/disk.ts'
import { NodeHttpClient } from '../world/http-client.ts'
import { simulatedPlace } from '../world/simulated-place.ts'
import { declaredAdapters } from './declared-adapters.ts'
import { type OpenedStore, openedStores } from '../core/block/opened-store.ts'
import { checkHomes, type HomePlaces, HomeStores } from '../engines/open/home-stores.ts'
import { FailureReports } from '../core/block/failure-reports.ts'
import type { StoredStarts } from '../core/block/pending-starts.ts'
import {
  declaredValues,
  type EncryptionOptions,
  givenKeys,
  keepsValues,
  withKeys,
} from './encrypted-stores.ts'
import { noKeys, type View } from '../core/encryption/store-view.ts'
import { declared } from './declared.ts'
import { asCommand } from '../core/contracts/format-level.ts'
import { healthOf, StoreHealth } from '../core/contracts/store-health.ts'
import { placeName } from '../core/base/url-text.ts'
import {
  asBinding,
  type ServerlessOptions,
  serverlessOf,
  warnOfServerlessHost,
  workLengthMs,
  type WorkOptions,
} from '../core/serverless/serverless-options.ts'
import { WorkCalls, type WorkReport } from '../core/serverless/work-calls.ts'
import { workRoute, type WorkRouteOptions } from '../core/serverless/work-route.ts'

/** Options for {@link open}. */
export interface OpenOptions extends EngineOptions {
  /**
   * If the event loop is blocked for longer than this, the process loses its locks and registrations. Default
   * `'30s'`.
   */
  readonly maxStall?: Duration
  /**
   * How long the store may be unreachable, up to an hour, without running jobs, workflow steps and actor methods
   * being repeated. In return, the work of a lost machine waits a little longer than this: 40 seconds by default.
   * `memory:` and `file:` have no outages, and ignore it. With 0, each block's `ttl` decides. Default `'30s'`.
   */
  readonly maxOutage?: Duration
  /**
   * Guarantees that you choose to do without if the engine lacks them (see `store.capabilities`). By default,
   * a block that needs a missing guarantee refuses to start. Each one that you do without is logged as a
   * warning and shown by `althing doctor`. Default: `ALTHING_ACCEPT`, or else none.
   */
  readonly accept?: readonly Guarantee[]
  /**
   * Encrypts the values that you store, such as inputs, results, messages, state and errors. Every process of the
   * store then needs the keys. Default: `ALTHING_ENCRYPTION_KEYS` or `ALTHING_ENCRYPTION_KEYS_FILE`, if set.
   */
  readonly encryption?: EncryptionOptions
  /**
   * The master keys that encrypt configuration secrets, or the path of a file with one `ID:BASE64` line per
   * key. The first key encrypts, and all decrypt. Default: `ALTHING_CONFIG_KEYS` or
   * `ALTHING_CONFIG_KEYS_FILE`, if set.
   */
  readonly configKeys?: string | readonly MasterKey[]
  /**
   * Where topics are stored: a `kafka://`, `redis://`, `nats://` or `althing://` URL, optionally with its own
   * credentials. Default: the store's engine. etcd cannot store topics.
   */
  readonly log?: string | LogPlace
  /**
   * Where file contents are stored: a URL for {@link openBlobs}, optionally with its own credentials.
   * Default: the store's engine, which must then be `memory:`, `file:`, `althing://` or `postgres://`.
   */
  readonly blobs?: string | BlobPlace
  /**
   * The URLs of further stores for actors, by name; see `setHomes`. Each is opened when first needed. Other
   * names are looked up as `NAME=URL` in `ALTHING_HOMES`, and then in the file `ALTHING_HOMES_FILE`.
   */
  readonly homes?: HomePlaces
  /** Records traces for the console or an OpenTelemetry backend. Default false. */
  readonly traces?: boolean | TraceOptions
  /** Exports the lines of `althing.logs` to the same destination as traces. Default false. */
  readonly logs?: boolean
  /**
   * For a host that freezes the process between requests. Workflows, queue handlers and schedules are then defined,
   * but run only during {@link Althing.work}, and an idle client sends nothing. `false` says that the process is never
   * frozen. Default: false, with a warning if the environment shows such a host.
   */
  readonly serverless?: boolean | ServerlessOptions
}

/** The result of `althing.drain({ grace })`. */
export interface DrainReport {
  /** The work that was still running when the grace period ended. `althing.close()` interrupts it. */
  readonly unfinished: readonly UnfinishedWork[]
}

interface GracePeriod {
  /** How long running work may take to finish. Default: no limit. */
  readonly grace?: Duration | undefined
  /** Ends the grace period early. */
  readonly signal?: AbortSignal | undefined
}

const optionNames = Object.keys({
  world: true,
  clusterId: true,
  region: true,
  awaitStore: true,
  mustExist: true,
  cacheBytes: true,
  shared: true,
  timeout: true,
  token: true,
  user: true,
  password: true,
  secret: true,
  tls: true,
  maxStall: true,
  maxOutage: true,
  accept: true,
  encryption: true,
  configKeys: true,
  log: true,
  blobs: true,
  homes: true,
  traces: true,
  logs: true,
  logger: true,
  serverless: true,
  compatibility: true,
} satisfies Record<keyof OpenOptions, true>)

interface Observers {
  /** Starts forwarding this process's logs. */
  startLogs?(parts: Pick<ProgramTracerParts, 'store' | 'world'>): ProgramLogs
  /** Starts recording and exporting this process's traces. */
  startTracer?(parts: Omit<ProgramTracerParts, 'system'>): { close(): Promise<void> }
}

type ClientOptions = Pick<
  OpenOptions,
  | 'timeout'
  | 'maxStall'
  | 'maxOutage'
  | 'accept'
  | 'configKeys'
  | 'encryption'
  | 'compatibility'
  | 'homes'
  | 'logger'
  | 'serverless'
> &
  Observers & { pairedLog?: PairedLog; pairedBlobs?: PairedBlobs; url?: string }

/**
 * Connects to an engine, and returns the store and all blocks. The URL selects the engine:
 * - `memory:` runs in this process and persists nothing.
 * - `file:./data` (or `file:///var/lib/app`, `file:~/data`) runs in this process, and syncs every write to
 *   disk. With the `world` option, the path is on that world's disk.
 * - `althing://host:port,host:port` connects to a cluster. Add `/name` for one replication group, or
 *   `?shards=name` for a sharded store.
 * - `etcd://host:port,host:port` needs etcd 3.4 or later and the package `@grpc/grpc-js`.
 * - `postgres://user:password@host:port/database` needs PostgreSQL 13 or later and the package `pg`.
 *   `?schema=name` replaces the default schema, `althing`.
 * - `redis://user:password@host:port/database` (or `rediss:`, `valkey:`, `valkeys:`) needs Redis 7 or Valkey
 *   and the package `ioredis`. `?prefix=name` replaces the default prefix, `althing`.
 * - `nats://user:password@host:port,host:port/name` needs JetStream 2.9 or later and the packages
 *   `@nats-io/transport-node` and `@nats-io/jetstream`. `?replicas=3` replicates its streams.
 *
 * In place of the URL, you can pass your own `pg` pool or `ioredis` client. Althing never closes it.
 * @throws `invalid-argument` for a bad URL, `unavailable` if no server answers, `not-found` if a package is
 * missing, `conflict` if the folder is in use, `unauthenticated`, `incompatible-peer` or `corrupt`.
 *
 * @example
 * ```ts
 * import { open } from 'althing'
 * const althing = await open('file:./data')
 * await althing.store.put('greeting', 'hello')
 * await althing.close()
 * ```
 */
export async function open(target: string | OwnClient, options: OpenOptions = {}): Promise<Althing> {
  const { kind, url, source } = engineOf(target, options)
  // Validates the options first, so that a bad one leaves nothing open.
  maxStallMsOf(options)
  maxOutageMsOf(options)
  refuseOlderSetting(options.compatibility ?? (options.world as RetiredSetting | undefined)?.compatibility)
  if (options.accept === undefined) acceptedByEnvironment()
  checkHomes(options.homes)
  const command = Reflect.get(options, asCommand) as CommandSettings | undefined
  const keys = command?.view === 'masked' ? noKeys : givenKeys(options.encryption)
  const isServerless = serverlessOf(options.serverless) !== undefined
  assertKnownOptions(options, optionNames)
  warnOfOtherEngines(kind.schemes[0], options)
  if (options.logger !== undefined) applicationLogger(options.logger)
  const layered = (store: Store, world: World): Store =>
    withKeys(store, world, keys, command === undefined ? 'application' : 'operator', command?.view)
  if (command?.owner !== undefined) {
    const { store, world } = command.owner
    return new Althing(layered(store, world), world, { ...options, url })
  }
  // In a dry start, a tool loads the application only to see what it defines. The client then connects to nothing.
  const dryRun = dryStartKey in options ? undefined : dryStart()
  if (dryRun !== undefined) {
    dryRun.opened(typeof target === 'string' ? target : undefined)
    const { silentEngine } = await lateModule(() => import('../engines/open/awaited-store.ts'))
    const { store, world } = silentEngine()
    const { configKeys, serverless } = options
    return new Althing(store, world, { configKeys, serverless, accept: guarantees })
  }
  const observers = await observersOf(kind.schemes[0], options)
  const pairedLog = await pairedLogOf(options)
  let pairedBlobs: PairedBlobs | undefined
  try {
    pairedBlobs = await pairedBlobsOf(options)
    const [scheme] = kind.schemes
    const connect = (world = options.world) => openEngine(kind, url, { ...options, world, isServerless })
    const { store: stored, world } = await detached(async () => {
      if (!mayStartWithout(scheme, options) || simulatedPlaceOf(options) !== undefined) return await connect()
      const { openEventually } = await lateModule(() => import('../engines/open/awaited-store.ts'))
      return await openEventually({ scheme, source }, options, connect)
    })
    // Commands and framework bindings mark the options that they pass.
    const store = layered(stored, world)
    if (!(asCommand in options) && options.awaitStore !== false) await checkKeys(store)
    const isApplication =
      !(asCommand in options || asBinding in options) && simulatedPlaceOf(options) === undefined
    if (isApplication && scheme !== 'memory' && options.serverless === undefined) warnOfServerlessHost()
    return clientOn({ store, world }, scheme, { ...options, ...observers, pairedLog, pairedBlobs, url })
      .althing
  } catch (error) {
    await Promise.all([pairedLog?.close(), pairedBlobs?.close()])
    throw error
  }
}

/** What a command passes under the symbol `asCommand`. */
interface CommandSettings {
  readonly view?: View
  /** The connection to the process that has the folder open. */
  readonly owner?: Pick<Engine, 'store' | 'world'>
}

async function openEngine(
  kind: ReturnType<typeof engineOf>['kind'],
  url: string,
  options: OpenOptions & Pick<World, 'isServerless'>,
): Promise<Engine> {
  const engine = await kind.open(url, options, declaredAdapters())
  if (asCommand in options) return engine
  // An application starts an unused store at the newest format level. A command leaves the level as it is.
  await engine.store.control?.beginAtNewestLevel?.().catch(async (error: unknown) => {
    await engine.store.close()
    throw error
  })
  return engine
}

/** Refuses to start an application that lacks a key of its store. After any other error, the first call checks again. */
export async function checkKeys(store: Store): Promise<void> {
  const { check } = store.encryption as Encryption
  try {
    await detached(() => check.check())
    if (check.lockedOut !== undefined) throw check.lockedOut
  } catch (error) {
    if (!isAlthingError(error, 'permission-denied')) return
    await store.close()
    throw error
  }
}

/** Whether to open an outside engine in the background. A cluster's client always does, and a local store is up. */
function mayStartWithout(scheme: string, options: OpenOptions): boolean {
  const isOutside = !['memory', 'file', 'althing'].includes(scheme)
  return options.awaitStore === false && isOutside
}

/**
 * Opens blob storage on its own, without a store. It rejects with the same errors as {@link open}.
 * - `memory:` runs in this process and persists nothing.
 * - `file:./data` uses the blobs of the store in that folder.
 * - `althing://host:port,host:port` uses the nodes of a cluster.
 * - `postgres://host/database` uses tables in the schema of that store.
 * - `s3://bucket/prefix` needs the package `@aws-sdk/client-s3`. It takes `?region=NAME`, and `endpoint=URL`
 *   for servers other than Amazon's.
 *
 * It cannot encrypt, so it refuses keys, also those of the environment. `encryption: { keys: 'none' }` overrides them.
 *
 * @example
 * ```ts
 * import { openBlobs } from 'althing'
 * const blobs = await openBlobs('file:./data')
 * await blobs.put('hello.txt', new TextEncoder().encode('hello'))
 * ```
 */
export async function openBlobs(
  url: string,
  options: EngineOptions & Pick<OpenOptions, 'encryption'> = {},
): Promise<OpenBlobs> {
  assertKnownOptions(options, optionNames)
  const { keys, writesPlain } = givenKeys(options.encryption)
  if (keys.length > 0 && writesPlain !== true)
    throw refusal(
      'invalid-argument',
      "openBlobs() cannot encrypt, but it was given keys by the option 'encryption' or ALTHING_ENCRYPTION_KEYS; use althing.files, or pass { encryption: { keys: 'none' } } to store these blobs plain",
      { field: 'encryption' },
    )
  refuseOlderSetting(options.compatibility)
  const { openOwnBlobs } = await lateModule(() => import('./files/adapters/paired-blobs.ts'))
  const { publicBlobs } = await lateModule(() => import('./files/adapters/public-blobs.ts'))
  return publicBlobs(await openOwnBlobs(url, options))
}

/** `memory:` stands in for any engine in tests, so it takes their options silently. */
function warnOfOtherEngines(scheme: string, options: OpenOptions): void {
  if (scheme === 'memory') return
  if (scheme !== 'file') warnOfNoEffect(options, ['cacheBytes'], 'except on file:')
  if (scheme === 'althing') return
  const hasEffect = (options.log ?? options.blobs) !== undefined || mayStartWithout(scheme, options)
  // Only `awaitStore: false` can lack an effect, and `warnOfNoEffect` warns of the options that are set.
  const awaitStore = options.awaitStore === false && !hasEffect
  warnOfNoEffect(
    { ...options, awaitStore },
    ['clusterId', 'region', 'mustExist', 'awaitStore'],
    'except on althing://',
  )
}

async function pairedBlobsOf({ blobs, ...options }: OpenOptions): Promise<PairedBlobs | undefined> {
  if (blobs === undefined) return undefined
  const { openPairedBlobs } = await lateModule(() => import('./files/adapters/paired-blobs.ts'))
  return await openPairedBlobs(blobs, options)
}

async function pairedLogOf({ log, ...options }: OpenOptions): Promise<PairedLog | undefined> {
  if (log === undefined) return undefined
  const { openPairedLog } = await lateModule(() => import('./topics/adapters/paired-log.ts'))
  return await openPairedLog(log, options)
}

async function observersOf(
  system: string,
  { traces = false, logs = false, ...options }: OpenOptions,
): Promise<Observers> {
  // A tracer observes the whole real process. It would record every simulated process, and outlive its own.
  if ((traces === false && !logs) || simulatedPlaceOf(options) !== undefined) return {}
  const rules = typeof traces === 'boolean' ? {} : traces
  const { startTracing, traceRules } = await lateModule(
    () => import('./telemetry/adapters/program-tracer.ts'),
  )
  const { to, ...origin } = traceRules(rules, thisProgram)
  const { ProgramLogs } = await lateModule(() => import('./telemetry/adapters/program-logs.ts'))
  const connection = { system, credentials: credentialsOf(options), tls: tlsOf(options) }
  return {
    ...(traces === false ? {} : { startTracer: (parts) => startTracing({ ...parts, ...connection }, rules) }),
    ...(logs ? { startLogs: (parts) => new ProgramLogs({ ...parts, ...connection, to }, origin) } : {}),
  }
}

const upkeepEveryMs = 60_000
const thisProgram = `${hostname()}, process ${process.pid}`

// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- a getter for each block is defined below
export interface Althing extends Blocks {}

/** The entry point to a store and all building blocks on it. Open one per process, and close it when done. */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- see above
export class Althing {
  /** The key-value store, with string keys and JSON values. */
  readonly store: TypedStore
  /** The low-level store, whose keys and values are bytes. */
  readonly raw: Store
  /** The clock, randomness, network and disk in use, real or simulated. */
  readonly world: World
  /** A logger for your application's own messages. */
  readonly logs: ProgramLog
  readonly #parts: BlockParts
  /** The blocks used so far, in the order of their first use. */
  readonly #services = new Map<BlockName, { close(): Promise<void> }>()
  /** Consoles, which close with the blocks. */
  readonly #attached = new Set<{ close(): Promise<void> }>()
  #failures: FailureReports | undefined
  #notices: AcceptanceNotices | undefined
  readonly #tracing: { close(): Promise<void> } | undefined
  readonly #overloadReports: { close(): Promise<void> }
  readonly #exportedLogs: ProgramLogs | undefined
  readonly #pairedLog: PairedLog | undefined
  readonly #pairedBlobs: PairedBlobs | undefined
  readonly #homes: HomeStores
  readonly #workCalls: WorkCalls | undefined
  #closing: Promise<void> | undefined
  #isLeaving = false
  #hasCheckedPuts = false

  // Defines `althing.queues`, `althing.locks` and so on as getters, one for each service in the list of blocks.
  static {
    for (const name of Object.keys(blocks) as BlockName[])
      Object.defineProperty(Althing.prototype, name, {
        get(this: Althing) {
          return this.#block(name)
        },
      })
  }

  /** Adds the blocks to a store that you have opened yourself. Encryption keys apply as they do in {@link open}. */
  constructor(store: Store, base: World, options: ClientOptions = {}) {
    refuseOlderSetting(options.compatibility)
    const raw = keyed(store, base, options)
    const { pairedLog, pairedBlobs } = options
    const loggingWorld = applicationWorld(base, options)
    this.raw = raw
    this.#pairedLog = pairedLog
    this.#pairedBlobs = pairedBlobs
    this.#homes = new HomeStores(options, declaredAdapters)
    this.#exportedLogs = options.startLogs?.({ store: raw, world: loggingWorld })
    this.logs = this.#exportedLogs ?? ownLog(loggingWorld.logger)
    const exportingWorld =
      this.#exportedLogs === undefined ? loggingWorld : { ...loggingWorld, logger: this.#exportedLogs }
    const serverless = serverlessOf(options.serverless)
    // A serverless client works only in "shifts", which are the calls of `work()`.
    const shifts = serverless && new WorkCalls(exportingWorld, serverless.wake)
    this.#workCalls = shifts
    const world = withMaxOutage(
      shifts ? { ...exportingWorld, isServerless: true, shifts } : exportingWorld,
      options,
    )
    this.world = world
    followHealth(raw, world, base, options)
    this.store = new TypedStore(raw, plainCodec, world.clock, world.timers, () => {
      if (!this.#hasCheckedPuts) this.#require(keyRequirements)
      this.#hasCheckedPuts = true
    })
    this.#parts = {
      store: raw,
      world,
      keeper: new LeaseKeeper(raw, world, { maxStall: maxStallMsOf(options) }),
      accept: options.accept ?? acceptedByEnvironment(),
      program: simulatedPlace()?.name ?? thisProgram,
      secrets: () => nodeSecrets(options.configKeys, world.logger),
      http: simulatedPlace()?.http ?? new NodeHttpClient(),
      openMachine:
        world.isSimulated === true
          ? undefined
          : async (machine) =>
              (await import('./compute/adapters/node-machine.ts')).openNodeMachine(world, machine),
      openLog: pairedLog && (async () => await durableLog(await pairedLog.openLog(), this.#parts)),
      openBlobs: pairedBlobs && (() => pairedBlobs.openBlobs()),
      openHome: async (name) => inViewOf(raw, await this.#homes.open(name)),
      topics: () => this.#block('topics') as Blocks['topics'],
      files: () => this.#block('files') as Blocks['files'],
      openDisk: world.isSimulated === true ? undefined : (folder) => new NodeDisk(folder),
      resilience: () => this.#block('resilience') as Blocks['resilience'],
    }
    const deliverStoredStarts: OpenedStore['deliverStoredStarts'] = async (work, call) => {
      const [load] = Object.values(declared('starts'))
      const starts = load && ((await lateModule(load)) as StoredStarts)
      return (await starts?.deliverStoredStarts(this.#parts, work, call)) === true
    }
    const { url } = options
    openedStores.set(raw, { url, parts: this.#parts, attached: this.#attached, deliverStoredStarts })
    shifts?.add(upkeepDuty(world, upkeepEveryMs, (signal) => this.#createForUpkeep(signal)))
    this.#overloadReports = reportPlaces(this.#parts, this.#parts.program)
    this.#tracing = options.startTracer?.(this.#parts)
    if (raw.encryption !== undefined) raw.encryption.check.onLockedOut = (error) => this.#stopWork(error)
  }

  /** Leaves all work to the processes that can read it. */
  #stopWork({ message }: Error): void {
    this.world.logger.log('error', 'taking no more work until this process is restarted with all keys', {
      error: message,
    })
    for (const [name, block] of this.#services) if (keepsValues(name)) this.#drain(block).catch(() => {})
  }

  /** Durable workflows: define one with `workflows.open()`. This is the same service as `transactions`. */
  get workflows(): Blocks['transactions'] {
    return this.transactions
  }

  #block(name: BlockName): { close(): Promise<void> } {
    return this.#services.getOrInsertComputed(name, () => this.#create(name))
  }

  /** Creates the services whose housekeeping is due. An invocation that only calls `work()` has not used them. */
  async #createForUpkeep(signal: AbortSignal): Promise<void> {
    // A role may lack these blocks, and each refused read would enter the audit log.
    if (this.raw.hasRole === true) return
    for (const name of Object.keys(blocks) as BlockName[]) {
      const service = blocks[name]
      if (!('hasUpkeep' in service) || this.#services.has(name)) continue
      try {
        if (await service.hasUpkeep(this.#parts, signal)) this.#block(name)
      } catch (error) {
        if (!isPermanent(error)) throw error
      }
    }
  }

  #create(name: BlockName): { close(): Promise<void> } {
    const service = blocks[name]
    const { encryption } = this.raw
    if (encryption?.check.lockedOut !== undefined && keepsValues(name)) throw encryption.check.lockedOut
    if (encryption?.hasKeys === true && !(name in declaredValues()))
      throw refusal(
        'invalid-argument',
        `althing.${name} cannot encrypt its values; use it on a store of its own, without encryption`,
        { field: 'encryption' },
      )
    this.#require(service.needs())
    const instance = detached(() => service.create(this.#parts))
    if (this.#closing !== undefined) void instance.close()
    else this.#failures ??= new FailureReports(this.#parts)
    return instance
  }

  /** Throws `missing-guarantee`, or publishes for operators which missing guarantees this process has accepted. */
  #require(needs: Requirements): void {
    assertGuarantees(this.raw, needs, this.#parts)
    const publishAccepted = ({ capabilities }: Store): void => {
      const missing = missingGuarantees(capabilities, needs)
      if (missing.length === 0 || this.#closing !== undefined) return
      this.#notices ??= detached(() => new AcceptanceNotices(this.#parts))
      detached(() => this.#notices?.publish(needs.recipe, missing))
    }
    publishAccepted(this.raw)
    // A store that opens in the background learns its guarantees later, so check again at its next change of health.
    const stop =
      this.raw.control?.whenOpen &&
      healthOf(this.raw).follow(() => {
        stop?.()
        publishAccepted(this.raw)
      })
  }

  /**
   * Runs the due jobs, workflow steps, cron runs and repeats that this process defines. It returns when nothing is due
   * or time is short. Work that is still running then goes back to the store, and uses up no attempt. Any number of
   * calls and resident workers may run at once.
   * @throws `invalid-argument` without the `serverless` option of {@link open}, `unavailable` or `closed`.
   *
   * @example
   * ```ts
   * import { open } from 'althing'
   * const althing = await open('memory:', { serverless: true })
   * const { nextDueMs } = await althing.work({ timeout: '50s' })
   * console.log(nextDueMs)
   * await althing.close()
   * ```
   */
  async work(options: WorkOptions): Promise<WorkReport> {
    const lengthMs = workLengthMs(this.world.clock, options)
    const shifts = this.#workCallsFor('work()')
    if (this.#closing !== undefined) throw refusal('closed', 'the client is closed')
    return await keepingAlive(this.world, shifts.work(lengthMs))
  }

  /**
   * Returns a Fetch handler that calls {@link work}, for a platform's cron or delayed messages. It answers 401 to
   * requests without the secret.
   * @throws `invalid-argument` for a bad option, or without the `serverless` option of {@link open}.
   */
  workRoute(options: WorkRouteOptions): (request: Request) => Promise<Response> {
    const route = workRoute(this.world, (each) => this.work(each), options)
    this.#workCallsFor('workRoute()')
    return route
  }

  #workCallsFor(call: string): WorkCalls {
    if (this.#workCalls !== undefined) return this.#workCalls
    const message = `${call} needs the serverless option of open(); without it, this process works all the time`
    throw refusal('invalid-argument', message, { field: 'serverless' })
  }

  /** True once {@link leave} or {@link drain} was called. The middleware's `/readyz` then returns 503. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /**
   * Tells load balancers to stop sending requests: `/readyz` returns 503, and service registrations become
   * `draining`. All work continues.
   */
  async leave(): Promise<void> {
    this.#isLeaving = true
    await this.#drain(this.#services.get('discovery'))
  }

  /**
   * Stops taking work, waits at most `grace` for the work in flight, and reports what has not finished.
   * @throws `invalid-argument` if `grace` is not a duration.
   *
   * @example
   * ```ts
   * const { unfinished } = await althing.drain({ grace: '2m' })
   * for (const { block, name, ids } of unfinished) console.warn('interrupted', block, name, ids)
   * await althing.close()
   * ```
   */
  drain(options: GracePeriod): Promise<DrainReport>
  /**
   * Stops taking jobs, messages, cron runs, tasks and sessions, and waits for those in flight, which can
   * still use every block. `shutdown` calls this for you.
   *
   * @example
   * ```ts
   * await althing.drain()
   * await althing.close()
   * ```
   */
  drain(): Promise<void>
  async drain(options?: GracePeriod): Promise<DrainReport | void> {
    if (options !== undefined) assertKnownOptions(options, ['grace', 'signal'])
    const { grace, signal } = options ?? {}
    const graceMs = grace === undefined ? undefined : durationArgument('grace', grace)
    const budget = new ShutdownBudget(this.world, graceMs)
    const drained = this.#drainAll(budget)
    if (options === undefined) return await drained
    let unfinished: readonly UnfinishedWork[] = []
    const expire = (): void => {
      if (!budget.expired.aborted) unfinished = budget.expire()
    }
    const delayMs = signal?.aborted === true ? 0 : graceMs
    const timer = delayMs === undefined ? undefined : this.world.timers.after(delayMs, expire, true)
    signal?.addEventListener('abort', expire)
    try {
      await drained
      return { unfinished }
    } finally {
      timer?.cancel()
      signal?.removeEventListener('abort', expire)
    }
  }

  async #drainAll(budget: ShutdownBudget): Promise<void> {
    const others = [...this.#services].filter(([name]) => name !== 'discovery')
    // Not awaited: an unreachable store must not delay the draining of jobs.
    if (!this.#isLeaving) this.leave().catch(() => {})
    const ends = await Promise.allSettled(others.map(([, block]) => this.#drain(block, budget)))
    for (const end of ends) if (end.status === 'rejected') throw end.reason
  }

  async #drain(block: object | undefined, budget = new ShutdownBudget(this.world)): Promise<void> {
    if (block instanceof Service && this.#closing === undefined)
      await keepingAlive(this.world, Promise.race([Service.drain(block, budget), untilFired(budget.expired)]))
  }

  /**
   * Releases all locks, leaderships and registrations, then closes the engine. Call {@link drain} first to
   * let running jobs finish. Idempotent.
   */
  close(): Promise<void> {
    this.#closing ??= keepingAlive(this.world, this.#close())
    this.world.clock.runDuring?.(this.#closing)
    return this.#closing
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#failures?.close()
    const services = [...this.#services.values()].reverse()
    await Promise.allSettled(
      [...this.#attached, ...services, this.#notices, this.#overloadReports].map(async (each) =>
        each?.close(),
      ),
    )
    try {
      await this.#parts.keeper.close()
      await this.#tracing?.close()
      await this.#exportedLogs?.close()
    } finally {
      this.raw.control?.healthSlot?.health?.close()
      await Promise.all([
        this.raw.close(),
        this.#pairedLog?.close(),
        this.#pairedBlobs?.close(),
        this.#homes.close(),
      ])
    }
  }
}

/** Refuses a separate log that is less durable than the store. The blocks check only the store's guarantees. */
async function durableLog(log: Log, { store, accept }: BlockParts): Promise<Log> {
  const isWeaker = log.capabilities.durability === 'memory' && store.capabilities.durability !== 'memory'
  if (!isWeaker || accept?.includes('durable')) return log
  await log.close()
  const message = `the log at ${log.place} loses acknowledged messages in a crash; turn on its persistence, such as 'appendonly yes' on Redis, or accept the risk with accept: ['durable'] in open()`
  throw refusal('missing-guarantee', message, { recipe: 'topic', missing: ['durable'] })
}

/** Starts tracking whether the store is reachable, on the engines that support it. */
function followHealth(
  raw: Store,
  world: World,
  engine: World,
  options: OpenOptions & { url?: string },
): void {
  const slot = raw.control?.healthSlot
  if (slot === undefined) return
  const named = { name: placeName(options.url), timeoutMs: timeoutMsOf(options), engineLogger: engine.logger }
  slot.health ??= new StoreHealth(raw, world, named)
  if (slot.whyDown !== undefined) slot.health.startDown(() => slot.whyDown?.error)
}

/**
 * @internal Builds the client for `open`, simulations and tests. Unlike the constructor, it also tracks which lease
 * holders are alive. A client that reaches a folder through its owner must not: it has the same URL, and would take
 * that owner for dead. `memory:` dies with its process, and a sharded store ends a lease shard by shard.
 */
export function clientOn(
  engine: Pick<Engine, 'store' | 'world'>,
  scheme: string,
  options: ClientOptions & Pick<EngineOptions, 'shared'>,
): { readonly althing: Althing; readonly parts: BlockParts } {
  const althing = new Althing(engine.store, engine.world, options)
  const parts = openedStores.get(althing.raw)?.parts as BlockParts
  const { store, world, keeper, program } = parts
  const sharesFolder = options.shared === true
  // Of the processes that share a folder, only the one that opened it has the store itself.
  const ownsFolder = scheme === 'file' && (!sharesFolder || engine.store.extendLease !== undefined)
  if (world.isServerless !== true && scheme !== 'memory' && store.capabilities.sharded !== true)
    keeper.holders = new Holders({ store, world, program, ownsFolder, sharesFolder }, (ttlMs, call) =>
      keeper.keep(ttlMs, call),
    )
  return { althing, parts }
}

/** Gives a bare store the application's keys. A simulated one gets only those that are passed to it. */
function keyed(store: Store, world: World, { encryption }: ClientOptions): Store {
  if (store.encryption !== undefined || (world.isSimulated === true && encryption === undefined)) return store
  return withKeys(store, world, givenKeys(encryption), 'application')
}

/** Adds `maxOutage` to the world, except for local stores. The default does not replace a value that the world has. */
function withMaxOutage(world: World, options: OpenOptions & { readonly url?: string }): World {
  const isMaxOutageDefault = options.maxOutage === undefined
  if (/^(memory|file):/i.test(options.url ?? '') || (isMaxOutageDefault && world.maxOutageMs !== undefined))
    return world
  const maxOutageMs = maxOutageMsOf(options)
  return maxOutageMs === world.maxOutageMs ? world : { ...world, maxOutageMs, isMaxOutageDefault }
}

function maxOutageMsOf({ maxOutage = '30s' }: OpenOptions): number | undefined {
  if (maxOutage === 0) return undefined
  const ms = durationArgument('maxOutage', maxOutage, 1_000)
  if (ms > 3_600_000) throw invalidArgument('maxOutage', maxOutage, 'at most 1h')
  return ms
}

/** A simulated process keeps its own logger, since a real one does real I/O. */
function applicationWorld(world: World, { logger }: OpenOptions): World {
  // Failures are tracked by logger, so the blocks must share the engine's logger.
  return logger === undefined || logger === Reflect.get(world.logger, 'given') || world.isSimulated === true
    ? world
    : { ...world, logger: applicationLogger(logger) }
}

function maxStallMsOf({ maxStall }: OpenOptions): number | undefined {
  return maxStall === undefined ? undefined : durationArgument('maxStall', maxStall, 1)
}
