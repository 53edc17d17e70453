import { isLoopback } from '../../../core/contracts/address.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type {
  HttpProxyServer,
  ProxyExchange,
  ProxyHandler,
  ProxyRequest,
} from '../../../core/contracts/http.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import { ServiceCatalogue } from '../../discovery/service-catalogue.ts'
import { limitsInHeaders } from '../../resilience/scope-headers.ts'
import { traceContextIn } from '../../../core/contracts/trace-context.ts'
import { NodeHttpProxyHost } from '../adapters/http-proxy.ts'
import { type Althing, open, type OpenOptions } from '../../althing.ts'
import { refusedExchange, SidecarExchange } from '../server/sidecar-exchange.ts'
import { commandOptions } from '../../../core/contracts/format-level.ts'

export interface SidecarOptions extends Pick<OpenOptions, 'accept'> {
  /** The URL of the store that holds the service registry. */
  readonly url: string
  /** `host:port`; port 0 takes a free one. */
  readonly listen: string
}

const firstStateMs = 5_000

/** A local proxy for programs that cannot use `althing.calls`. They request `/SERVICE/PATH`, or the service as host. */
export class Sidecar implements ProxyHandler {
  readonly #althing: Althing
  readonly #services: ServiceCatalogue
  readonly #registryLoaded = Promise.withResolvers<void>()
  readonly #isLocal: boolean
  #server: HttpProxyServer | undefined
  #ending: Promise<void> | undefined

  private constructor(althing: Althing, listen: string) {
    this.#althing = althing
    this.#isLocal = isLoopback(listen)
    const { raw: store, world } = althing
    this.#services = new ServiceCatalogue({ store, world, onChange: () => this.#changed() })
  }

  /** Rejects with `invalid-argument`, or `unavailable` when the address is taken. */
  static async start({ url, listen, ...options }: SidecarOptions): Promise<Sidecar> {
    const althing = await open(url, { ...options, ...commandOptions })
    const sidecar = new Sidecar(althing, listen)
    try {
      await settledWithin(althing.world, sidecar.#registryLoaded.promise, firstStateMs)
      sidecar.#server = await new NodeHttpProxyHost().listen({ address: listen }, sidecar)
      return sidecar
    } catch (error) {
      await sidecar.close()
      throw error
    }
  }

  /** The `host:port` that was bound. */
  get address(): string {
    return this.#server?.address ?? ''
  }

  begin(request: ProxyRequest): ProxyExchange {
    const { headers } = request
    // Refuse requests that a browser marks as its own, since any web page can send requests to this machine.
    if ((headers['sec-fetch-site'] ?? 'none') !== 'none')
      return refusedExchange(
        refusal('permission-denied', 'the sidecar does not accept requests from pages in a browser'),
      )
    const destination = this.#destinationOf(request)
    if (destination === undefined) {
      const message =
        'the requested service has no instances: call /SERVICE/PATH, or give the service as the host'
      return refusedExchange(refusal('unavailable', message))
    }
    const { leftMs, retriesLeft } = limitsInHeaders(headers)
    const deadlineMs = this.#althing.world.clock.monotonicMs() + leftMs
    const trace = traceContextIn(headers)
    const client = this.#althing.calls.to(destination.service)
    return new SidecarExchange(client, request, destination.target, { deadlineMs, retriesLeft, trace })
  }

  /** Lets requests in flight finish, and then closes. Safe to call more than once. */
  close(graceMs = 25_000): Promise<void> {
    this.#ending ??= this.#end(graceMs)
    return this.#ending
  }

  async #end(graceMs: number): Promise<void> {
    await this.#server?.drain(graceMs)
    await this.#services.close()
    await this.#althing.close()
  }

  #changed(): void {
    this.#registryLoaded.resolve()
    const instances = this.#services.names().flatMap((name) => this.#services.instances(name) ?? [])
    this.#server?.retain(new Set(instances.map(({ address }) => address)))
  }

  /** The service and path that a request names, or `undefined` if the service is unknown. */
  #destinationOf({ target, headers }: ProxyRequest): { service: string; target: string } | undefined {
    const host = String(headers['host'] ?? 'localhost').replace(/:\d*$/, '')
    if (this.#isService(host)) return { service: host, target }
    // Guard against DNS rebinding: a web page may have pointed its own host name at this machine.
    if (this.#isLocal && !isLoopback(`${host}:0`)) return undefined
    const [, service = '', rest = ''] = /^\/([^/?]+)(.*)$/.exec(target) ?? []
    return this.#isService(service)
      ? { service, target: rest.startsWith('/') ? rest : `/${rest}` }
      : undefined
  }

  #isService(name: string): boolean {
    return this.#services.instances(name) !== undefined
  }
}
