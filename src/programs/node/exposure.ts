// Refuses to start a node that other machines could reach without protection.
import { isLoopback, parseAddress } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'

export interface Exposure {
  /** `host:port` of the cluster's own protocol. */
  readonly listen: string | undefined
  /** `host:port` of the HTTP API. */
  readonly http: string | undefined
  /** Whether the connections of nodes and clients are secured. */
  readonly isSecured: boolean
  readonly hasHttpTls: boolean
  readonly isHttpInsecure: boolean
  /** `host:port` of the DNS server. */
  readonly dns?: string | undefined
  readonly isDnsInsecure?: boolean
}

/** Throws `invalid-argument`. On a network, peers must authenticate, and credentials must be encrypted. */
export function assertMayListen(exposure: Exposure): void {
  const { listen, http, isSecured, hasHttpTls, isHttpInsecure, dns, isDnsInsecure = false } = exposure
  for (const [field, address] of Object.entries({ listen, http, dns }))
    if (address !== undefined) parseAddress(address, field)
  if (listen !== undefined && !isLoopback(listen) && !isSecured) {
    throw invalidArgument(
      'listen',
      listen,
      'a loopback address (127.0.0.1, localhost or [::1]) while connections are not secured: give every node the same cluster secret ' +
        '(--secret-file), or certificates (--tls-ca, --tls-cert, --tls-key); see docs/operations/security.md',
    )
  }
  if (http !== undefined && !isLoopback(http) && !hasHttpTls && !isHttpInsecure) {
    throw invalidArgument(
      'http',
      http,
      'a loopback address while the HTTP API has no certificate: give --http-cert and --http-key (or --tls-cert and --tls-key), or, behind a ' +
        'proxy that adds TLS, --http-insecure',
    )
  }
  if (dns !== undefined && !isLoopback(dns) && !isDnsInsecure) {
    throw invalidArgument(
      'dns',
      dns,
      'a loopback address, because DNS reveals every service without authentication or encryption; on a trusted network, add --dns-insecure',
    )
  }
}

export interface EndpointExposure {
  /** `host:port` of each endpoint, by its name. */
  readonly addresses: Readonly<Record<string, string | undefined>>
  /** Whether the connections of nodes and clients are secured. */
  readonly isSecured: boolean
  readonly hasTls: boolean
  readonly isInsecure: boolean
}

/** The same check for etcd and ZooKeeper. Their clients cannot use a cluster secret, so they need a certificate. */
export function assertEndpointsMayListen(exposure: EndpointExposure): void {
  const { addresses, isSecured, hasTls, isInsecure } = exposure
  for (const [endpoint, address] of Object.entries(addresses)) {
    if (address === undefined) continue
    parseAddress(address, `--${endpoint}`)
    if (hasTls || isInsecure || (isLoopback(address) && !isSecured)) continue
    const problem = isSecured
      ? 'left out while the etcd and ZooKeeper endpoints have no certificate, because their clients cannot use the cluster secret'
      : 'a loopback address while the etcd and ZooKeeper endpoints have no certificate'
    const advice =
      'give --endpoint-cert and --endpoint-key, or, on a network that you trust, --endpoint-insecure'
    throw invalidArgument(`--${endpoint}`, address, `${problem}: ${advice}`)
  }
}
