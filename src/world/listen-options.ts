// In a worker of `node:cluster` (and of pm2), a plain `listen` shares one socket with all workers, even on port 0.
import type { AddressInfo, ListenOptions, Server } from 'node:net'
import { formatAddress } from '../core/contracts/address.ts'
import { listenFailure } from './system-errors.ts'

/** Options for an address at which callers expect this very process. */
export function ownPort(host: string, port: number): ListenOptions {
  return { host, port, exclusive: true }
}

/** Options for an address at which any worker may answer. Port 0 still gives each listener its own port. */
export function sharedPort(host: string, port: number): ListenOptions {
  return { host, port, exclusive: port === 0 }
}

/** Resolves with the bound address, or rejects with `unavailable`. It ignores later errors of single connections. */
export function listenOn(server: Server, options: ListenOptions): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    server.on('error', (cause) => reject(listenFailure(formatAddress(options.host, options.port), cause)))
    server.listen(options, () => resolve(server.address() as AddressInfo))
  })
}
