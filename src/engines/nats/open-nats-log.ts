import { withDefaults } from '../../core/base/with-defaults.ts'
import { isIpAddress, parseHostPort } from '../../core/contracts/address.ts'
import { withOutcome, refusal } from '../../core/contracts/errors.ts'
import type { StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { addressCheck } from '../address-check.ts'
import { type Pems, rotatedPems } from '../open/rotated-pems.ts'
import { untilReady } from '../until-ready.ts'
import { natsCapabilities, minPayloadBytes, skipsSync } from './nats-capabilities.ts'
import { checkFlowControl } from './flow-control.ts'
import { natsError } from './nats-errors.ts'
import {
  loadJetStream,
  loadTransport,
  type NatsConnection,
  type NatsConnectionOptions,
} from './nats-library.ts'
import { NatsLog } from './nats-log.ts'
import type { CheckedNatsOptions } from './nats-options.ts'
import { prepareStreams } from './nats-streams.ts'
import type { NatsAccess } from '../engine-adapters.ts'

/** An open log, with the guarantees of its servers. */
export interface OpenedNatsLog {
  readonly log: NatsLog
  readonly connection: NatsConnection
  readonly capabilities: StoreCapabilities
  readonly ownsConnection: boolean
  /** The access that topics share with the store. */
  readonly access: NatsAccess
}

const requestMs = 2_000

/** These settings notice a lost connection within seconds, and reconnect for as long as the store is open. */
const connectionDefaults = {
  name: 'althing',
  maxReconnectAttempts: -1,
  // Otherwise two refusals in a row, as while a token is renewed, would end the connection for good.
  ignoreAuthErrorAbort: true,
  reconnectTimeWait: 100,
  reconnectJitter: 200,
  pingInterval: 2_000,
  maxPingOut: 2,
  noAsyncTraces: true,
}

/** Connects, and creates the missing streams. Rejects like `openNatsStore`, with outcome `none`. */
export async function openNatsLog(world: World, checked: CheckedNatsOptions): Promise<OpenedNatsLog> {
  const library = await loadJetStream()
  const ownsConnection = 'connect' in checked.source
  const connection = await connectionOf(world, checked)
  try {
    const { streams, domain, timeoutMs } = checked
    assertPayload(connection)
    const options = { timeout: requestMs, domain }
    const manager = await library.jetstreamManager(connection, { ...options, checkAPI: false })
    const { config } = await untilReady(world, timeoutMs, natsError, async () => {
      await checkFlowControl(world, connection, streams.log)
      return await prepareStreams(manager, streams, checked)
    })
    const client = library.jetstream(connection, options)
    const log = new NatsLog({ world, connection, client, manager, streams, ownsConnection })
    const syncAlways = checked.syncAlways && !skipsSync(config)
    const capabilities = natsCapabilities(log.messageBytesMax, { syncAlways, replicas: config.num_replicas })
    const access: NatsAccess = {
      ...{ world, connection, client, manager, store: streams.store, replicas: config.num_replicas },
      lost: () => log.lost,
      attempt: (request) => log.attempt(request),
    }
    return { log, connection, capabilities, ownsConnection, access }
  } catch (error) {
    if (ownsConnection && !connection.isClosed()) await connection.close().catch(() => undefined)
    throw withOutcome(natsError(error), 'none')
  }
}

async function connectionOf(
  world: World,
  { source, timeoutMs }: CheckedNatsOptions,
): Promise<NatsConnection> {
  if ('connection' in source) return source.connection
  const { connect } = await loadTransport()
  const settings: NatsConnectionOptions = withDefaults(connectionDefaults, source.connect)
  const servers = [settings['servers'] ?? 'its usual address'].flat().map(withoutLogin)
  const secured = { ...settings, ...tlsOf(settings['tls'], servers) }
  const tls = rotating(secured['tls'] as Pems | undefined)
  return await untilReady(world, timeoutMs, natsError, async (leftMs) => {
    try {
      const timeout = Math.max(1, Math.min(leftMs, requestMs))
      const connection = await connect({ ...secured, ...tls, timeout })
      // The library keeps this timeout for every reconnection, however little time was left for the first.
      Object.assign(connection.options ?? {}, { timeout: requestMs })
      return connection
    } catch (error) {
      throw natsError(error, servers.join(', '))
    }
  })
}

/** Adds a check for IP addresses, whose certificates the library would compare only with the name `localhost`. */
function tlsOf(tls: unknown, servers: readonly string[]): NatsConnectionOptions {
  if (typeof tls !== 'object' || tls === null || 'servername' in tls || 'host' in tls) return {}
  const hosts = servers.map((server) => parseHostPort(server)?.host ?? server)
  if (hosts.some((host) => host.includes('/') || !isIpAddress(host))) return {}
  return { tls: { checkServerIdentity: addressCheck(hosts, 'localhost'), ...tls } }
}

/** Makes the certificates reload: the library reads these fields for each connection. */
function rotating(first: Pems | undefined): NatsConnectionOptions {
  if (first?.files === undefined) return {}
  const tls = { ...first }
  for (const name of ['ca', 'cert', 'key'] as const)
    Object.defineProperty(tls, name, { get: () => rotatedPems(first)[name] })
  return { tls }
}

function assertPayload({ info }: NatsConnection): void {
  const payloadBytes = info?.max_payload ?? 0
  if (payloadBytes >= minPayloadBytes) return
  throw refusal(
    'incompatible-peer',
    `the server takes messages of at most ${payloadBytes} bytes (max_payload), but ${minPayloadBytes} are needed`,
    { payloadBytes, minPayloadBytes },
  )
}

/** Strips the credentials that an address may contain, so that it can be shown. */
function withoutLogin(server: unknown): string {
  return String(server).replace(/.*@/s, '')
}
