import { ipv6Bytes } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'

/** An octet without a sign or a leading zero, which some parsers take for octal. */
const octet = String.raw`(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)`
const ipv4Pattern = new RegExp(String.raw`^(?:${octet}\.){3}${octet}$`)

/** Returns 4 bytes for IPv4 (even if mapped into IPv6), 16 for IPv6, or `undefined` if `text` is neither. */
export function parseIpAddress(text: string): Uint8Array | undefined {
  const unbracketed = text.startsWith('[') && text.endsWith(']') ? text.slice(1, -1) : text
  // Node.js reports the IPv4 clients of a dual-stack server with this prefix.
  const host = unbracketed.replace(/^::ffff:(?=\d+\.)|%.*/gs, '')
  if (ipv4Pattern.test(host)) return new Uint8Array(host.split('.').map(Number))
  const bytes = ipv6Bytes(host)
  return bytes !== undefined && isIpv4Mapped(bytes) ? bytes.subarray(12) : bytes
}

/** The canonical text, so that a client has one name: dotted IPv4, or eight IPv6 groups without leading zeros. */
export function formatIpAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return `${bytes[0]}.${bytes[1]}.${bytes[2]}.${bytes[3]}`
  const groups: string[] = []
  for (let i = 0; i < 16; i += 2) groups.push((((bytes[i] ?? 0) << 8) | (bytes[i + 1] ?? 0)).toString(16))
  return groups.join(':')
}

/** The canonical text of an address, or `undefined` if it is invalid. */
export function normalIpAddress(text: string): string | undefined {
  // Most addresses are plain IPv4, and need no parsing.
  if (ipv4Pattern.test(text)) return text
  const bytes = parseIpAddress(text)
  return bytes === undefined ? undefined : formatIpAddress(bytes)
}

/** The network by which limits count a {@link normalIpAddress}. An IPv6 client can choose from a whole /64. */
export function networkOf(address: string): string {
  return address.includes(':') ? address.split(':').slice(0, 4).join(':') : address
}

/** A set of addresses and networks (`10.0.0.0/8`, `fd00::/8`, `127.0.0.1`). */
export class IpNetworks {
  readonly #networks: readonly { readonly bytes: Uint8Array; readonly bits: number }[]

  constructor(networks: readonly string[]) {
    if (!Array.isArray(networks)) throw invalidArgument('trustedProxies', networks, 'a list of networks')
    this.#networks = networks.map(parseNetwork)
  }

  get isEmpty(): boolean {
    return this.#networks.length === 0
  }

  has(address: Uint8Array): boolean {
    return this.#networks.some((network) => matches(address, network.bytes, network.bits))
  }

  hasText(address: string): boolean {
    if (this.isEmpty) return false
    const bytes = parseIpAddress(address)
    return bytes !== undefined && this.has(bytes)
  }
}

function parseNetwork(text: string): { bytes: Uint8Array; bits: number } {
  const [address = '', length, ...rest] = typeof text === 'string' ? text.split('/') : []
  const bytes = parseIpAddress(address)
  const bits = length === undefined ? (bytes?.length ?? 0) * 8 : parseDecimal(length)
  if (bytes === undefined || bits === undefined || bits > bytes.length * 8 || rest.length > 0)
    throw invalidArgument('network', text, 'an IP address or network such as 10.0.0.0/8 or fd00::/8')
  return { bytes, bits }
}

function matches(address: Uint8Array, network: Uint8Array, bits: number): boolean {
  if (address.length !== network.length) return false
  for (let i = 0; i * 8 < bits; i++) {
    const shift = Math.max(0, 8 - (bits - i * 8))
    if ((address[i] as number) >> shift !== (network[i] as number) >> shift) return false
  }
  return true
}

function isIpv4Mapped(bytes: Uint8Array): boolean {
  return bytes.subarray(0, 10).every((byte) => byte === 0) && bytes[10] === 0xff && bytes[11] === 0xff
}

/** Parses up to three digits, without a sign or a leading zero. */
function parseDecimal(text: string): number | undefined {
  return /^(0|[1-9]\d{0,2})$/.test(text) ? Number(text) : undefined
}
