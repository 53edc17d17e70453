import { readFile } from 'node:fs/promises'
import type { Credentials } from '../../../cluster/access/access-control.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { formatAddress, parseAddress } from '../../../core/contracts/address.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import { isSecretTls, type TlsOptions } from '../../../world/tls-options.ts'
import { HttpReceiver, type Receiver, type Signal } from './otlp-receiver.ts'

export interface ClusterReceiverOptions {
  readonly world: World
  /** Returns the `host:port` of each node that is known now. */
  addresses(): readonly string[]
  readonly credentials?: Credentials | undefined
  readonly tls?: TlsOptions | undefined
}

/** A node that listens on one of these is reached at the host of its client address. */
const wildcardHosts: readonly string[] = ['0.0.0.0', '::']

/** Sends telemetry to the HTTP port of any node of the cluster. After a failure, it looks for a node again. */
export class ClusterReceiver implements Receiver {
  readonly #options: ClusterReceiverOptions
  #receiver: Promise<HttpReceiver> | undefined

  constructor(options: ClusterReceiverOptions) {
    this.#options = options
  }

  post(...request: Parameters<Receiver['post']>): Promise<Buffer> {
    return this.#withReceiver((receiver) => receiver.post(...request))
  }

  isAlthing(signal: Signal): Promise<boolean> {
    return this.#withReceiver((receiver) => receiver.isAlthing(signal))
  }

  async #withReceiver<T>(call: (receiver: Receiver) => Promise<T>): Promise<T> {
    const finding = (this.#receiver ??= this.#find())
    try {
      return await call(await finding)
    } catch (error) {
      if (this.#receiver === finding) this.#receiver = undefined
      finding.then((receiver) => receiver.close()).catch(() => {})
      throw error
    }
  }

  async close(): Promise<void> {
    await this.#receiver?.then(
      (receiver) => receiver.close(),
      () => {},
    )
  }

  async #find(): Promise<HttpReceiver> {
    const { addresses, world } = this.#options
    const all = addresses()
    // Start at a random node, so that not all programs pick the same one.
    const first = world.random.integer(0, Math.max(0, all.length - 1))
    const problems: string[] = []
    for (const address of [...all.slice(first), ...all.slice(0, first)]) {
      try {
        const http = await this.#httpAddressOf(address)
        if (http !== undefined) return await this.#receiverAt(http)
        problems.push(`${address} serves no HTTP`)
      } catch (error) {
        problems.push(errorText(error))
      }
    }
    throw new AlthingError('unavailable', `no node accepts traces: ${problems.join('; ')}`)
  }

  /** Asks the node at a client address where it serves HTTP. */
  async #httpAddressOf(address: string): Promise<string | undefined> {
    const { world, credentials } = this.#options
    const client = await NodeClient.open(world, address, credentials === undefined ? {} : { credentials })
    try {
      const { httpAddress } = await client.status()
      if (httpAddress === undefined) return undefined
      const { host, port } = parseAddress(httpAddress)
      return formatAddress(wildcardHosts.includes(host) ? parseAddress(address).host : host, port)
    } finally {
      client.close()
    }
  }

  async #receiverAt(address: string): Promise<HttpReceiver> {
    const { credentials = {}, tls } = this.#options
    const isHttp = tls === undefined || isSecretTls(tls)
    return new HttpReceiver({
      url: `${isHttp ? 'http' : 'https'}://${address}`,
      headers: authorizationOf(credentials),
      usesGzip: true,
      ca: isHttp ? undefined : await readFile(tls.caFile, 'utf8'),
    })
  }
}

function authorizationOf({ token, user, password }: Credentials): Record<string, string> {
  if (token !== undefined) return { authorization: `Bearer ${token}` }
  if (user === undefined) return {}
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` }
}
