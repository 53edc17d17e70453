import { withCertificateHint } from '../certificate-hint.ts'
import { isIpAddress, parseHostPort } from '../../core/contracts/address.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { addressCheck } from '../address-check.ts'
import { type Pems, rotatedPems } from '../open/rotated-pems.ts'
import { type ChannelSecurity, Endpoint } from './endpoint.ts'
import type { GrpcLibrary } from './grpc-library.ts'

/** TLS settings for etcd. Without `ca`, the default certificate authorities of Node.js are trusted. */
export interface EtcdTls extends Pems {
  /** The name to expect in server certificates. Default: the host being connected to. */
  readonly serverName?: string
}

const avoidMs = 2_000
const connectTimeoutMs = 2_000

/** The etcd members that a client knows. All stay connected, and one gets the calls as long as it answers. */
export class Endpoints {
  readonly all: readonly Endpoint[]
  readonly #world: World
  #current: Endpoint
  #connecting: Promise<Endpoint> | undefined
  #isClosed = false

  constructor(world: World, grpc: GrpcLibrary, addresses: readonly string[], tls: EtcdTls | undefined) {
    this.#world = world
    this.all = addresses.map(
      (address) => new Endpoint(world, grpc, address, () => securityOf(grpc, address, tls)),
    )
    // Start at a random member, so that clients with the same list spread out.
    this.#current = this.all[world.random.integer(0, this.all.length - 1)] as Endpoint
  }

  /** Returns a connected member, or `undefined` if there is none. */
  ready(): Endpoint | undefined {
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#current.isReady && this.#current.avoidedUntilMs <= nowMs) return this.#current
    // The only connected member may be the one that has lost its quorum.
    for (const endpoint of this.all) endpoint.dial()
    const candidates = this.all.filter((endpoint) => endpoint.isReady)
    const best = candidates.find((endpoint) => endpoint.avoidedUntilMs <= nowMs) ?? candidates[0]
    if (best !== undefined) this.#current = best
    return best
  }

  /** Waits for a connection, shared by all callers. Rejects with `unavailable` if no member can be reached. */
  connect(): Promise<Endpoint> {
    this.#connecting ??= this.#connect().finally(() => (this.#connecting = undefined))
    return this.#connecting
  }

  /** Prefers the other members for a while, after this one refused or broke off a call. */
  avoid(endpoint: Endpoint): void {
    endpoint.avoidedUntilMs = this.#world.clock.monotonicMs() + avoidMs
  }

  /** Avoids a silent member and reconnects to it, since the connection may be dead. */
  distrust(endpoint: Endpoint): void {
    this.avoid(endpoint)
    endpoint.reconnect()
  }

  /** The error for a call that was not sent, because no member can be reached. */
  unreachable(): AlthingError {
    if (this.#isClosed) return refusal('closed', 'the store has been closed')
    const addresses = this.all.map(({ address }) => address)
    const reasons = new Set(this.all.flatMap(({ trouble }) => trouble ?? []))
    const why = reasons.size === 0 ? '' : `: ${withCertificateHint([...reasons].join('; '), 'etcd')}`
    return refusal('unavailable', `no member of etcd can be reached at ${addresses.join(', ')}${why}`, {
      addresses,
    })
  }

  close(): void {
    this.#isClosed = true
    for (const endpoint of this.all) endpoint.close()
  }

  #connect(): Promise<Endpoint> {
    const ready = this.ready()
    if (ready !== undefined) return Promise.resolve(ready)
    return new Promise((resolve, reject) => {
      const stops: (() => void)[] = []
      let timer: Timer | undefined
      const finish = (): void => {
        timer?.cancel()
        for (const stop of stops) stop()
      }
      timer = this.#world.timers.after(connectTimeoutMs, () => {
        finish()
        reject(this.unreachable())
      })
      for (const endpoint of this.all) {
        stops.push(
          endpoint.onReady(() => {
            finish()
            this.#current = endpoint
            resolve(endpoint)
          }),
        )
      }
    })
  }
}

function securityOf(grpc: GrpcLibrary, address: string, tls: EtcdTls | undefined): ChannelSecurity {
  if (tls === undefined) return { credentials: grpc.credentials.createInsecure(), options: {} }
  const { ca, cert, key } = rotatedPems(tls)
  const { serverName } = tls
  const expected = serverName ?? parseHostPort(address)?.host ?? ''
  // gRPC always sends a TLS server name, and Node.js 26 refuses an IP address there. So it gets a dummy name.
  const isAddress = isIpAddress(expected)
  const check = isAddress ? { checkServerIdentity: addressCheck([expected]) } : {}
  return {
    credentials: grpc.credentials.createSsl(pem(ca), pem(key), pem(cert), check),
    pems: [ca, cert, key].join(),
    options: {
      'grpc.ssl_target_name_override': isAddress ? 'address.invalid' : serverName,
      'grpc.default_authority': serverName,
    },
  }
}

function pem(text: string | undefined): Buffer | null {
  return text === undefined ? null : Buffer.from(text)
}
