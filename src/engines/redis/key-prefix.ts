import { createHash } from 'node:crypto'
import type { World } from '../../core/contracts/world.ts'
import { untilReady } from '../until-ready.ts'
import type { FoundServer } from './find-server.ts'
import type { RedisOptions } from './library.ts'
import { Link } from './link.ts'
import type { CheckedOptions } from './options.ts'
import { defaultName, type Place, placeOf } from './place.ts'
import { redisError, replyCodeOf } from './redis-errors.ts'

type Presence = 'present' | 'absent' | 'forbidden'

const presenceScript = `if not (redis.acl_check_cmd('PUBLISH', ARGV[1], '') and redis.acl_check_cmd('HSET', KEYS[1], '', '')) then return 'forbidden' end
return redis.call('HEXISTS', KEYS[1], 'id') == 1 and 'present' or 'absent'`

/**
 * Chooses the store for a client that may have ioredis's `keyPrefix`. The prefix names a new store. Releases up to 0.2
 * ignored it, so an existing default store stays in use, with a warning.
 */
export async function choosePlace(
  world: World,
  options: CheckedOptions,
  server: FoundServer,
): Promise<Place> {
  const { source, place, isNamed } = options
  const given = 'client' in source ? source.client.options : source.config
  const ofNodes = given?.['redisOptions'] as RedisOptions | undefined
  const keyPrefix = ((given?.['keyPrefix'] || ofNodes?.['keyPrefix'] || '') as string | Buffer).toString()
  if (keyPrefix === '') return place
  const own = placeOf(storeNameOf(keyPrefix))
  const advice = `set Althing's prefix option to '${own.name}' to keep this client's data separate, or to '${place.name}' to share it`
  const ignoring = (reason: string): Place => {
    const message = `the Redis client's keyPrefix is ignored because ${reason}, so clients with different keyPrefix values share the same Althing data`
    world.logger.log('warn', message, { keyPrefix, store: place.name, advice })
    return place
  }
  if (isNamed)
    return place.name === own.name || place.name.includes(keyPrefix.replace(/:$/, ''))
      ? place
      : ignoring("Althing's own prefix option is set")
  const [ofOwn, ofDefault] = await presenceOf(world, options, server, [own, place])
  if (ofOwn === 'forbidden') return ignoring(`this client may not use the store '${own.name}'`)
  if (ofDefault !== 'present') return own
  if (ofOwn === 'absent') return ignoring(`the store '${place.name}' already exists`)
  world.logger.log(
    'warn',
    "this Redis server has two Althing stores: one under this client's keyPrefix, which is used, and the default one, whose data this client does not see",
    {
      keyPrefix,
      store: own.name,
      advice,
    },
  )
  return own
}

/** Stored data depends on these names: never change them. */
function storeNameOf(keyPrefix: string): string {
  const plain = keyPrefix.replace(/[^\w.:-]/g, '').slice(0, 40)
  if (plain === keyPrefix) return keyPrefix + defaultName
  return `${plain}${defaultName}-${createHash('sha256').update(keyPrefix).digest('hex').slice(0, 12)}`
}

function presenceOf(
  world: World,
  { timeoutMs }: CheckedOptions,
  { factory }: FoundServer,
  places: readonly Place[],
): Promise<readonly Presence[]> {
  return untilReady(world, timeoutMs, redisError, async () => {
    const link = new Link(world, factory(), timeoutMs / 2)
    try {
      await link.connect()
      return await Promise.all(places.map((place) => lookUp(link, place)))
    } finally {
      link.abandon(new Error('the connection to Redis was closed'))
    }
  })
}

async function lookUp(link: Link, { keys, channel }: Place): Promise<Presence> {
  try {
    return String(await link.command('eval', [presenceScript, '1', keys[0] as string, channel])) as Presence
  } catch (error) {
    // MOVED: the client reaches only one node of a Cluster.
    if (['NOPERM', 'MOVED'].includes(replyCodeOf(error) ?? '')) return 'forbidden'
    throw error
  }
}
