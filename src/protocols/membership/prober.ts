import type { Claims } from './claims.ts'
import type { Core } from './core.ts'
import type { MemberRecord } from './member-record.ts'
import type { Ack, MemberId, Nack } from './types.ts'

interface Probe {
  readonly seq: number
  readonly target: MemberId
  readonly sentMs: number
  readonly indirectMs: number
  helpers: readonly MemberId[]
  readonly silentHelpers: Set<MemberId>
  hasAskedHelpers: boolean
  isAnswered: boolean
}

/** How many expired probes to remember. A late answer to one distinguishes a slow member from a dead one. */
const maxExpired = 16

/**
 * SWIM's failure detector (section 3). Each period, it pings one member. If the ping times out, it asks helpers to
 * ping that member. Without any answer by the end of the period, it suspects the member. With Lifeguard's LHA-Probe,
 * both times grow while this member's own health is poor.
 */
export class Prober {
  readonly #core: Core
  readonly #claims: Claims
  readonly #expired = new Map<number, { readonly target: MemberId; readonly sentMs: number }>()
  #probe: Probe | undefined
  #nextPeriodMs: number
  #seq: number

  constructor(core: Core, claims: Claims) {
    this.#core = core
    this.#claims = claims
    // Stagger the members' periods.
    this.#nextPeriodMs = core.nowMs + core.random.float() * core.options.probeIntervalMs
    this.#seq = core.random.integer(1, 2 ** 31)
  }

  get dueMs(): number {
    const probe = this.#probe
    if (probe === undefined || probe.isAnswered || probe.hasAskedHelpers) return this.#nextPeriodMs
    return Math.min(probe.indirectMs, this.#nextPeriodMs)
  }

  /** Returns a sequence number for a ping, unique within this process's run. */
  nextSeq(): number {
    this.#seq = this.#seq >= 2 ** 32 - 1 ? 1 : this.#seq + 1
    return this.#seq
  }

  tick(): void {
    const { nowMs } = this.#core
    const probe = this.#probe
    if (probe !== undefined && !probe.isAnswered && !probe.hasAskedHelpers && nowMs >= probe.indirectMs)
      this.#askHelpers(probe)
    if (nowMs < this.#nextPeriodMs) return
    if (probe !== undefined) this.#concludeProbe(probe)
    this.#beginProbe()
  }

  /** Abandons the current probe after this member has stalled, since the answer may have come in time. */
  stalled(): void {
    const { nowMs, options, random } = this.#core
    if (this.#probe !== undefined) this.#rememberExpired(this.#probe)
    this.#probe = undefined
    this.#nextPeriodMs = nowMs + random.float() * options.probeTimeoutMs
  }

  /** Handles an ack. `isTimely` is false if a local stall delayed it. */
  acked({ from, seq }: Ack, isTimely: boolean): void {
    const probe = this.#probe
    if (probe?.seq !== seq) {
      this.#ackedLate(from, seq, isTimely)
      return
    }
    if (from !== probe.target && !probe.helpers.includes(from)) return
    const record = this.#core.records.get(probe.target)
    if (from === probe.target && record !== undefined && isTimely && !probe.isAnswered)
      this.#measure(record, probe.sentMs)
    if (!probe.isAnswered) this.#core.health.change(-1)
    probe.isAnswered = true
  }

  nacked({ from, seq }: Nack): void {
    if (this.#probe?.seq === seq) this.#probe.silentHelpers.delete(from)
  }

  #beginProbe(): void {
    const core = this.#core
    const { probeIntervalMs, probeTimeoutMs } = core.options
    const { multiplier } = core.health
    this.#probe = undefined
    this.#nextPeriodMs = core.nowMs + probeIntervalMs * multiplier
    const target = core.order.next()
    const record = target === undefined ? undefined : core.records.get(target)
    if (record === undefined) {
      // With no peers to probe, the health score recovers by itself.
      core.health.change(-1)
      return
    }
    const seq = this.nextSeq()
    this.#probe = {
      seq,
      target: record.id,
      sentMs: core.nowMs,
      indirectMs: core.nowMs + probeTimeoutMs * multiplier,
      helpers: [],
      silentHelpers: new Set(),
      hasAskedHelpers: false,
      isAnswered: false,
    }
    core.stats.probes++
    const ping = { type: 'ping', seq, to: record.id, score: core.health.score } as const
    core.send(record.details.address, ping, core.buddyClaim(record))
  }

  #askHelpers(probe: Probe): void {
    const core = this.#core
    probe.hasAskedHelpers = true
    const record = core.records.get(probe.target)
    if (record?.isLive !== true) return
    const isSuitable = (id: MemberId): boolean =>
      id !== probe.target && core.records.get(id)?.claim.state === 'alive'
    probe.helpers = core.order.some(core.options.indirectProbes, isSuitable)
    for (const id of probe.helpers) {
      const helper = core.records.get(id)
      if (helper === undefined) continue
      probe.silentHelpers.add(id)
      core.stats.indirectProbes++
      const target = { target: probe.target, targetAddress: record.details.address }
      core.send(
        helper.details.address,
        { type: 'pingRequest', seq: probe.seq, ...target },
        core.buddyClaim(helper),
      )
    }
  }

  #concludeProbe(probe: Probe): void {
    const core = this.#core
    this.#rememberExpired(probe)
    if (probe.isAnswered) return
    const record = core.records.get(probe.target)
    if (record?.isLive !== true) return
    core.stats.probesFailed++
    // A nack shows that this member can be heard. As in memberlist, each silent helper counts against its health.
    core.health.change(probe.helpers.length === 0 ? 1 : probe.silentHelpers.size)
    this.#claims.suspect(record)
  }

  #rememberExpired({ seq, target, sentMs, isAnswered }: Probe): void {
    if (isAnswered) return
    this.#expired.set(seq, { target, sentMs })
    for (const oldest of this.#expired.keys()) {
      if (this.#expired.size <= maxExpired) break
      this.#expired.delete(oldest)
    }
  }

  #ackedLate(from: MemberId, seq: number, isTimely: boolean): void {
    const expired = this.#expired.get(seq)
    if (expired?.target !== from) return
    this.#expired.delete(seq)
    const record = this.#core.records.get(from)
    if (record !== undefined && isTimely) this.#measure(record, expired.sentMs)
  }

  #measure(record: MemberRecord, sentMs: number): void {
    const core = this.#core
    const roundTripMs = core.nowMs - sentMs
    record.answered(roundTripMs, core.options.slowMs)
    if (roundTripMs > core.options.slowMs)
      core.send(record.details.address, { type: 'slow', roundTripMs }, core.buddyClaim(record))
    core.changed(record)
  }
}
