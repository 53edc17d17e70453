import type { ProxyRequest } from '../../../core/contracts/http.ts'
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
  of({ headers, remoteAddress }: ProxyRequest): string {
    const given = headers['x-request-id']
    const isWellFormed = typeof given === 'string' && /^[\x21-\x7e]{1,128}$/.test(given)
    if (isWellFormed && this.#trustedProxies.hasText(remoteAddress)) return given
    return `${this.#prefix}-${(this.#count++).toString(36)}`
  }
}
