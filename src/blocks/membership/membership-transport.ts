import { isLoopback, parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Datagrams, Random } from '../../core/contracts/world.ts'
import { type DatagramSeal, OpenDatagrams, SealedDatagrams } from './datagram-seal.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** Carries messages between members. It may lose, duplicate or reorder them. */
export interface MembershipTransport {
  /** The address at which other members reach this one. */
  readonly address: string
  /** The size in bytes of the largest message that `send` must accept. */
  readonly messageBytesMax: number
  /** Tests whether a string is a valid address for this transport. If omitted, all strings are accepted. */
  isAddress?(text: string): boolean
  /** Sets the handler for incoming messages, once, before any is sent. `from` is the address to reply to. */
  handle(handler: (message: Uint8Array, from: string) => void): void
  /** Sends a message on a best-effort basis. It never throws or confirms delivery. */
  send(message: Uint8Array, to: string): void
  /** Closes the transport. Safe to call more than once. */
  close(): Promise<void>
}

/** Options for {@link openDatagramTransport}. */
export interface DatagramTransportOptions {
  /** The UDP address to listen on, as `host:port`. Port 0 picks a free port. */
  readonly listen: string
  /** The address that other members should use. Set it when listening on `0.0.0.0`. Default: the bound address. */
  readonly advertise?: string
  /** The group's name. Packets from other groups are ignored. Default: `'default'`. */
  readonly group?: string
  /** A shared secret of at least 16 bytes that encrypts and authenticates packets. Required except on loopback. */
  readonly secret?: string
  /**
   * Allows a non-loopback address without a secret. Anyone who can reach the port can then join the group and
   * forge messages. Default: `false`.
   */
  readonly isInsecure?: boolean
}

/** The largest packet that common networks carry without fragmenting it. */
const maxPacketBytes = 1_400

/**
 * Opens a UDP transport for {@link Membership}.
 * @throws `invalid-argument` for invalid options, or `unavailable` if the address is in use.
 */
export async function openDatagramTransport(
  { datagrams, random }: { readonly datagrams: Datagrams; readonly random: Random },
  options: DatagramTransportOptions,
): Promise<MembershipTransport> {
  assertKnownOptions(options, ['listen', 'advertise', 'group', 'secret', 'isInsecure'])
  const seal = createSeal(random, options)
  const socket = await datagrams.bind(options.listen)
  const isAddress = (text: string): boolean => (parseHostPort(text)?.port ?? 0) > 0
  return {
    address: options.advertise ?? socket.address,
    messageBytesMax: maxPacketBytes - seal.overheadBytes,
    isAddress,
    handle(handler) {
      socket.handle((packet, from) => {
        const message = seal.open(packet)
        if (message !== undefined) handler(message, from)
      })
    },
    send(message, to) {
      // The socket would throw on a malformed address, and another member may have advertised one.
      if (isAddress(to)) socket.send(seal.seal(message), to)
    },
    close: () => socket.close(),
  }
}

/** Chooses between encrypted and plain packets. Throws `invalid-argument` if a reachable port would have no secret. */
export function createSeal(random: Random, options: DatagramTransportOptions): DatagramSeal {
  const { listen, group = 'default', secret, isInsecure = false } = options
  if (secret === undefined && !isInsecure && !isLoopback(listen))
    throw invalidArgument(
      'secret',
      undefined,
      `set when listening on ${listen}, unless you pass isInsecure: true`,
    )
  return secret === undefined ? new OpenDatagrams(group) : new SealedDatagrams(secret, group, random)
}
