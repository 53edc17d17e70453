import { AlthingError } from '../../core/contracts/errors.ts'
import {
  type Connection,
  type ConnectionHandler,
  type ConnectionIdentity,
  maxFrameBytes,
} from '../../core/contracts/world.ts'
import { digest } from './event-log.ts'
import { drawDelayUs, drawRetransmissionUs, type LinkConditions } from './network-links.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { EndCause, SimulatedLoop } from './simulated-loop.ts'

/** The network interface that a simulated connection uses. */
export interface Carrier {
  /** Returns the current conditions of the link from one host to another. */
  link(from: string, to: string): LinkConditions
  readonly random: SeededRandom
  /** Called once both ends have closed. */
  forget(side: SimulatedConnection): void
}

/** The frames of one write. A packet without frames marks the end of the stream. */
interface Packet {
  /** Packets of a stream arrive in this order. */
  readonly number: number
  readonly frames: Uint8Array[]
  byteCount: number
  /** True if the connection broke, or the link dropped it. */
  isLost: boolean
}

/** The kernel's send buffer. `queuedBytes` counts only the bytes beyond it. */
export const socketBufferBytes = 256 * 1024
const drainedThresholdBytes = 64 * 1024

export interface SideOptions {
  /** The host name of this end. */
  readonly localHost: string
  /** The host name of the other end. */
  readonly remoteHost: string
  /** The `host:port` of the other end. */
  readonly remoteAddress: string
  /** Whether frames arrive reliably and in order, or may be lost, duplicated and reordered. */
  readonly delivery: 'stream' | 'datagram'
  /** The id of the key that the peer authenticated with, if any. */
  readonly peerKeyId?: string | undefined
}

/** One end of a simulated connection. Like TCP, it delays and retransmits frames, and stalls in a partition. */
export class SimulatedConnection implements Connection {
  readonly options: SideOptions
  readonly identity?: ConnectionIdentity
  readonly #loop: SimulatedLoop
  readonly #carrier: Carrier
  #peer: SimulatedConnection | undefined
  #handler: ConnectionHandler | undefined
  /** `severed` means that the connection is broken, and this end has not learned of that yet. */
  #state: 'open' | 'severed' | 'closed' = 'open'
  #isMute = false
  #hasSentEnd = false
  /** Deliveries that wait for `handle` to be called. */
  #inbox: (() => void)[] = []
  #inFlight: Packet[] = []
  #stalled: Packet[] = []
  /** The packet that further frames join, if they are sent in the same turn of the simulation. */
  #gathering: Packet | undefined
  #gatheringTurn = -1
  #nextPacket = 0
  #outstandingBytes = 0
  #owesDrainedEvent = false
  #lastArrivalUs = 0
  /** When a link of limited bandwidth has finished sending the packets so far. */
  #linkFreeUs = 0
  #forgetEnd: () => unknown

  constructor(loop: SimulatedLoop, carrier: Carrier, options: SideOptions) {
    this.#loop = loop
    this.#carrier = carrier
    this.options = options
    const { peerKeyId } = options
    if (peerKeyId !== undefined) this.identity = { kind: 'secret', name: 'peer', isNode: false, peerKeyId }
    loop.ref()
    this.#forgetEnd = loop.onEnd((cause) => this.#die(cause))
  }

  get remoteAddress(): string {
    return this.options.remoteAddress
  }

  get localAddress(): string | undefined {
    return this.#peer?.remoteAddress
  }

  get isLocal(): boolean {
    return this.options.localHost === this.options.remoteHost
  }

  get queuedBytes(): number {
    return Math.max(0, this.#outstandingBytes - socketBufferBytes)
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  get peer(): SimulatedConnection | undefined {
    return this.#peer
  }

  /** Whether data sent from this end is waiting because the simulated link is blocked. */
  get hasStalled(): boolean {
    return this.#stalled.length > 0
  }

  /** True if this end's machine has lost power and cannot send. */
  get isMute(): boolean {
    return this.#isMute
  }

  join(peer: SimulatedConnection, notBeforeUs: number): void {
    this.#peer = peer
    this.#lastArrivalUs = notBeforeUs
  }

  handle(handler: ConnectionHandler): void {
    this.#handler = handler
    const inbox = this.#inbox
    this.#inbox = []
    for (const deliver of inbox) this.#loop.dispatchAfter(0, 'frame', this, deliver)
  }

  send(frame: Uint8Array): void {
    if (this.#state === 'closed' || this.#loop.isEnded) return
    this.#loop.chargeFrame(frame.byteLength)
    this.#outstandingBytes += frame.byteLength
    if (this.queuedBytes > drainedThresholdBytes) this.#owesDrainedEvent = true
    if (this.#state === 'severed') return
    const link = this.#outgoingLink()
    const simulation = this.#loop.simulation
    const canGather = this.options.delivery === 'stream' && link.bytesPerMs === Number.POSITIVE_INFINITY
    if (canGather && this.#gathering !== undefined && this.#gatheringTurn === simulation.turn) {
      this.#gathering.frames.push(frame)
      this.#gathering.byteCount += frame.byteLength
      return
    }
    const packet = this.#packet([frame], frame.byteLength)
    this.#gathering = canGather ? packet : undefined
    this.#gatheringTurn = simulation.turn
    if (this.options.delivery === 'stream') this.#launch(packet, link)
    else this.#launchDatagram(packet, link)
  }

  close(): void {
    if (this.#state === 'closed' || this.#loop.isEnded) return
    const wasOpen = this.#state === 'open'
    this.#finish(undefined)
    if (!wasOpen) return
    this.#hasSentEnd = true
    this.#launch(this.#packet([], 0), this.#outgoingLink())
  }

  /** Reports the connection as broken after `delayUs`. A paused process sees the error when it resumes. */
  learnBroken(delayUs: number, message: string): void {
    if (this.#state === 'closed') return
    const error = new AlthingError('unavailable', `connection to ${this.remoteAddress}: ${message}`)
    this.#loop.dispatchAfter(delayUs, 'closed', this, () => this.#finish(error))
  }

  /**
   * Simulates a broken connection: stops sending, and drops a random number of the last frames in flight.
   * Returns the time by which the others will have arrived.
   */
  sever(): number {
    if (this.#state === 'open') this.#state = 'severed'
    const packets = [...this.#inFlight, ...this.#stalled].toSorted((a, b) => a.number - b.number)
    const survivors = this.#carrier.random.integer(0, packets.length)
    for (const packet of packets.slice(survivors)) packet.isLost = true
    this.#stalled = this.#stalled.filter((packet) => !packet.isLost)
    return survivors === 0 ? 0 : this.#lastArrivalUs
  }

  /** Resends, in order, the frames that a blocked link held up. */
  resumeStalled(): void {
    if (this.#stalled.length === 0 || this.#outgoingLink().isBlocked) return
    const stalled = this.#stalled
    this.#stalled = []
    const random = this.#carrier.random
    const backoffUs = random.integer(0, 1_000_000)
    for (const packet of stalled) this.#launch(packet, this.#outgoingLink(), backoffUs)
  }

  #packet(frames: Uint8Array[], byteCount: number): Packet {
    return { number: this.#nextPacket++, frames, byteCount, isLost: false }
  }

  /** Sends a packet of a stream. It arrives after the link's delay, and never before an earlier packet. */
  #launch(packet: Packet, link: LinkConditions, extraUs = 0): void {
    const { random } = this.#carrier
    const departUs = this.#departUs(packet, link)
    const delayUs = drawDelayUs(link, random) + drawRetransmissionUs(link, random) + extraUs
    this.#lastArrivalUs = Math.max(this.#lastArrivalUs, departUs + delayUs)
    this.#travel(packet, this.#lastArrivalUs)
  }

  /** Sends a datagram, which may be lost, duplicated or overtaken. It never arrives before the handshake has. */
  #launchDatagram(packet: Packet, link: LinkConditions): void {
    const { random } = this.#carrier
    const departUs = this.#departUs(packet, link)
    const copies = random.chance(link.duplicateRate) ? 2 : 1
    for (let copy = 0; copy < copies; copy++) {
      const heldUs = random.chance(link.reorderRate) ? random.integer(0, 50_000) : 0
      const arrivalUs = Math.max(departUs + drawDelayUs(link, random) + heldUs, this.#lastArrivalUs)
      const isLost = random.chance(link.lossRate)
      const part: Packet = { ...packet, byteCount: copy === 0 ? packet.byteCount : 0, isLost }
      this.#travel(part, arrivalUs)
    }
  }

  #departUs(packet: Packet, link: LinkConditions): number {
    const nowUs = this.#loop.simulation.nowUs
    if (link.bytesPerMs === Number.POSITIVE_INFINITY) return nowUs
    const transferUs = Math.ceil((packet.byteCount / link.bytesPerMs) * 1000)
    this.#linkFreeUs = Math.max(nowUs, this.#linkFreeUs) + transferUs
    return this.#linkFreeUs
  }

  #travel(packet: Packet, arrivalUs: number): void {
    this.#inFlight.push(packet)
    const { simulation } = this.#loop
    simulation.schedule(Math.max(0, arrivalUs - simulation.nowUs), () => this.#arrive(packet))
  }

  /** Whether an earlier packet, which a blocked link had held up, is still in flight. */
  #isOvertaking({ number }: Packet): boolean {
    if (this.options.delivery !== 'stream') return false
    return this.#inFlight.some((other) => other.number < number && !other.isLost)
  }

  /**
   * Handles a packet's arrival at the receiving machine, even if its process is paused. A stream's packet stalls at a
   * blocked link, and waits for earlier packets. A datagram is dropped there.
   */
  #arrive(packet: Packet): void {
    this.#inFlight.splice(this.#inFlight.indexOf(packet), 1)
    const isStream = this.options.delivery === 'stream' || packet.frames.length === 0
    const mustWait = isStream && (this.#outgoingLink().isBlocked || this.#stalled.length > 0)
    if (mustWait && !packet.isLost) {
      if (!this.#isMute) this.#stalled.push(packet)
    } else if (!packet.isLost && this.#isOvertaking(packet)) {
      this.#travel(packet, this.#lastArrivalUs)
    } else if (packet.isLost || this.#outgoingLink().isBlocked) {
      this.#loop.simulation.record('lost', this.#loop.name, packet.byteCount)
      this.#acknowledge(packet.byteCount)
    } else {
      this.#peer?.receive(packet, () => this.#acknowledge(packet.byteCount))
    }
  }

  receive(packet: { readonly frames: readonly Uint8Array[] }, acknowledge: () => void): void {
    if (this.#loop.isEnded || this.#state === 'closed') return this.#answerClosed(packet)
    const [first] = packet.frames
    if (first === undefined) {
      this.#loop.dispatch('closed', this, 'end', () => this.#finish(undefined))
      return
    }
    this.#loop.dispatch('frame', this, digest(first), () => {
      acknowledge()
      this.#deliver(packet.frames)
    })
  }

  /** A frame for a connection that is gone is answered with a reset. */
  #answerClosed(packet: { readonly frames: readonly Uint8Array[] }): void {
    const canAnswer = !this.#isMute && !this.#hasSentEnd && !this.#outgoingLink().isBlocked
    if (canAnswer && packet.frames.length > 0)
      this.#peer?.learnBroken(drawDelayUs(this.#outgoingLink(), this.#carrier.random), 'reset by the peer')
  }

  #deliver(frames: readonly Uint8Array[]): void {
    if (this.#handler === undefined) {
      this.#inbox.push(() => this.#deliver(frames))
      return
    }
    for (const frame of frames) {
      if (this.#state === 'closed') return
      if (frame.byteLength > maxFrameBytes) return this.#refuseFrame(frame.byteLength)
      this.#loop.chargeFrame(frame.byteLength)
      // The bytes are copied, as by a real socket, so neither side sees the other's changes.
      this.#handler.frame(new Uint8Array(frame))
    }
  }

  #refuseFrame(byteCount: number): void {
    const message = `a frame of ${byteCount} bytes from ${this.remoteAddress} is over the limit of ${maxFrameBytes}`
    this.#peer?.learnBroken(drawDelayUs(this.#outgoingLink(), this.#carrier.random), 'reset by the peer')
    this.#finish(new AlthingError('too-large', message))
  }

  #acknowledge(byteCount: number): void {
    this.#outstandingBytes -= byteCount
    if (!this.#owesDrainedEvent || this.queuedBytes > 0 || this.#state === 'closed') return
    this.#owesDrainedEvent = false
    this.#loop.dispatchAfter(0, 'drained', this, () => {
      if (this.#state !== 'closed') this.#handler?.drained?.()
    })
  }

  /** Closes this end, and tells its handler. */
  #finish(error: Error | undefined): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#outstandingBytes = 0
    this.#forgetEnd()
    this.#loop.dispatchAfter(0, 'closed', this, () => {
      this.#loop.unref()
      if (this.#handler !== undefined) this.#handler.closed(error)
      else this.#inbox.push(() => this.#handler?.closed(error))
    })
    this.#forgetWhenOver()
  }

  /** Closes this end because its event loop has ended. The peer is told, unless the machine has lost power. */
  #die(cause: EndCause): void {
    if (this.#state === 'closed') return
    const isIdle =
      this.#state === 'open' &&
      this.#peer !== undefined &&
      this.#outstandingBytes + this.#peer.#outstandingBytes === 0
    const arrivedUs = this.sever()
    this.#state = 'closed'
    this.#isMute = cause === 'power'
    if (cause === 'power') this.#loseStalled()
    else this.#tellPeer(arrivedUs, isIdle)
    this.#forgetWhenOver()
  }

  /** After a power loss, nobody retransmits the stalled packets, so those behind them are lost too. */
  #loseStalled(): void {
    const [first] = this.#stalled
    this.#stalled = []
    if (first === undefined) return
    for (const packet of this.#inFlight) if (packet.number > first.number) packet.isLost = true
  }

  /** The kernel closes the connections of a killed process: idle ones cleanly, and others by a reset. */
  #tellPeer(arrivedUs: number, isIdle: boolean): void {
    const peer = this.#peer
    if (peer === undefined) return
    const nowUs = this.#loop.simulation.nowUs
    const link = this.#outgoingLink()
    const delayUs = Math.max(arrivedUs - nowUs, 0) + drawDelayUs(link, this.#carrier.random)
    // Behind a partition, the peer finds out by its own timeout.
    if (link.isBlocked || peer.isClosed) return
    if (isIdle) peer.#loop.dispatchAfter(delayUs, 'closed', peer, () => peer.#finish(undefined))
    else peer.learnBroken(delayUs, 'reset by the peer')
  }

  #forgetWhenOver(): void {
    if (this.#peer === undefined || this.#peer.isClosed) this.#carrier.forget(this)
  }

  #outgoingLink(): LinkConditions {
    return this.#carrier.link(this.options.localHost, this.options.remoteHost)
  }
}
