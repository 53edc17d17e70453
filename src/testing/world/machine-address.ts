import { type HostPort, parseAddress } from '../../core/contracts/address.ts'

const ownNames: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '0.0.0.0', '::1', '::'])

/** Parses `host:port`, and replaces a name for "this machine" by `ownHost`. Throws `invalid-argument`. */
export function machineAddress(address: string, ownHost: string): HostPort {
  const { host, port } = parseAddress(address)
  return { host: ownNames.has(host) ? ownHost : host, port }
}
