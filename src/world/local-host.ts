// Finds this machine's own address, as seen from another host, and an id for its network stack.
import { errorText } from '../core/base/error-text.ts'
import { AlthingError } from '../core/contracts/errors.ts'

/** Any port will do: connecting a UDP socket only consults the routing table. */
const discardPort = 9

/** See `Network.localHostFor`. The first host with a route decides. */
export async function localHostFor(hosts: readonly string[]): Promise<string | undefined> {
  const failures: string[] = []
  for (const host of hosts) {
    try {
      const local = await routeTo(host)
      if (local !== undefined) return local
    } catch (error) {
      failures.push(`${host} (${errorText(error)})`)
    }
  }
  if (failures.length === 0) return undefined
  throw new AlthingError('unavailable', `no route to ${failures.join(', ')}`)
}

/** See `Network.stackId`. On Linux a host name is not enough, because containers may share one. */
export function stackId(): string | undefined {
  const { readFileSync, readlinkSync } = process.getBuiltinModule('node:fs')
  try {
    const name = process.getBuiltinModule('node:os').hostname()
    if (process.platform !== 'linux') return name
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
    return `${name} ${boot} ${readlinkSync('/proc/self/ns/net')}`
  } catch {
    return undefined
  }
}

async function routeTo(host: string): Promise<string | undefined> {
  const found = await process.getBuiltinModule('node:dns').promises.lookup(host, { all: true })
  let failure: unknown
  // IPv4 first: a machine's IPv6 source address is often temporary.
  for (const { address, family } of found.sort((a, b) => a.family - b.family)) {
    if (isLoopback(address)) return undefined
    try {
      const local = await sourceFor(address, family)
      return isLoopback(local) ? undefined : local
    } catch (error) {
      failure = error
    }
  }
  throw failure
}

function isLoopback(ip: string): boolean {
  return /^(::ffff:)?127\.|^(::1?|0\.0\.0\.0)$/.test(ip)
}

async function sourceFor(ip: string, family: number): Promise<string> {
  const socket = process.getBuiltinModule('node:dgram').createSocket(family === 6 ? 'udp6' : 'udp4')
  try {
    await new Promise((resolve, reject) => {
      socket.on('error', reject).once('connect', resolve).connect(discardPort, ip)
    })
    return socket.address().address
  } finally {
    socket.close()
  }
}
