import { unreachable } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import type { Random } from '../../core/contracts/world.ts'
import { Claims } from './claims.ts'
import { Core } from './core.ts'
import { Namesake } from './namesake.ts'
import { OwnHealth } from './own-health.ts'
import { Prober } from './prober.ts'
import { Relays } from './relays.ts'
import { StateSync } from './state-sync.ts'
import {
  type MemberId,
  type MemberView,
  type SwimEffect,
  type SwimEvent,
  type SwimMessage,
  type SwimOptions,
  type SwimStats,
  swimDefaults,
  swimTimes,
} from './types.ts'
import { validateSwimOptions } from './validate-options.ts'

/**
 * One member of a gossip group, as a pure state machine. It implements SWIM (Das, Gupta and Motivala, 2002) with
 * suspicion, round-robin probes and infection-style dissemination, and Lifeguard (Dadgar, Phillips and Currey, 2018).
 * We add two rules: a member suspects nobody right after its own stall, and a slow member is degraded, not suspect.
 *
 *     event ──> step ──┬─ Prober       ping, ping request, verdict          ┐
 *                      ├─ Relays       pings for others, nack               ├─ Claims ──> member list, gossip
 *                      ├─ StateSync    join, full sync, reconnection        ┘
 *                      ├─ Namesake     name conflicts
 *                      └─ OwnHealth    whether this member is degraded
 *
 * It reports who responds. It must not decide membership or authority, since each side of a partition sees the other
 * as failed.
 */
export class Swim {
  readonly options: SwimOptions
  readonly #core: Core
  readonly #claims: Claims
  readonly #prober: Prober
  readonly #relays: Relays
  readonly #sync: StateSync
  readonly #health: OwnHealth
  readonly #namesake: Namesake
  #nextForgetMs: number

  /** The machine keeps drawing from `random`. `nowMs` is monotonic time. Throws `invalid-argument`. */
  constructor(
    options: Partial<SwimOptions> & Pick<SwimOptions, 'id' | 'address'>,
    random: Random,
    nowMs: number,
  ) {
    const { probeIntervalMs, probeTimeoutMs } = withDefaults(swimDefaults, options)
    const times = swimTimes(probeIntervalMs, probeTimeoutMs)
    this.options = validateSwimOptions(withDefaults({ ...swimDefaults, ...times }, options))
    this.#core = new Core(this.options, random, nowMs)
    this.#namesake = new Namesake(this.#core, () => this.#prober.nextSeq())
    this.#claims = new Claims(this.#core, (address) => this.#namesake.claimed(address))
    this.#prober = new Prober(this.#core, this.#claims)
    this.#relays = new Relays(this.#core)
    this.#sync = new StateSync(this.#core, this.#claims, this.#namesake)
    this.#health = new OwnHealth(this.#core, this.#claims)
    this.#nextForgetMs = nowMs + this.options.forgetMs / 2
  }

  /** When the next `tick` is due. It may change with each step. */
  get dueMs(): number {
    const { self, suspects, recovering } = this.#core
    if (self.state === 'left' || this.#namesake.hasYielded) return Number.POSITIVE_INFINITY
    let dueMs = Math.min(this.#prober.dueMs, this.#relays.dueMs, this.#sync.dueMs, this.#nextForgetMs)
    for (const { suspicion } of suspects) dueMs = Math.min(dueMs, suspicion?.dueMs ?? dueMs)
    for (const { recoveredUntilMs } of recovering) dueMs = Math.min(dueMs, recoveredUntilMs)
    return dueMs
  }

  /** Handles one event. `nowMs` never goes back. */
  step(event: SwimEvent, nowMs: number): SwimEffect[] {
    const core = this.#core
    if (this.#namesake.hasYielded) return []
    const lateMs = nowMs - this.dueMs
    core.nowMs = nowMs
    const hasStalled = lateMs > this.options.stallMs
    if (hasStalled) this.#stalled(lateMs)
    this.#handle(event, !hasStalled)
    if (core.self.state === 'alive') this.#health.settle()
    return core.takeEffects()
  }

  get stats(): SwimStats {
    return this.#core.stats
  }

  /** This member's own state, as it announces it. */
  get self(): MemberView {
    const { self, health } = this.#core
    const { id, incarnation, details, state } = self
    const liveState = details.degraded === '' ? 'alive' : 'degraded'
    return {
      id,
      address: details.address,
      tags: details.tags,
      state: state === 'left' ? 'left' : liveState,
      sinceMs: this.#core.selfSinceMs,
      incarnation,
      degraded: details.degraded,
      suspectedBy: [],
      roundTripMs: undefined,
      healthScore: health.score,
    }
  }

  /** All other known members, including those that failed or left recently. */
  *members(): Generator<MemberView> {
    for (const record of this.#core.records.values()) yield record.view(this.#core.nowMs)
  }

  member(id: MemberId): MemberView | undefined {
    return this.#core.records.get(id)?.view(this.#core.nowMs)
  }

  /** The number of members believed to be alive, including this one. */
  get size(): number {
    return this.#core.size
  }

  /** The number of claims that this member is still gossiping. */
  get newsSize(): number {
    return this.#core.news.size
  }

  #handle(event: SwimEvent, isTimely: boolean): void {
    const core = this.#core
    if (core.self.state === 'left' && event.type !== 'receive') return
    switch (event.type) {
      case 'tick':
        this.#tick()
        return
      case 'receive':
        if (event.message.from === core.options.id) this.#namesake.heard(event.message, event.replyTo)
        else this.#receive(event.message, event.replyTo, isTimely)
        return
      case 'join':
        this.#sync.join(event.addresses)
        return
      case 'leave':
        this.#leave()
        return
      case 'setTags':
        this.#claims.setDetails({ ...core.self.details, tags: event.tags })
        return
      case 'setHealth':
        this.#health.setApplicationReason(event.degraded)
        return
      case 'introduce':
        this.#introduce(event.id, event.address)
        return
      case 'remove': {
        const record = core.records.get(event.id)
        if (record !== undefined) this.#claims.forget(record)
        return
      }
      default:
        unreachable(event)
    }
  }

  #tick(): void {
    this.#claims.settle()
    this.#relays.tick()
    this.#prober.tick()
    this.#sync.tick()
    this.#settleRecovered()
    if (this.#core.nowMs >= this.#nextForgetMs) this.#forgetEnded()
  }

  #receive(message: SwimMessage, replyTo: string, isTimely: boolean): void {
    const core = this.#core
    if (message.type !== 'page') for (const claim of message.claims) this.#claims.take(claim)
    if (core.self.state === 'left') return
    if (message.type === 'ping' || message.type === 'ack') {
      const record = core.records.get(message.from)
      if (record !== undefined) record.score = message.score
    }
    switch (message.type) {
      case 'ping':
        this.#pinged(message.seq, message.to, message.from, replyTo)
        return
      case 'ack':
        if (!this.#relays.acked(message)) this.#prober.acked(message, isTimely)
        return
      case 'pingRequest':
        this.#relays.begin(message, replyTo, this.#prober.nextSeq())
        return
      case 'nack':
        this.#prober.nacked(message)
        return
      case 'slow':
        this.#health.reportedSlow(message.from)
        return
      case 'sync':
        this.#sync.asked(message, replyTo)
        return
      case 'page':
        this.#sync.received(message, replyTo)
        return
      case 'gossip':
        return
      default:
        unreachable(message)
    }
  }

  #pinged(seq: number, to: MemberId, from: MemberId, replyTo: string): void {
    const core = this.#core
    if (to !== core.options.id) return
    const record = core.records.get(from)
    // Tell a sender at an unexpected address where its name is recorded. It may have a name conflict.
    const recordedClaim =
      record?.isLive === true && record.details.address !== replyTo ? record.fullClaim : undefined
    core.send(
      replyTo,
      { type: 'ack', seq, score: core.health.score },
      core.buddyClaim(record) ?? recordedClaim,
    )
    // The sender is unknown here: it joined while this member was cut off, or it was forgotten.
    if (record === undefined) this.#sync.askAt(replyTo)
  }

  #stalled(lateMs: number): void {
    const core = this.#core
    core.stats.stalls++
    this.#health.stalled(lateMs)
    if (!core.options.refinements.stallAware) return
    core.health.change(1)
    this.#prober.stalled()
    for (const { suspicion } of core.suspects) suspicion?.extend(lateMs)
  }

  #introduce(id: MemberId, address: string): void {
    const core = this.#core
    const record = core.records.get(id)
    if (id === core.options.id || record?.details.address === address) return
    if (record !== undefined) this.#claims.forget(record)
    // The caller introduces it to the other members too, so it is not gossiped.
    this.#claims.isNewHere = true
    this.#claims.take({
      id,
      incarnation: 0,
      state: 'alive',
      by: '',
      details: { address, tags: {}, degraded: '' },
    })
    this.#claims.isNewHere = false
  }

  /** Announces the departure at once, since this member may exit before its next period. */
  #leave(): void {
    const core = this.#core
    core.updateSelf({ state: 'left' })
    const { self, transmissions } = core
    for (const id of core.order.some(transmissions, () => true)) {
      const record = core.records.get(id)
      if (record !== undefined) core.send(record.details.address, { type: 'gossip' }, self)
    }
    core.emit({ type: 'leaveTold' })
  }

  #settleRecovered(): void {
    const { recovering, nowMs } = this.#core
    for (const record of [...recovering]) {
      if (record.recoveredUntilMs > nowMs) continue
      recovering.delete(record)
      this.#core.changed(record)
    }
  }

  #forgetEnded(): void {
    const { records, nowMs } = this.#core
    const { forgetMs } = this.options
    this.#nextForgetMs = nowMs + forgetMs / 2
    for (const record of [...records.values()]) {
      if (record.endedMs > 0 && nowMs - record.endedMs >= forgetMs) this.#claims.forget(record)
    }
  }
}
