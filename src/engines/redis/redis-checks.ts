// The checks of `althing doctor` for a Redis server: durability, memory, plain keys and other stores.
import type { World } from '../../core/contracts/world.ts'
import type { CheckServer, ServerCheck } from '../server-checks.ts'
import { findServer, type FoundServer } from './find-server.ts'
import { withLink } from './link.ts'
import { connectRedis } from './open-redis-store.ts'
import { type CheckedOptions, checkOptions } from './options.ts'
import { findOtherStores, splitWarning } from './other-stores.ts'
import { redisError } from './redis-errors.ts'
import { weaknessesOf } from './server-settings.ts'

export const plugin: CheckServer = async (url, world, isThorough = false) => {
  const options = checkOptions({ url })
  const server = await findServer(world, options)
  const { product, service, mode, hasMemoryLimit } = server.settings
  const warnings = weaknessesOf(server.settings, server).map((each) => ({ ...each, isCause: true }))
  const warn = (message: string, advice: string) => warnings.push({ message, advice, isCause: false })
  if (hasMemoryLimit === false)
    warn(
      'the server has no memory limit, so Redis can grow until the operating system kills it',
      "set 'maxmemory' below the machine's memory",
    )
  const store = await connectRedis(
    world,
    { url, prefix: options.place.name, keepRevisions: 0, keepMs: 0 },
    {},
  )
  await store.close()
  const restart = "stop all clients, and open the store once with '?plainKeys=true'"
  if (store.plainKeys === undefined)
    warn(
      'caches, rate limits and web sessions are stored as versioned keys, which is slower than plain Redis keys',
      `upgrade and ${restart}`,
    )
  else if (mode === 'cluster' && store.plainKeys.partitions === 1)
    warn(
      'all keys are in one Redis Cluster slot, so one node serves them all',
      'to spread caches, rate limits and web sessions over the nodes, grant the Redis user the Cluster permissions in docs/engines/redis.md. Then create a store with a new prefix, because an existing store keeps its slot',
    )
  return [
    {
      severity: 'ok',
      message: `${product}${service === undefined ? '' : ` on ${service}`}, ${server.config?.['sentinels'] === undefined ? mode : 'behind Sentinel'}`,
    },
    ...warnings.map((each): ServerCheck => ({ severity: 'warning', ...each })),
    ...(await otherStores(world, options, server, isThorough)),
  ]
}

async function otherStores(
  world: World,
  { place, isNamed, timeoutMs }: CheckedOptions,
  { factory, settings }: FoundServer,
  isThorough: boolean,
): Promise<ServerCheck[]> {
  const mayScan = isThorough && settings.mode !== 'cluster'
  const finding = withLink(world, factory(), timeoutMs / 2, (link) =>
    findOtherStores(link, place.name, mayScan),
  )
  const { others, isRegistered } = await finding.catch((error: unknown) => Promise.reject(redisError(error)))
  if (others.length === 0) return []
  const { message, advice } = splitWarning(place.name, others)
  // A client that names its store has chosen to be separate, unless others reach that store by their `keyPrefix`.
  if (isNamed && !isRegistered) return [{ severity: 'ok', message }]
  return [{ severity: 'warning', message, advice, isAdvisory: true }]
}
