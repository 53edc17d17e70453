import { type HostPort, parseAddress } from '../../core/contracts/address.ts'

const ownNames: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '0.0.0.0', '::1', '::'])

/** The two parts of `host:port`, with what means "this machine" replaced by its name; throws `invalid-argument`. */
export function machineAddress(address: string, ownHost: string): HostPort {
  const { host, port } = parseAddress(address)
  return { host: ownNames.has(host) ? ownHost : host, port }
}
