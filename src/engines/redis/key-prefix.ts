import { createHash } from 'node:crypto'
import type { World } from '../../core/contracts/world.ts'
import { untilReady } from '../until-ready.ts'
import type { FoundServer } from './find-server.ts'
import type { RedisClient, RedisOptions } from './library.ts'
import { Link } from './link.ts'
import type { CheckedOptions } from './options.ts'
import { defaultName, type Place, placeOf } from './place.ts'
import { isOutOfReach } from './other-stores.ts'
import { redisError } from './redis-errors.ts'

/** `ioredis` remembers the last `SELECT` here. */
type SelectingClient = RedisClient & { readonly condition?: { readonly select?: number | string } | null }

type Presence = 'present' | 'absent' | 'forbidden'

const presenceScript = `if redis.acl_check_cmd and not (redis.acl_check_cmd('PUBLISH', ARGV[1], '') and redis.acl_check_cmd('HSET', KEYS[1], '', '')) then return 'forbidden' end
return redis.call('HEXISTS', KEYS[1], 'id') == 1 and 'present' or 'absent'`

/**
 * Chooses the store for a client that may have ioredis's `keyPrefix`. The prefix names a new store. If only the
 * default store exists, the client's data may be there, so it stays in use, with a warning.
 */
export async function choosePlace(
  world: World,
  options: CheckedOptions,
  server: FoundServer,
): Promise<Place> {
  const { place, isNamed } = options
  const keyPrefix = keyPrefixOf(options)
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
  if (ofOwn === 'present') return own
  return ofDefault === 'present' ? ignoring(`the store '${place.name}' already exists`) : own
}

/** The store that the client's `keyPrefix` names, whether or not it is used. */
export function storeOfKeyPrefix(options: CheckedOptions): string | undefined {
  const keyPrefix = keyPrefixOf(options)
  return keyPrefix === '' ? undefined : storeNameOf(keyPrefix)
}

/** Warns of an `ioredis` client that seems to be in another store or database than Althing will be. */
export function warnOfClientSettings(
  { logger }: World,
  { source, isNamed }: CheckedOptions,
  place: Place,
): void {
  if (!('client' in source)) return
  const { options: { prefix, db = 0 } = {}, condition } = source.client as SelectingClient
  const warn = (setting: string, advice: string): void =>
    logger.log(
      'warn',
      `${setting} has no effect on Althing, so this process shares nothing with those that open it by URL`,
      { store: place.name, database: db, advice },
    )
  if (!isNamed && typeof prefix === 'string' && prefix !== place.name)
    warn(`the store ?prefix=${prefix} in the Redis client's URL`, "set Althing's prefix option")
  if (condition?.select !== undefined && Number(condition.select) !== Number(db))
    warn(
      `the database that the Redis client chose with SELECT ${condition.select}`,
      "set the client's db option",
    )
}

function keyPrefixOf({ source }: CheckedOptions): string {
  const given = 'client' in source ? source.client.options : source.config
  const ofNodes = given?.['redisOptions'] as RedisOptions | undefined
  return ((given?.['keyPrefix'] || ofNodes?.['keyPrefix'] || '') as string | Buffer).toString()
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
    if (isOutOfReach(error)) return 'forbidden'
    throw error
  }
}
