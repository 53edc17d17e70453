// Chooses the store for an application's own `ioredis` client. The client's `keyPrefix`, URL or `SELECT` can name a
// store or a database. They must lead where the same URL would, or be refused.
import { createHash } from 'node:crypto'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { untilReady } from '../until-ready.ts'
import type { FoundServer } from './find-server.ts'
import type { RedisClient, RedisOptions } from './library.ts'
import { type Link, withLink } from './link.ts'
import type { CheckedOptions } from './options.ts'
import { defaultName, type Place, placeOf } from './place.ts'
import { isOutOfReach } from './other-stores.ts'
import { redisError, replyCodeOf } from './redis-errors.ts'

/** `ioredis` remembers the last `SELECT` here. */
type SelectingClient = RedisClient & { readonly condition?: { readonly select?: number | string } | null }

type Presence = 'present' | 'absent' | 'forbidden'

const presenceScript = `if redis.acl_check_cmd and not (redis.acl_check_cmd('PUBLISH', ARGV[1], '') and redis.acl_check_cmd('HSET', KEYS[1], '', '')) then return 'forbidden' end
return redis.call('HEXISTS', KEYS[1], 'id') == 1 and 'present' or 'absent'`

/** Returns the store to use. An existing store that may hold the client's data wins. If two may, throws `conflict`. */
export async function choosePlace(
  world: World,
  options: CheckedOptions,
  { factory }: FoundServer,
): Promise<Place> {
  const { keyPrefix, urlPrefix, selected } = settingsOf(options)
  if (keyPrefix === '' && (urlPrefix ?? selected) === undefined) return options.place
  const choose = async (link: Link): Promise<Place> => {
    let place = keyPrefix === '' ? options.place : await byKeyPrefix(world, link, options, keyPrefix)
    if (urlPrefix !== undefined) place = await byUrlPrefix(world, link, place, placeOf(urlPrefix))
    if (selected !== undefined) await checkSelected(world, link, place, selected)
    return place
  }
  const { timeoutMs } = options
  return await untilReady(world, timeoutMs, redisError, () =>
    withLink(world, factory(), timeoutMs / 2, choose),
  )
}

/** Applies the choice. A store that the client's own URL names counts as chosen by name. */
export function placed(options: CheckedOptions, place: Place): CheckedOptions {
  return { ...options, place, isNamed: options.isNamed || settingsOf(options).urlPrefix === place.name }
}

/** The store that the client's `keyPrefix` names, whether or not it is used. */
export function storeOfKeyPrefix(options: CheckedOptions): string | undefined {
  const { keyPrefix } = settingsOf(options)
  return keyPrefix === '' ? undefined : storeNameOf(keyPrefix)
}

/**
 * A `keyPrefix` names a store of its own. But if only the default store exists, the first `keyPrefix` to arrive
 * shares it, unless that store has recorded that its clients use none.
 */
async function byKeyPrefix(
  { logger }: World,
  link: Link,
  { place, isNamed }: CheckedOptions,
  keyPrefix: string,
): Promise<Place> {
  const ownStore = placeOf(storeNameOf(keyPrefix))
  const advice = `set Althing's prefix option to '${ownStore.name}' to keep this client's data separate, or to '${place.name}' to share it`
  const ignoring = (reason: string): Place => {
    const message = `the Redis client's keyPrefix is ignored because ${reason}, so it shares Althing's data with other clients`
    logger.log('warn', message, { keyPrefix, store: place.name, advice })
    return place
  }
  if (isNamed)
    return place.name === ownStore.name || place.name.includes(keyPrefix.replace(/:$/, ''))
      ? place
      : ignoring("Althing's own prefix option is set")
  const [ownPresence, defaultPresence] = await Promise.all([lookUp(link, ownStore), lookUp(link, place)])
  if (ownPresence === 'forbidden') return ignoring(`this client may not use the store '${ownStore.name}'`)
  if (ownPresence === 'present' || defaultPresence !== 'present') return ownStore
  const meta = place.keys[0] as string
  await link.command('hsetnx', [meta, 'keyPrefix', keyPrefix]).catch((error: unknown) => {
    // A full or read-only server can still be opened.
    if (replyCodeOf(error) === undefined) throw error
  })
  const first = String((await link.command('hget', [meta, 'keyPrefix'])) ?? keyPrefix)
  if (first === keyPrefix) return ignoring(`the store '${place.name}' already exists`)
  const others = first === '' ? 'without a keyPrefix' : `with the keyPrefix '${first}'`
  throw conflict(`clients ${others} use the store '${place.name}', and this one has '${keyPrefix}'`, advice)
}

async function byUrlPrefix({ logger }: World, link: Link, usual: Place, named: Place): Promise<Place> {
  if (usual.name === named.name || (await lookUp(link, usual)) !== 'present') return named
  const problem = `the Redis client's URL has prefix=${named.name}, but the store '${usual.name}' exists`
  const advice = "choose one for all processes with Althing's prefix option, as in open({ client, prefix })"
  if ((await lookUp(link, named)) === 'present') throw conflict(`${problem} too`, advice)
  logger.log('warn', `${problem}, and stays in use`, { advice })
  return usual
}

/** Checks a client that has run `SELECT`. Althing's own connections can follow only the client's `db` option. */
async function checkSelected({ logger }: World, link: Link, place: Place, selected: number): Promise<void> {
  const problem = `Althing cannot follow the Redis client's SELECT ${selected}`
  const advice = "pass a client whose db option names the store's database"
  const isInUse = (await lookUp(link, place)) === 'present'
  await link.command('select', [String(selected)])
  if (!isInUse || (await lookUp(link, place)) === 'present') throw conflict(problem, advice)
  logger.log('warn', `${problem}, so its store stays in the database of its db option`, { advice })
}

function conflict(problem: string, advice: string): AlthingError {
  return refusal('conflict', `${problem}; ${advice}`, { field: 'prefix' })
}

/** Reads the client's settings that name a store or database. `selected` is set only if it differs from `db`. */
function settingsOf({ source, isNamed }: CheckedOptions) {
  const client = 'client' in source ? (source.client as SelectingClient) : undefined
  const given = 'client' in source ? source.client.options : source.config
  const ofNodes = given?.['redisOptions'] as RedisOptions | undefined
  const { prefix, db = 0 } = client?.options ?? {}
  const selected = Number(client?.condition?.select ?? db)
  return {
    keyPrefix: ((given?.['keyPrefix'] || ofNodes?.['keyPrefix'] || '') as string | Buffer).toString(),
    urlPrefix: !isNamed && typeof prefix === 'string' ? prefix : undefined,
    selected: selected === Number(db) ? undefined : selected,
  }
}

/** Stored data depends on these names, so they must never change. */
function storeNameOf(keyPrefix: string): string {
  const plain = keyPrefix.replace(/[^\w.:-]/g, '').slice(0, 40)
  if (plain === keyPrefix) return keyPrefix + defaultName
  return `${plain}${defaultName}-${createHash('sha256').update(keyPrefix).digest('hex').slice(0, 12)}`
}

async function lookUp(link: Link, { keys, channel }: Place): Promise<Presence> {
  try {
    return String(await link.command('eval', [presenceScript, '1', keys[0] as string, channel])) as Presence
  } catch (error) {
    if (isOutOfReach(error)) return 'forbidden'
    throw error
  }
}
