// A store that is not open yet. It has the features of its kind of engine, and its calls fail as in an outage.
import { closedError } from '../../cluster/store/command-store.ts'
import { withDeadline } from '../../cluster/store/deadline.ts'
import type { EngineControl } from '../../core/contracts/engine-control.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { PlainKeys } from '../../core/contracts/plain-keys.ts'
import type { HealthSlot } from '../../core/contracts/store-health.ts'
import type { Broadcast, CallOptions, Store, Watch, WatchRequest } from '../../core/contracts/store.ts'
import { WaitLimit, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { etcdCapabilities } from '../etcd/etcd-capabilities.ts'
import { serverHostsOf } from '../redis/server-hosts.ts'
import type { Source } from './own-client.ts'

export interface Opening {
  readonly scheme: string
  readonly source: string | Source
  readonly world: World
  readonly timeoutMs: number
  readonly opened: PromiseWithResolvers<Store>
  readonly closing: AbortController
  readonly slot: HealthSlot & Required<Pick<HealthSlot, 'whyDown'>>
  /** Each throws if the real store is not as a block has assumed. */
  readonly checks: ((store: Store) => void)[]
  store?: Store
}

const everyEngine = [
  'range',
  'txn',
  'grantLease',
  'keepLeaseAlive',
  'revokeLease',
  'leases',
  'compact',
] as const
/** The further methods that each engine's store and its `control` have. */
const features: Readonly<Record<string, { store: (keyof Store)[]; control: (keyof EngineControl)[] }>> = {
  postgresql: {
    store: ['openLog', 'openJobs', 'openBlobs', 'incarnation'],
    control: ['incarnation', 'serverRuns', 'hasLost', 'runFormat'],
  },
  redis: { store: ['openLog', 'openJobs'], control: ['serverRuns', 'hasLost'] },
  nats: { store: ['openLog'], control: [] },
}

export function standInStore(opening: Opening): Store {
  const { scheme, source, slot, checks } = opening
  const { store: offered = [], control: controls = [] } = features[scheme] ?? {}
  const { limits: _limits, leaseTtlStepMs: _step, watchProgressMsMin: _progress, ...usual } = etcdCapabilities
  const whenOpen = (check: (store: Store) => void): void => void checks.push(check)
  const control = standIn<EngineControl>(opening, (store) => store.control, controls, {
    healthSlot: slot,
    whenOpen,
  })
  const broadcast = standIn<Broadcast>(opening, (store) => store.broadcast, ['send', 'listen'], {})
  const plainKeys = standInPlainKeys(opening)
  const hasPlainKeys =
    scheme === 'redis' && !/[?&]plainKeys=false/.test(typeof source === 'string' ? source : '')
  return standIn<Store>(opening, (store) => store, [...everyEngine, ...offered], {
    capabilities: { ...(scheme === 'etcd' ? etcdCapabilities : usual), leaseSurvivesFailover: true },
    control,
    broadcast: scheme === 'etcd' ? undefined : broadcast,
    serverHosts: hostsOf(source),
    borrowed:
      typeof source === 'object' && 'pool' in source
        ? { connection: source.pool, closers: ['end'] }
        : undefined,
    get plainKeys() {
      if (hasPlainKeys && !checks.includes(assertPlainKeys)) checks.push(assertPlainKeys)
      return hasPlainKeys ? plainKeys : undefined
    },
    watch: (request) => laterWatch(opening, request),
    async close() {
      opening.closing.abort(closedError('none'))
      await opening.store?.close()
    },
  })
}

/**
 * Returns a proxy for one part of the store. Until the store is open, the proxy has the members of `meanwhile`, and
 * its `methods` wait for the opening. From then on it forwards everything to the real part.
 */
function standIn<Part extends object>(
  opening: Opening,
  partOf: (store: Store) => Part | undefined,
  methods: readonly (keyof Part)[],
  meanwhile: Partial<Part>,
): Part {
  const member = (store: Store, name: PropertyKey): unknown => {
    const part = partOf(store) as Part
    const value: unknown = Reflect.get(part, name)
    return typeof value === 'function' ? value.bind(part) : value
  }
  return new Proxy(meanwhile as Part, {
    get(_, name) {
      if (opening.store !== undefined) return member(opening.store, name)
      if (!methods.includes(name as keyof Part)) return Reflect.get(meanwhile, name)
      return async (...given: unknown[]) => {
        const store = await whenReady(opening, Object(given.at(-1)) as CallOptions)
        return await (member(store, name) as (...given: unknown[]) => unknown)(...given)
      }
    },
  })
}

function whenReady(
  { world, slot, opened, closing, timeoutMs }: Opening,
  options: CallOptions,
): Promise<Store> {
  if (closing.signal.aborted) return Promise.reject(closedError('none'))
  const limit = new AbortController()
  const bound = {
    timeoutMs: options.timeoutMs ?? timeoutMs,
    health: slot.health,
    outcome: () => 'none' as const,
    lastError: () => slot.whyDown.error,
    abandoned: () => limit.abort(),
  }
  return withDeadline(world, options, bound, ({ resolve, reject }) => {
    const waiting = untilAborted(opened.promise, limit.signal)
    untilAborted(waiting, closing.signal, ({ reason }) => reason).then(resolve, reject)
  })
}

function laterWatch({ opened, closing }: Opening, request: WatchRequest): Watch {
  const ended = new AbortController()
  let watch: Watch | undefined
  return {
    close: () => (watch === undefined ? ended.abort() : watch.close()),
    async *[Symbol.asyncIterator]() {
      const limit = new WaitLimit().endWith(request.signal).endWith(ended.signal).endWith(closing.signal)
      const store = await limit.race(opened.promise).catch(() => undefined)
      limit.dispose()
      if (closing.signal.aborted) throw closedError()
      if (store !== undefined && !ended.signal.aborted) yield* (watch ??= store.watch(request))
    },
  }
}

/** Only the server knows the number of partitions. Until then a key is in partition -1, and its call is not sent. */
function standInPlainKeys(opening: Opening): PlainKeys {
  const real = async (options: CallOptions = {}) => (await whenReady(opening, options)).plainKeys as PlainKeys
  const keys = standIn<PlainKeys>(
    opening,
    (store) => store.plainKeys,
    ['get', 'write', 'members', 'hasMember', 'take', 'heads'],
    {
      partitions: 1,
      mayEvict: false,
      partitionOf: () => -1,
      async *scan(prefix, options, onMore) {
        yield* (await real(options)).scan(prefix, options, onMore)
      },
      listen(events) {
        let stop: (() => void) | undefined
        void opening.opened.promise.then(() => (stop ??= keys.listen(events)))
        return () => (stop ??= () => {})()
      },
    },
  )
  return keys
}

function assertPlainKeys(store: Store): void {
  if (store.plainKeys !== undefined) return
  const message =
    'this Redis store has no plain keys: add ?plainKeys=false to its URL, and restart this process'
  throw refusal('incompatible-peer', message)
}

function hostsOf(source: string | Source): string[] {
  if (typeof source === 'string') {
    const seeds = /\/\/(?:.*@)?([^/?]*)/.exec(source)?.[1]?.split(',')
    return serverHostsOf({ seeds, source: {} } as never)
  }
  if ('client' in source) return serverHostsOf({ source } as never)
  const { connectionString, host } = Object(source.pool.options) as Record<string, string | undefined>
  return hostsOf(connectionString ?? `//${host ?? 'localhost'}`)
}
