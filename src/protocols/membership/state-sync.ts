import { claimBytes, isLive } from './claim.ts'
import type { Claims } from './claims.ts'
import { type Core, headBytes } from './core.ts'
import type { MemberRecord } from './member-record.ts'
import type { Namesake } from './namesake.ts'
import type { Claim, MemberId, Page, Sync } from './types.ts'

/** The most full states to send in one period. Peers that get none ask again. */
const maxStatesPerPeriod = 8
const maxSeedsAsked = 16

/**
 * Exchanges full member lists: on joining, and periodically with a random peer, to repair what gossip has missed. It
 * also contacts failed members, so that the halves of a partitioned group merge again.
 */
export class StateSync {
  readonly #core: Core
  readonly #claims: Claims
  readonly #namesake: Namesake
  #seeds: readonly string[] = []
  /** The seed addresses at which no member is known yet. */
  #unmetSeeds: readonly string[] = []
  #nextJoinMs = Number.POSITIVE_INFINITY
  #joinAttempts = 0
  #nextSyncMs: number
  #nextReconnectMs: number
  /** Until this time, after a first join, what this member learns is new only to itself, and is not gossiped. */
  #newUntilMs = 0
  /** How many quick syncs still follow a join, in case pages of the first one were lost. */
  #quickSyncsLeft = 0
  #statesSent = 0
  #periodStartMs = 0

  constructor(core: Core, claims: Claims, namesake: Namesake) {
    const { nowMs, random, options } = core
    this.#core = core
    this.#claims = claims
    this.#namesake = namesake
    this.#nextSyncMs = nowMs + options.syncIntervalMs * (0.5 + random.float() / 2)
    this.#nextReconnectMs = nowMs + options.reconnectIntervalMs * (0.5 + random.float() / 2)
  }

  get dueMs(): number {
    return Math.min(this.#nextJoinMs, this.#nextSyncMs, this.#nextReconnectMs)
  }

  join(addresses: readonly string[]): void {
    this.#seeds = addresses
    this.#unmetSeeds = addresses.filter((address) => address !== this.#core.self.details.address)
    this.#joinAttempts = 0
    this.#nextJoinMs = addresses.length === 0 ? Number.POSITIVE_INFINITY : this.#core.nowMs
    this.tick()
  }

  tick(): void {
    const { nowMs, options } = this.#core
    if (nowMs >= this.#nextJoinMs) this.#askSeeds()
    if (nowMs >= this.#nextSyncMs) {
      const isQuick = this.#quickSyncsLeft > 0
      if (isQuick) this.#quickSyncsLeft--
      this.#nextSyncMs = nowMs + this.#jittered(isQuick ? options.probeIntervalMs : options.syncIntervalMs)
      const [id] = this.#core.order.some(1, () => true)
      if (id !== undefined) this.ask(this.#core.records.get(id) as MemberRecord)
    }
    if (nowMs >= this.#nextReconnectMs) {
      this.#nextReconnectMs = nowMs + this.#jittered(options.reconnectIntervalMs)
      this.#contactMissingMember()
    }
  }

  ask(record: MemberRecord): void {
    this.askAt(record.details.address, this.#core.buddyClaim(record))
  }

  askAt(address: string, first?: Claim): void {
    this.#core.send(address, { type: 'sync', digest: this.#core.digest }, first)
  }

  asked({ digest }: Sync, replyTo: string): void {
    if (digest === this.#core.digest) {
      this.#core.sendWith(replyTo, { type: 'page', wantsBack: false }, [this.#core.self])
    } else this.#sendState(replyTo, true)
  }

  /** Applies one page of a peer's full state. The first page that arrives completes a join. */
  received({ from, wantsBack, claims }: Page, replyTo: string): void {
    const wasJoining = this.#nextJoinMs < Number.POSITIVE_INFINITY
    const namesakeAddress = wasJoining ? this.#namesakeIn(claims) : undefined
    // The join is retried until the name conflict is settled.
    if (namesakeAddress !== undefined && this.#namesake.mustWaitFor(namesakeAddress)) return
    const { nowMs, options, order } = this.#core
    if (wasJoining && order.size === 0) this.#newUntilMs = nowMs + 3 * options.probeIntervalMs
    this.#stopJoining()
    this.#claims.isNewHere = nowMs < this.#newUntilMs
    this.#claims.takeState(claims)
    this.#claims.isNewHere = false
    if (wantsBack) this.#sendState(replyTo, false)
    if (wasJoining) this.#joined(from)
  }

  /** The address of another process that the claims show alive under this member's name. */
  #namesakeIn(claims: readonly Claim[]): string | undefined {
    const { id, details } = this.#core.self
    const claim = claims.find((other) => other.id === id && isLive(other))
    return claim?.details?.address === details.address ? undefined : claim?.details?.address
  }

  #joined(by: MemberId): void {
    const { nowMs, options } = this.#core
    this.#quickSyncsLeft = 2
    this.#nextSyncMs = nowMs + this.#jittered(options.probeIntervalMs)
    // Gossip this member's arrival too, rather than rely on the seed alone.
    this.#core.news.add(this.#core.self)
    this.#core.emit({ type: 'joined', by })
  }

  #stopJoining(): void {
    this.#nextJoinMs = Number.POSITIVE_INFINITY
    this.#seeds = []
  }

  #askSeeds(): void {
    const { nowMs, options } = this.#core
    this.#joinAttempts++
    this.#nextJoinMs = nowMs + this.#jittered(options.probeIntervalMs * Math.min(8, this.#joinAttempts))
    const from = (this.#joinAttempts - 1) * maxSeedsAsked
    const count = Math.min(maxSeedsAsked, this.#seeds.length)
    for (let i = 0; i < count; i++) this.askAt(this.#seeds[(from + i) % this.#seeds.length] as string)
  }

  #contactMissingMember(): void {
    const { records, random } = this.#core
    const all = [...records.values()]
    const known = new Set(all.map(({ details }) => details.address))
    this.#unmetSeeds = this.#unmetSeeds.filter((address) => !known.has(address))
    const failed = all.filter(({ claim }) => claim.state === 'failed')
    const missing = failed.length + this.#unmetSeeds.length
    if (missing === 0) return
    const choice = random.integer(0, missing - 1)
    const record = failed[choice]
    if (record === undefined) this.askAt(this.#unmetSeeds[choice - failed.length] as string)
    else this.ask(record)
  }

  #sendState(to: string, wantsBack: boolean): void {
    if (!this.#maySendState()) return
    const core = this.#core
    const room = core.options.messageBytesMax - headBytes(core.options.id, { type: 'page', wantsBack })
    let page: Claim[] = []
    let bytes = 0
    let isFirst = true
    const flush = (): void => {
      core.sendWith(to, { type: 'page', wantsBack: wantsBack && isFirst }, page)
      isFirst = false
      page = []
      bytes = 0
    }
    for (const claim of this.#allClaims()) {
      const size = claimBytes(claim)
      if (bytes + size > room) flush()
      page.push(claim)
      bytes += size
    }
    flush()
  }

  *#allClaims(): Generator<Claim> {
    yield this.#core.self
    for (const record of this.#core.records.values()) yield record.fullClaim
  }

  #maySendState(): boolean {
    const { nowMs, options } = this.#core
    if (nowMs - this.#periodStartMs >= options.probeIntervalMs) {
      this.#periodStartMs = nowMs
      this.#statesSent = 0
    }
    return this.#statesSent++ < maxStatesPerPeriod
  }

  #jittered(ms: number): number {
    return ms * (0.75 + this.#core.random.float() / 2)
  }
}
