import { decorated } from '../../../core/base/decorated.ts'
import { withoutCredentials } from '../../../core/base/url-text.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Log } from '../../../core/contracts/log.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { type ClientSecurity, pemContentsOf } from '../../../engines/open/client-security.ts'
import { natsSecurityOf } from '../../../engines/open/nats-security.ts'
import {
  engineKindOf,
  type EngineOptions,
  isKafkaUrl,
  quietWorld,
  simulatedPlaceOf,
  timeoutMsOf,
} from '../../../engines/open/open-engine.ts'
import { shardAdapters } from '../../shards/adapters/shard-adapters.ts'
import { storeNotes } from './store-notes.ts'
import { topicAdapters } from './topic-adapters.ts'

/**
 * The server that stores topics, and its credentials. Credentials from environment variables are sent only to
 * an Althing cluster.
 */
export interface LogPlace extends ClientSecurity {
  /** The server's `kafka://`, `redis://`, `nats://` or `althing://` URL. */
  readonly url: string
}

/** Topic storage that is separate from the store's own engine. */
export interface PairedLog {
  /** Opens the log that is paired with the store. */
  openLog(): Promise<Log>
  /** Closes the connection. Close everything that was opened from it first. */
  close(): Promise<void>
}

const logins = ['token', 'user', 'password', 'secret', 'tls'] as const
const urlFormats =
  "'kafka://HOST:PORT,HOST:PORT', 'redis://HOST:PORT', 'nats://HOST:PORT,HOST:PORT' or 'althing://HOST:PORT,HOST:PORT'"

/** Opens the server of `open`'s `log` option. It connects, so that a wrong address or login fails at once. */
export async function openPairedLog(
  given: string | LogPlace,
  { world, timeout, awaitStore, logger }: EngineOptions,
): Promise<PairedLog> {
  const place = typeof given === 'object' && given !== null ? given : { url: given }
  assertKnownOptions(place, ['url', ...logins])
  const { url, ...security } = place
  const options = { ...security, world, timeout, awaitStore, logger }
  if (typeof url !== 'string') throw invalidArgument('log', url, urlFormats)
  const paired = await logAt(url, options)
  const addresses = url
    .replace(/^\w+:\/\/([^?]*@)?|\?.*/g, '')
    .split(',')
    .sort()
    .join()
  const engine = /^(althing|kafka|nats)/.exec(url)?.[0] ?? 'redis'
  return {
    openLog: async () =>
      decorated(await paired.openLog(), { place: addresses, engine, notes: paired.notes?.bind(paired) }),
    close: () => paired.close(),
  }
}

async function logAt(url: string, options: EngineOptions): Promise<PairedLog & Pick<Log, 'notes'>> {
  if (isKafkaUrl(url) && simulatedPlaceOf(options) === undefined) return await pairKafka(url, options)
  if (!/^(althing|kafkas?|nats|rediss?|valkeys?):/.test(url))
    throw invalidArgument('log', withoutCredentials(url), urlFormats)
  const store = await storeAt(url, options)
  const notes = (id: string) => storeNotes(store, id)
  return { openLog: () => store.openLog?.() as Promise<Log>, notes, close: () => store.close() }
}

/** Opens the store whose log serves the topics. NATS gets no login from the environment, which is meant for others. */
async function storeAt(url: string, options: EngineOptions): Promise<Store> {
  const simulated = simulatedPlaceOf(options)
  if (simulated !== undefined && /^(kafka|nats)/.test(url))
    return await simulated.openStore(url, { timeoutMs: timeoutMsOf(options) })
  if (url.startsWith('nats:')) {
    const settings = { url, timeoutMs: timeoutMsOf(options), connect: natsSecurityOf(url, options, {}) }
    const { connectNats } = await import('../../../engines/nats/open-nats-store.ts')
    const world = options.world ?? quietWorld('.', { logger: options.logger })
    return await connectNats(world, settings, topicAdapters)
  }
  if (!url.startsWith('althing:')) refuseFields(options, logins, 'Redis takes its login in the URL')
  return (await engineKindOf(url).open(url, options, { ...topicAdapters, ...shardAdapters })).store
}

function refuseFields(options: ClientSecurity, fields: readonly (keyof ClientSecurity)[], why: string): void {
  const field = fields.find((each) => options[each] !== undefined)
  if (field !== undefined) throw invalidArgument(`log.${field}`, 'given', `absent: ${why}`)
}

async function pairKafka(url: string, options: EngineOptions): Promise<PairedLog> {
  const { user, password, tls, world = quietWorld('.', { logger: options.logger }) } = options
  refuseFields(options, ['token', 'secret'], 'Kafka takes user, password and tls')
  const actual = user === undefined ? 'given' : 'absent'
  if ((user === undefined) !== (password === undefined))
    throw invalidArgument('log.password', actual, 'given together with log.user')
  const settings = {
    url,
    timeoutMs: timeoutMsOf(options),
    credentials: user === undefined || password === undefined ? undefined : { user, password },
    // Each connection reads the files again, since certificates are renewed in place.
    get tls() {
      return (
        tls && { ...pemContentsOf(tls), ...(tls.serverName !== undefined && { servername: tls.serverName }) }
      )
    },
  }
  const { openKafkaLog } = await import('./kafka/open-kafka-log.ts')
  const openLog = (): Promise<Log> => openKafkaLog(world, settings)
  await (await openLog()).close()
  return { openLog, close: () => Promise.resolve() }
}
