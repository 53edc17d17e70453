import type { HttpHeaders, ProxyRequest } from '../../../core/contracts/http.ts'
import type { Random } from '../../../core/contracts/world.ts'
import type { IpNetworks } from './ip-address.ts'

/** Assigns the `x-request-id` by which the client, the gateway and the instance refer to a request. */
export class RequestIds {
  readonly #trustedProxies: IpNetworks
  /** A random prefix, which differs between gateways and restarts. */
  readonly #prefix: string
  #count = 0

  constructor(random: Random, trustedProxies: IpNetworks) {
    this.#trustedProxies = trustedProxies
    this.#prefix = Buffer.from(random.bytes(6)).toString('hex')
  }

  /** The id that a trusted proxy has sent, or else a new one. */
  of(request: ProxyRequest): string {
    return this.#given(request) ?? `${this.#prefix}-${(this.#count++).toString(36)}`
  }

  #given({ headers, remoteAddress }: ProxyRequest): string | undefined {
    const id = wellFormed(headers)
    if (id === undefined) return undefined
    return this.#trustedProxies.hasText(remoteAddress) ? id : undefined
  }
}

function wellFormed(headers: HttpHeaders): string | undefined {
  const id = headers['x-request-id']
  return typeof id === 'string' && /^[\x21-\x7e]{1,128}$/.test(id) ? id : undefined
}
