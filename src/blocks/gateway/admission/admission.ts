import type { ProxyRequest } from '../../../core/contracts/http.ts'
import type { KeyHash } from '../../../protocols/ring/key-hash.ts'
import type { ClientIdentity } from '../clients/client-identity.ts'
import {
  type ClientLimitOptions,
  ClientLimits,
  type ClientRefusal,
  type ClientUse,
  type ManageLimit,
} from './client-limits.ts'
import { type IpNetworks, networkOf } from '../clients/ip-address.ts'
import { LoadShedding, type Priority, priorities, roomOf } from './load-shedding.ts'

export interface AdmissionOptions {
  readonly priority: Priority
  readonly priorityHeader: string | undefined
  readonly priorityOf: ((request: ProxyRequest) => Priority | undefined) | undefined
  /** The peers whose `priorityHeader` is trusted. */
  readonly trustedProxies: IpNetworks
  readonly latencyTargetMs: number | undefined
  readonly maxRequests: number
  readonly maxTunnels: number
  readonly clients: ClientLimitOptions
}

// Why the gateway refuses a request before routing it. `client-…` is a limit of this client, and `requests` or
// `tunnels` one of the gateway. `latency` means that replies are slower than the target, so load is being shed.
export type RefusalCause = ClientRefusal['cause'] | 'requests' | 'tunnels' | 'latency'

export type Admission =
  | { readonly kind: 'admitted'; readonly priority: Priority; readonly use: ClientUse | undefined }
  | {
      readonly kind: 'refused'
      readonly status: 429 | 503
      readonly cause: RefusalCause
      readonly message: string
      readonly max: number
      readonly retryAfterMs: number
    }

const clientBounds: Readonly<Record<ClientRefusal['cause'], string>> = {
  'client-requests': 'requests in flight',
  'client-rate': 'requests per second',
  'client-tunnels': 'open WebSocket connections',
}

/** Decides whether the gateway serves a request, by client limits, load and priority. The caller passes the time. */
export class AdmissionControl {
  readonly latency: LoadShedding
  #options: AdmissionOptions
  readonly #clients: ClientLimits

  constructor(options: AdmissionOptions, hash: KeyHash, manage?: ManageLimit) {
    this.#options = options
    this.#clients = new ClientLimits(options.clients, manage)
    this.latency = new LoadShedding(hash)
  }

  reconfigure(options: AdmissionOptions): void {
    this.#options = options
    this.#clients.reconfigure(options.clients)
  }

  /** `open` counts what is in flight, without this request. `rulePriority` is that of the matching rule. */
  admit(
    request: ProxyRequest,
    identity: ClientIdentity,
    open: { readonly requests: number; readonly tunnels: number },
    nowMs: number,
    rulePriority?: Priority,
  ): Admission {
    const use = this.#clients.begin(limitKey(identity), request.isUpgrade, nowMs)
    if (use !== undefined && 'cause' in use) return refusedForClient(use)
    const priority = this.#priorityOf(request) ?? rulePriority ?? this.#options.priority
    const refusal = this.#refusalByLoad(priority, request.isUpgrade, identity.key, open, nowMs)
    if (refusal === undefined) return { kind: 'admitted', priority, use }
    if (use !== undefined) this.#clients.end(use)
    return refusal
  }

  /** Call this when the request, or its tunnel, has ended. */
  ended(admission: Admission): void {
    if (admission.kind === 'admitted' && admission.use !== undefined) this.#clients.end(admission.use)
  }

  #priorityOf(request: ProxyRequest): Priority | undefined {
    const { priorityOf, priorityHeader, trustedProxies } = this.#options
    const custom = priorityOf?.(request)
    if (custom !== undefined) return custom
    const claimed = priorityHeader === undefined ? undefined : request.headers[priorityHeader]
    const known = priorities.find((each) => each === claimed)
    return known !== undefined && trustedProxies.hasText(request.remoteAddress) ? known : undefined
  }

  #refusalByLoad(
    priority: Priority,
    isTunnel: boolean,
    clientKey: string,
    open: { readonly requests: number; readonly tunnels: number },
    nowMs: number,
  ): Admission | undefined {
    const { maxRequests, maxTunnels, latencyTargetMs } = this.#options
    const capacityShare = roomOf[priority]
    if (open.requests >= Math.max(1, Math.round(maxRequests * capacityShare)))
      return overloaded('requests', `at its limit of ${maxRequests} requests in flight`, maxRequests)
    if (isTunnel && open.tunnels >= Math.round(maxTunnels * capacityShare))
      return overloaded('tunnels', `at its limit of ${maxTunnels} open WebSocket connections`, maxTunnels)
    if (latencyTargetMs === undefined || !this.latency.refuses(priority, clientKey, latencyTargetMs, nowMs))
      return undefined
    const delayMs = Math.round(this.latency.delayMs(nowMs))
    const text = `busy: replies take ${delayMs} ms, over the target of ${latencyTargetMs} ms, and this request has ${priority} priority`
    return overloaded('latency', text, latencyTargetMs)
  }
}

/** The key that limits count a client by. It is the address unless the id is verified, since ids can be invented. */
export function limitKey({ isVerified, key, address }: ClientIdentity): string {
  return isVerified === true ? key : `address:${networkOf(address)}`
}

function overloaded(cause: RefusalCause, state: string, max: number): Admission {
  const message = `the gateway is ${state}`
  return { kind: 'refused', status: 503, cause, message, max, retryAfterMs: 1_000 }
}

function refusedForClient({ cause, max, retryAfterMs }: ClientRefusal): Admission {
  const message = `this client is at its limit of ${max} ${clientBounds[cause]}`
  return { kind: 'refused', status: 429, cause, message, max, retryAfterMs }
}
