import { clientAddress, withoutPort } from '../blocks/gateway/clients/client-identity.ts'
import { type IpNetworks, networkOf, normalIpAddress } from '../blocks/gateway/clients/ip-address.ts'
import type { WebRequest } from './visit.ts'

/** The network that limits count a request for. Without `trustedProxies`, the framework's proxy settings apply. */
export function clientNetwork(request: WebRequest, trustedProxies: IpNetworks): string {
  const { frameworkIp } = request
  const forwarded =
    frameworkIp !== undefined && trustedProxies.isEmpty
      ? normalIpAddress(withoutPort(frameworkIp))
      : undefined
  return networkOf(forwarded ?? clientAddress(request, trustedProxies))
}
