import { onTicks } from '../../core/contracts/beat.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { decodeSwimMessage, encodeSwimMessage } from '../../protocols/membership/message-codec.ts'
import { SwimRunner } from '../../protocols/membership/swim-runner.ts'
import type { MemberView, SwimEffect, SwimMessage } from '../../protocols/membership/types.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { Member, PeerTransport } from '../transport/peer-transport.ts'
import type { MemberSight, NodeVitals } from '../node/node-status.ts'

export interface MemberWatchOptions {
  readonly world: World
  readonly self: NodeId
  readonly transport: Pick<PeerTransport, 'gossip'>
  /** Whether this node has a region, in which case other members may be far away. */
  readonly hasRegion?: boolean
  members(): readonly Member[]
  /** Whether any node has heard from the member. One that never connected is not reported as failed. */
  isKnown(member: NodeId): boolean
  vitals(): NodeVitals | undefined
  /** Whether this node's disk is almost full. */
  isDiskLow(): boolean
}

/** All nodes learn of a dead one in about five seconds. A live suspect has three probe intervals to refute that. */
const timing = { probeIntervalMs: 1_000, probeTimeoutMs: 500, suspicionAlpha: 3 } as const
/** Between regions, a round trip of 300 ms is healthy. */
const distantTiming = { probeIntervalMs: 1_500, probeTimeoutMs: 750, slowMs: 550 } as const
/** Gossip in effect never forgets a member, since consensus decides who is one. */
const forgetMs = 2 ** 40
/** A node reports itself degraded from these event loop delays on, measured over the last 10 to 20 seconds. */
const loopDelayP99Ms = 250
const maxLoopDelayMs = 1_000
const reasonEventLoop = 'event-loop'
const reasonDisk = 'disk-full'

/**
 * The cluster's failure detector: SWIM over the peer connections. It only informs operators. Consensus decides who is
 * a member and who leads.
 */
export class MemberWatch {
  readonly #options: MemberWatchOptions
  readonly #runner: SwimRunner
  readonly #introduced = new Set<NodeId>()
  #timer: Timer | undefined
  #degraded = ''

  constructor(options: MemberWatchOptions) {
    const { world, self } = options
    this.#options = options
    this.#runner = new SwimRunner({
      world,
      swim: {
        id: String(self),
        address: String(self),
        // The time makes it higher than before a restart. If the clock was set back, SWIM raises it when needed.
        incarnation: Math.max(1, Math.floor(world.clock.wallMs() / 1_000)),
        forgetMs,
        ...timing,
        ...(options.hasRegion === true && distantTiming),
      },
      send: (to, message) => this.#options.transport.gossip(Number(to), encodeSwimMessage(message)),
      happened: (effect) => this.#logChange(effect),
    })
  }

  start(): void {
    this.#syncWithCluster()
    this.#timer = onTicks(this.#options.world).after(timing.probeIntervalMs, () => this.start())
  }

  /** Handles a gossip message. An unreadable one is dropped, since it may be from a later version. */
  receive(from: NodeId, bytes: Uint8Array): void {
    let message: SwimMessage
    try {
      message = decodeSwimMessage(bytes)
    } catch (error) {
      const reason = asAlthingError(error).message
      this.#options.world.logger.log('debug', 'ignored a malformed gossip message', { from, reason })
      return
    }
    // The connection identifies the sender, so no node can speak for another.
    if (message.from === String(from)) this.#runner.step({ type: 'receive', message, replyTo: message.from })
  }

  /** The member's health, or `undefined` if it has not been seen, or runs a version without gossip. */
  sightOf(member: NodeId): MemberSight | undefined {
    const { swim } = this.#runner
    const view = member === this.#options.self ? swim.self : swim.member(String(member))
    return view === undefined ? undefined : sightOf(view, this.#options.world.clock.monotonicMs())
  }

  close(): void {
    this.#timer?.cancel()
    this.#runner.close()
  }

  /** Tells SWIM which members have joined or left, and whether this node is degraded. */
  #syncWithCluster(): void {
    const { self, members } = this.#options
    const watched = new Set(
      members().flatMap(({ id }) => (id !== self && this.#options.isKnown(id) ? [id] : [])),
    )
    for (const id of watched) {
      if (!this.#introduced.has(id))
        this.#runner.step({ type: 'introduce', id: String(id), address: String(id) })
      this.#introduced.add(id)
    }
    for (const { id } of [...this.#runner.swim.members()]) {
      if (watched.has(Number(id))) continue
      this.#introduced.delete(Number(id))
      this.#runner.step({ type: 'remove', id })
    }
    const degraded = this.#degradedReason()
    if (degraded !== this.#degraded) this.#runner.step({ type: 'setHealth', degraded })
    this.#degraded = degraded
  }

  #degradedReason(): string {
    const { vitals, isDiskLow } = this.#options
    const loopDelay = vitals()?.loopDelay
    if (loopDelay !== undefined && (loopDelay.p99Ms >= loopDelayP99Ms || loopDelay.maxMs >= maxLoopDelayMs))
      return reasonEventLoop
    return isDiskLow() ? reasonDisk : ''
  }

  #logChange(effect: Exclude<SwimEffect, { type: 'send' }>): void {
    if (effect.type !== 'changed' || effect.member.state === effect.before) return
    const { id, state, degraded, suspectedBy } = effect.member
    const level = state === 'failed' || state === 'suspect' ? 'warn' : 'info'
    this.#options.world.logger.log(level, 'the health of a member changed', {
      member: Number(id),
      state,
      before: effect.before,
      ...(degraded === '' ? {} : { degraded }),
      ...(suspectedBy.length === 0 ? {} : { suspectedBy }),
    })
  }
}

function sightOf(member: MemberView, nowMs: number): MemberSight {
  const { state, sinceMs, incarnation, degraded, suspectedBy, roundTripMs, healthScore } = member
  return {
    state,
    forMs: Math.max(0, Math.round(nowMs - sinceMs)),
    incarnation,
    ...(degraded === '' ? {} : { degraded }),
    ...(suspectedBy.length === 0 ? {} : { suspectedBy: suspectedBy.map(Number) }),
    ...(roundTripMs === undefined ? {} : { roundTripMs: Math.round(roundTripMs * 1_000) / 1_000 }),
    ...(healthScore === undefined ? {} : { healthScore }),
  }
}
