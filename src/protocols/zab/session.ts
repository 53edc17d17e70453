import type { NodeId } from '../raft/types.ts'
import type { Packet, Sequenced } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

/** Packets that may wait for an earlier one. The sender's window bounds their bytes. */
const maxEarlyPackets = 256

/**
 * One end of the channel between a leader and a follower. The paper assumes such channels (section II): the receiver gets a prefix of what was sent, and nothing after a
 * close. Packets carry sequence numbers. Early ones wait for a heartbeat; a gap that lasts longer breaks the session. Nothing is ever sent again.
 *
 * The leader numbers its sessions, and it leads an epoch only once. So no packet can pass for one of another session.
 */
export class Session {
  readonly id: number
  readonly #core: ZabCore
  readonly #peer: NodeId
  readonly #epoch: number
  readonly #early = new Map<number, Packet>()
  #sent = 0
  #taken = 0
  #breaksAtMs = Number.POSITIVE_INFINITY

  constructor(core: ZabCore, peer: NodeId, id: number) {
    this.id = id
    this.#core = core
    this.#peer = peer
    this.#epoch = core.term
  }

  /** `Infinity` while there is no gap. */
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

  /** The packets that are now in order. */
  receive(packet: Sequenced): Packet[] {
    if (packet.sequence < this.#taken) return []
    const ready: Packet[] = []
    if (packet.sequence > this.#taken) this.#early.set(packet.sequence, packet)
    else {
      for (let next: Packet | undefined = packet; next !== undefined; next = this.#early.get(this.#taken)) {
        ready.push(next)
        this.#early.delete(this.#taken++)
      }
      this.#breaksAtMs = Number.POSITIVE_INFINITY
    }
    const { nowMs, options } = this.#core
    if (this.#early.size > 0) this.#breaksAtMs = Math.min(this.#breaksAtMs, nowMs + options.heartbeatMs)
    return ready
  }
}
