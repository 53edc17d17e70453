import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import type { Connection, Listener, PeerKey, World } from '../../../core/contracts/world.ts'

/** A node of an election, and where it listens. */
export interface ElectionMember {
  /** A positive integer that identifies the node. With `bully` and `ring`, the candidate with the highest id wins. */
  readonly id: number
  /** The node's address, as `host:port`. */
  readonly address: string
}

interface TransportOptions {
  readonly election: string
  readonly self: number
  readonly members: readonly ElectionMember[]
  /** The first is used to dial, and each is accepted. */
  readonly peerKeys: readonly PeerKey[]
}

export interface Addressed {
  readonly from: number
  readonly to: number
}

const maxQueuedBytes = 256 * 1024
const maxWaiting = 32
/** Connections are one-way, so one that a firewall has dropped looks healthy. Each is replaced at this age. */
const maxConnectionMs = 5_000

/**
 * Carries messages between the nodes of one election, at most once and in any order. The protocols tolerate loss, so a
 * message that cannot be sent is dropped. It accepts only peers with a peer key, or else nodes of a secured network.
 */
export class ElectionTransport<Message extends Addressed> {
  readonly #world: World
  readonly #election: string
  readonly #self: number
  readonly #addresses: ReadonlyMap<number, string>
  readonly #receive: (message: Message) => void
  readonly #open = new Map<number, Connection>()
  readonly #peerKeys: readonly PeerKey[]
  readonly #dialledMs = new Map<number, number>()
  /** Replaced connections stay open until the next replacement, so that their last frames arrive. */
  readonly #replaced = new Map<number, Connection>()
  /** The messages for each member to which a connection is being opened. */
  readonly #waiting = new Map<number, Uint8Array[]>()
  readonly #accepted = new Set<Connection>()
  #listener: Listener | undefined
  #isClosed = false

  constructor(
    world: World,
    { election, self, members, peerKeys }: TransportOptions,
    receive: (message: Message) => void,
  ) {
    this.#world = world
    this.#election = election
    this.#self = self
    this.#peerKeys = peerKeys
    this.#addresses = new Map(members.map(({ id, address }) => [id, address]))
    this.#receive = receive
  }

  /** Rejects with `unavailable` if this node's address is in use. */
  async start(): Promise<void> {
    const address = this.#addresses.get(this.#self) ?? ''
    const peerKeys = new Map(this.#peerKeys.map((key) => [key.id, key]))
    const listener = await this.#world.network.listen(
      address,
      (connection) => this.#accept(connection),
      peerKeys.size > 0 ? { peerKeys } : {},
    )
    if (this.#isClosed) await listener.close()
    else this.#listener = listener
  }

  send(message: Message): void {
    if (this.#isClosed) return
    const { to } = message
    const frame = bytesFromText(JSON.stringify({ election: this.#election, message }, encodeBytes))
    const connection = this.#open.get(to)
    if (connection !== undefined) {
      if (connection.queuedBytes < maxQueuedBytes) connection.send(frame)
      const ageMs = this.#world.clock.monotonicMs() - (this.#dialledMs.get(to) ?? 0)
      if (ageMs > maxConnectionMs && !this.#waiting.has(to)) this.#dial(to, [])
      return
    }
    const waiting = this.#waiting.get(to)
    if (waiting === undefined) this.#dial(to, [frame])
    else if (waiting.length < maxWaiting) waiting.push(frame)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const connection of [...this.#open.values(), ...this.#replaced.values(), ...this.#accepted])
      connection.close()
    await this.#listener?.close()
  }

  #dial(to: number, frames: Uint8Array[]): void {
    const address = this.#addresses.get(to)
    if (address === undefined) return
    this.#waiting.set(to, frames)
    this.#dialledMs.set(to, this.#world.clock.monotonicMs())
    const [peerKey] = this.#peerKeys
    this.#world.network
      .connect(address, { delivery: 'datagram', as: 'node', peerKey, timeoutMs: 1_000 })
      .then(
        (connection) => this.#opened(to, connection),
        (error: unknown) => {
          this.#waiting.delete(to)
          this.#world.logger.log('debug', 'could not reach a member of an election', {
            to,
            error: String(error),
          })
        },
      )
  }

  #opened(to: number, connection: Connection): void {
    const frames = this.#waiting.get(to) ?? []
    this.#waiting.delete(to)
    if (this.#isClosed) {
      connection.close()
      return
    }
    const previous = this.#open.get(to)
    this.#replaced.get(to)?.close()
    if (previous !== undefined) this.#replaced.set(to, previous)
    this.#open.set(to, connection)
    connection.handle({
      frame: () => connection.close(), // A peer must not send on our connection.
      closed: () => {
        if (this.#open.get(to) === connection) this.#open.delete(to)
      },
    })
    for (const frame of frames) connection.send(frame)
  }

  #accept(connection: Connection): void {
    const { identity } = connection
    const isMember =
      this.#peerKeys.length > 0 ? identity?.peerKeyId !== undefined : identity?.isNode !== false
    if (this.#isClosed || !isMember) {
      connection.close()
      return
    }
    this.#accepted.add(connection)
    connection.handle({
      frame: (frame) => this.#read(connection, frame),
      closed: () => void this.#accepted.delete(connection),
    })
  }

  #read(connection: Connection, frame: Uint8Array): void {
    if (this.#isClosed) return
    const parsed = parseFrame(frame)
    const message = parsed?.message as Message | undefined
    const isOurs =
      parsed?.election === this.#election && message?.to === this.#self && this.#addresses.has(message.from)
    if (isOurs) {
      this.#receive(message)
      return
    }
    this.#world.logger.log('warn', 'closing a connection that sent an invalid message for this election', {
      remote: connection.remoteAddress,
    })
    connection.close()
  }
}

function parseFrame(
  frame: Uint8Array,
): { readonly election?: unknown; readonly message?: unknown } | undefined {
  try {
    const parsed: unknown = JSON.parse(textFromBytes(frame), decodeBytes)
    return typeof parsed === 'object' && parsed !== null ? parsed : undefined
  } catch {
    return undefined
  }
}

function encodeBytes(_: string, value: unknown): unknown {
  return value instanceof Uint8Array ? { base64: Buffer.from(value).toString('base64') } : value
}

function decodeBytes(_: string, value: unknown): unknown {
  const text = (value as { readonly base64?: unknown } | null)?.base64
  return typeof text === 'string' ? new Uint8Array(Buffer.from(text, 'base64')) : value
}
