import type { NodeId } from '../raft/types.ts'
import type { Packet, Sequenced } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

/** The most packets that may wait for an earlier one. The sender's window bounds their bytes. */
const maxEarlyPackets = 256

/**
 * One end of the FIFO channel between a Zab leader and a follower (paper section II): the receiver gets a prefix of
 * what was sent. Packets are numbered, and never resent. A gap that lasts longer than a heartbeat breaks the session.
 *
 * A leader numbers its sessions, and leads an epoch only once, so packets of different sessions never mix.
 */
export class Session {
  readonly id: number
  readonly #core: ZabCore
  readonly #peer: NodeId
  readonly #epoch: number
  readonly #early = new Map<number, Packet>()
  #sent = 0
  #delivered = 0
  #breaksAtMs = Number.POSITIVE_INFINITY

  constructor(core: ZabCore, peer: NodeId, id: number) {
    this.id = id
    this.#core = core
    this.#peer = peer
    this.#epoch = core.term
  }

  /** When an open gap breaks the session, or `Infinity` if there is none. */
  get breaksAtMs(): number {
    return this.#breaksAtMs
  }

  get isBroken(): boolean {
    return this.#core.nowMs >= this.#breaksAtMs || this.#early.size >= maxEarlyPackets
  }

  is(epoch: number, id: number): boolean {
    return epoch === this.#epoch && id === this.id
  }

  send(packet: Packet): void {
    this.#core.post(this.#peer, { ...packet, session: this.id, sequence: this.#sent++ })
  }

  /** Takes a packet, and returns those that can now be delivered in order. */
  receive(packet: Sequenced): Packet[] {
    if (packet.sequence < this.#delivered) return []
    const ready: Packet[] = []
    if (packet.sequence > this.#delivered) this.#early.set(packet.sequence, packet)
    else {
      let next: Packet | undefined = packet
      while (next !== undefined) {
        ready.push(next)
        this.#early.delete(this.#delivered++)
        next = this.#early.get(this.#delivered)
      }
      this.#breaksAtMs = Number.POSITIVE_INFINITY
    }
    const { nowMs, options } = this.#core
    if (this.#early.size > 0) this.#breaksAtMs = Math.min(this.#breaksAtMs, nowMs + options.heartbeatMs)
    return ready
  }
}
