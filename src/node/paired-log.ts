import { withoutCredentials } from '../base/url-text.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { assertKnownOptions } from '../contracts/known-options.ts'
import type { Log } from '../contracts/log.ts'
import type { ClientSecurity } from './client-security.ts'
import { pemContentsOf } from './nats-security.ts'
import { engineKindOf, type EngineOptions, isKafkaUrl, quietWorld, timeoutMsOf } from './open-engine.ts'

/** Where topics are kept, with the login for that server. The store's own login is never shown to it. */
export interface LogPlace extends ClientSecurity {
  readonly url: string
}

/** A server that keeps the topics for a store on another. */
export interface PairedLog {
  openLog(): Promise<Log>
  /** After its logs. */
  close(): Promise<void>
}

const form =
  "'kafka://HOST:PORT,HOST:PORT', 'redis://HOST:PORT', 'nats://HOST:PORT,HOST:PORT' or 'althing://HOST:PORT,HOST:PORT'"

/** Connects, so that a wrong address or login shows at once. Rejects as `open` does. */
export async function openPairedLog(
  given: string | LogPlace,
  { world, timeout, awaitStore }: EngineOptions,
): Promise<PairedLog> {
  const place = typeof given === 'object' && given !== null ? given : { url: given }
  assertKnownOptions(place, ['url', 'token', 'user', 'password', 'secret', 'tls'])
  const { url, ...security } = place
  const options = { ...security, world, timeout, awaitStore }
  if (typeof url !== 'string') throw invalidArgument('log', url, form)
  if (isKafkaUrl(url)) return await pairKafka(url, options)
  if (!/^(althing|nats|rediss?|valkeys?):/.test(url))
    throw invalidArgument('log', withoutCredentials(url), form)
  const { store } = await engineKindOf(url).open(url, options)
  return { openLog: () => store.openLog?.() as Promise<Log>, close: () => store.close() }
}

async function pairKafka(url: string, options: EngineOptions): Promise<PairedLog> {
  const { user, password, tls, world = quietWorld('.') } = options
  for (const field of ['token', 'secret'] as const)
    if (options[field] !== undefined)
      throw invalidArgument(`log.${field}`, 'given', 'absent: Kafka takes user, password and tls')
  if ((user === undefined) !== (password === undefined))
    throw invalidArgument(
      'log.password',
      user === undefined ? 'given' : 'absent',
      'given together with log.user',
    )
  const settings = {
    url,
    timeoutMs: timeoutMsOf(options),
    credentials: user === undefined || password === undefined ? undefined : { user, password },
    tls: tls && {
      ...pemContentsOf(tls),
      ...(tls.serverName !== undefined && { servername: tls.serverName }),
    },
  }
  const { openKafkaLog } = await import('../engines/kafka/open-kafka-log.ts')
  const openLog = (): Promise<Log> => openKafkaLog(world, settings)
  await (await openLog()).close()
  return { openLog, close: () => Promise.resolve() }
}
