import type { Core } from './core.ts'
import type { Ack, MemberId, PingRequest } from './types.ts'

interface Relay {
  readonly target: MemberId
  readonly replyTo: string
  /** The sequence number of the requester's probe. */
  readonly seq: number
  readonly nackMs: number
  readonly endMs: number
  isNacked: boolean
}

/** The most indirect probes in flight. Further requests are ignored. */
const maxRelays = 256
/** A nack is sent after this share of the probe timeout, so that it arrives in time (Lifeguard, section IV.A). */
const nackShare = 0.8

/** SWIM's indirect probes: pings that this member sends for peers whose own ping got no answer. */
export class Relays {
  readonly #core: Core
  readonly #relays = new Map<number, Relay>()

  constructor(core: Core) {
    this.#core = core
  }

  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const { isNacked, nackMs, endMs } of this.#relays.values())
      dueMs = Math.min(dueMs, isNacked ? endMs : nackMs)
    return dueMs
  }

  begin({ seq, target, targetAddress }: PingRequest, replyTo: string, ownSeq: number): void {
    const core = this.#core
    if (this.#relays.size >= maxRelays) return
    const { probeTimeoutMs, probeIntervalMs, refinements } = core.options
    this.#relays.set(ownSeq, {
      target,
      replyTo,
      seq,
      nackMs: core.nowMs + nackShare * probeTimeoutMs,
      endMs: core.nowMs + probeIntervalMs,
      isNacked: !refinements.localHealth,
    })
    const record = core.records.get(target)
    const ping = { type: 'ping', seq: ownSeq, to: target, score: core.health.score } as const
    core.send(targetAddress, ping, core.buddyClaim(record))
  }

  /** Forwards an ack to the requester. Returns false if it answers no indirect probe. */
  acked({ seq, from }: Ack): boolean {
    const relay = this.#relays.get(seq)
    if (relay?.target !== from) return false
    this.#relays.delete(seq)
    this.#core.send(relay.replyTo, { type: 'ack', seq: relay.seq, score: this.#core.health.score })
    return true
  }

  tick(): void {
    const { nowMs } = this.#core
    for (const [seq, relay] of this.#relays) {
      if (relay.endMs <= nowMs) this.#relays.delete(seq)
      else if (!relay.isNacked && relay.nackMs <= nowMs) {
        relay.isNacked = true
        this.#core.send(relay.replyTo, { type: 'nack', seq: relay.seq })
      }
    }
  }
}
