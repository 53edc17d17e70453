import { Hono } from 'hono'
import { errorText } from '../../../core/base/error-text.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Registration } from '../../discovery/discovery-types.ts'
import { gatewayMetrics } from '../server/gateway-metrics.ts'
import { metricsText } from '../../../core/metrics/metrics-text.ts'
import { createGateway, type Gateway, type GatewayOptions, type RoutedGatewayOptions } from '../gateway.ts'
import type { GatewayRule } from '../rules/gateway-rule.ts'
import { expandHome } from '../../../world/home-folder.ts'
import { NodeHttpProxyHost } from '../adapters/http-proxy.ts'
import { type Althing, open, type OpenOptions } from '../../althing.ts'
import { tlsOf } from '../../../engines/open/client-security.ts'
import { adminMetadata } from '../server/gateway-admin.ts'
import { followRules } from './gateway-rules.ts'
import { gatewayService } from '../server/gateway-service.ts'
import { RememberedDirectory } from '../server/remembered-directory.ts'
import { HttpListener } from '../../../server/http-listener.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { followKeyFiles, type KeyFiles } from './key-files.ts'
import { backEndOf } from '../../telemetry/adapters/otlp-receiver.ts'
import { commandOptions } from '../../../core/contracts/format-level.ts'

/** The options of `althing gateway`. Set exactly one of `service`, `routes` and `config`. */
export interface GatewayServerOptions extends Omit<GatewayOptions, 'service'>, Pick<OpenOptions, 'accept'> {
  readonly service?: string
  readonly routes?: readonly GatewayRule[]
  /** The URL of the store that holds the service registry. */
  readonly url: string
  /** The name of the configuration that holds the rules. */
  readonly config?: string
  /** A loopback `host:port` for metrics and queries. Default: a free port. */
  readonly admin?: string
  /** A folder that caches rules and instances, for starting while the store (`althing://`) is down. Default: none. */
  readonly data?: string
  /** How long `close` waits for requests in flight. Default 25,000. */
  readonly graceMs?: number
  /** The files from which `cookie` and `token` were read. */
  readonly keyFiles?: KeyFiles
  /** Traces requests, as `open` does. */
  readonly traces?: OpenOptions['traces']
}

export interface GatewayServer {
  readonly gateway: Gateway
  /** The loopback `host:port` that serves `/metrics`, `/stats` and `/why`. */
  readonly admin: string
  /** Lets requests in flight finish, and then closes. Safe to call more than once. */
  close(): Promise<void>
}

/** Enough to look up a request a while after it has ended. */
const maxRecentRoutes = 10_000
const retryMs = 1_000

/** Starts a standalone gateway. It finds instances through discovery, and registers there for the console. */
export async function startGatewayServer(options: GatewayServerOptions): Promise<GatewayServer> {
  const {
    url,
    config,
    admin: adminAddress = '127.0.0.1:0',
    data,
    graceMs = 25_000,
    traces: tracesOption = false,
    keyFiles = {},
    accept,
    ...gatewayOptions
  } = options
  const traces = tracesOption === true ? { service: 'gateway' } : tracesOption
  const dataWorld = data === undefined ? undefined : quietWorld(expandHome(data), { tls: tlsOf({}) })
  const althing = await open(url, {
    ...commandOptions,
    traces,
    accept,
    world: dataWorld,
    awaitStore: dataWorld === undefined || !url.startsWith('althing:'),
  })
  const { world, discovery } = althing
  if (traces && !url.startsWith('althing:') && backEndOf(traces.to, 'traces') === undefined)
    world.logger.log('warn', "nothing collects the gateway's traces; set ALTHING_OTLP to a console's URL")
  const ending = new AbortController()
  let gateway: Gateway | undefined
  let admin: HttpListener | undefined
  try {
    const directory = data === undefined ? discovery : await RememberedDirectory.open(discovery, world)
    const localCopy = data === undefined ? undefined : 'rules'
    const rules = config === undefined ? {} : { routes: followRules(althing, config, localCopy) }
    gateway = await createGateway({ world, http: new NodeHttpProxyHost(), directory, store: althing.raw }, {
      maxRecentRoutes,
      ...gatewayOptions,
      ...rules,
    } as RoutedGatewayOptions)
    admin = await HttpListener.start(adminApp(gateway, options).fetch, adminAddress)
    const registering = register(althing, gateway, ending.signal, {
      ...adminMetadata(admin.address),
      upstream: upstreamOf(options),
    })
    // Without a cache folder the gateway needs the store anyway, so wait for the registration.
    if (data === undefined) await registering
    followKeyFiles(world, gateway, keyFiles, ending.signal)
    return openGateway(althing, gateway, admin, { ending, graceMs }, registering)
  } catch (error) {
    await admin?.close()
    await gateway?.close()
    await althing.close()
    throw error
  }
}

/** Registers the gateway, retrying while the store is down. Resolves to `undefined` if it closes first. */
async function register(
  { world, discovery }: Althing,
  { address }: Gateway,
  signal: AbortSignal,
  metadata: Readonly<Record<string, string>>,
): Promise<Registration | undefined> {
  for (;;) {
    try {
      return await discovery.register({ service: gatewayService, address, metadata, signal })
    } catch (error) {
      if (signal.aborted) return undefined
      if (!asAlthingError(error).retryable) throw error
      await pause(world, retryMs, signal)
    }
  }
}

/** Returns the handle of a started gateway. Its `close` announces the shutdown, drains, and then closes everything. */
function openGateway(
  althing: Althing,
  gateway: Gateway,
  admin: HttpListener,
  { ending, graceMs }: { readonly ending: AbortController; readonly graceMs: number },
  registering: Promise<Registration | undefined>,
): GatewayServer {
  registering.catch((error: unknown) =>
    althing.world.logger.log(
      'error',
      'the gateway could not register in service discovery; it serves requests, but the console and `althing gateway why` cannot find it',
      { error: errorText(error) },
    ),
  )
  const end = async (): Promise<void> => {
    try {
      ending.abort()
      const registration = await registering.catch(() => undefined)
      // Drain even if the store is down, since requests in flight do not need it.
      await registration
        ?.drain()
        .catch((error: unknown) =>
          althing.world.logger.log(
            'warn',
            'the gateway could not announce its shutdown to service discovery; its registration will expire',
            { error: errorText(error) },
          ),
        )
      await gateway.drain({ within: graceMs, idle: '5s' })
      await registration?.deregister()
    } finally {
      await gateway.close()
      await admin.close()
      await althing.close()
    }
  }
  let ended: Promise<void> | undefined
  return { gateway, admin: admin.address, close: () => (ended ??= end()) }
}

/** Describes the services behind the gateway, for its registration. */
function upstreamOf({ service, routes, config }: GatewayServerOptions): string {
  return (
    service ??
    (routes?.length === 1 ? routes[0]?.service : undefined) ??
    (config === undefined ? 'several services' : `several services, by the configuration ${config}`)
  )
}

/** The admin endpoints, which are served on loopback only. */
function adminApp(gateway: Gateway, options: GatewayServerOptions): Hono {
  const app = new Hono()
  const metrics = gatewayMetrics(
    () => gateway.services(),
    () => gateway.metrics().unrouted,
  )
  app.get('/metrics', async (context) => {
    const { text, contentType } = await metricsText(metrics, context.req.header('accept'))
    return context.text(text, 200, { 'content-type': contentType })
  })
  app.get('/stats', (context) =>
    context.json({
      address: gateway.address,
      service: upstreamOf(options),
      metrics: gateway.metrics(),
      services: gateway.services(),
      instances: gateway.instances(),
      recentRoutes: gateway.recentRoutes().slice(0, 50),
    }),
  )
  // Explains a past request by its id, or else the next request of a client.
  app.get('/why', (context) => {
    const { request, user, device, address, method, host, path } = context.req.query()
    if (request === undefined)
      return context.json(gateway.why({ userId: user, deviceId: device, address, method, host, path }))
    const found = gateway.why({ requestId: request })
    return found === undefined ? context.notFound() : context.json(found)
  })
  return app
}
