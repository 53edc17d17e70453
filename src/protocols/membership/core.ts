import type { Random } from '../../core/contracts/world.ts'
import { claimBytes, claimDigest, textBytes } from './claim.ts'
import { Dissemination } from './dissemination.ts'
import { LocalHealth } from './local-health.ts'
import type { MemberRecord } from './member-record.ts'
import { ProbeOrder } from './probe-order.ts'
import type { Claim, MemberDetails, MemberId, SwimEffect, SwimMessage, SwimOptions } from './types.ts'

/** A message without its sender, and without the claims that will be piggybacked on it. */
export type MessageBody = SwimMessage extends infer Each
  ? Each extends SwimMessage
    ? Omit<Each, 'from' | 'claims'>
    : never
  : never

/** The state that all parts of the SWIM machine share: the members, the gossip queue, and the step's effects. */
export class Core {
  readonly options: SwimOptions
  readonly random: Random
  readonly news = new Dissemination()
  readonly health: LocalHealth
  readonly records = new Map<MemberId, MemberRecord>()
  /** The other live members, in probe order. */
  readonly order: ProbeOrder
  readonly suspects = new Set<MemberRecord>()
  readonly recovering = new Set<MemberRecord>()
  readonly stats = {
    probes: 0,
    probesFailed: 0,
    indirectProbes: 0,
    messagesSent: 0,
    suspicions: 0,
    failures: 0,
    refutations: 0,
    stalls: 0,
    refusedMembers: 0,
  }
  nowMs: number
  /** When this member's own state (healthy, degraded or left) last changed. */
  selfSinceMs: number
  self: Claim & { readonly details: MemberDetails }
  #digest: number
  #effects: SwimEffect[] = []

  constructor(options: SwimOptions, random: Random, nowMs: number) {
    this.options = options
    this.random = random
    this.nowMs = nowMs
    this.selfSinceMs = nowMs
    this.health = new LocalHealth(options.refinements.localHealth ? options.scoreMax : 0)
    this.order = new ProbeOrder(random)
    const { id, incarnation, address, tags } = options
    this.self = { id, incarnation, state: 'alive', by: '', details: { address, tags, degraded: '' } }
    this.#digest = claimDigest(this.self)
  }

  takeEffects(): SwimEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  emit(effect: SwimEffect): void {
    this.#effects.push(effect)
  }

  /** The number of live members, including this one. */
  get size(): number {
    return this.order.size + 1
  }

  /** A hash of the live members' claims, including this member's. Peers compare it to skip a full sync. */
  get digest(): number {
    return this.#digest
  }

  /** Adds a claim to the digest, or removes it if it was added before. */
  toggleInDigest(claim: Claim): void {
    this.#digest = (this.#digest ^ claimDigest(claim)) >>> 0
  }

  /** How many times each claim is gossiped. */
  get transmissions(): number {
    return Math.max(1, Math.ceil(this.options.lambda * Math.log(this.size + 1)))
  }

  /** Changes this member's claim about itself, and gossips it. */
  updateSelf(
    change: Partial<Pick<Claim, 'incarnation' | 'state'>> & { readonly details?: MemberDetails },
  ): void {
    this.toggleInDigest(this.self)
    const { degraded } = change.details ?? this.self.details
    if (degraded !== this.self.details.degraded || change.state === 'left') this.selfSinceMs = this.nowMs
    this.self = { ...this.self, ...change }
    if (this.self.state === 'alive') this.toggleInDigest(this.self)
    this.news.add(this.self)
  }

  /** Sends a message with as many claims as fit. `first` is always included, and does not count as a transmission. */
  send(to: string, message: MessageBody, first?: Claim): void {
    const { id, messageBytesMax } = this.options
    const room = messageBytesMax - headBytes(id, message)
    const claims =
      first === undefined
        ? this.news.take(room, this.transmissions)
        : [first, ...this.news.take(room - claimBytes(first), this.transmissions, first.id)]
    this.sendWith(to, message, claims)
  }

  sendWith(to: string, message: MessageBody, claims: readonly Claim[]): void {
    this.stats.messagesSent++
    const whole = { ...message, from: this.options.id, claims } as SwimMessage
    this.#effects.push({ type: 'send', to, message: whole })
  }

  /** The claim that tells a receiver it is suspected or failed, so that it can refute (Lifeguard's Buddy System). */
  buddyClaim(record: MemberRecord | undefined): Claim | undefined {
    if (record === undefined || record.claim.state === 'alive' || record.claim.state === 'left')
      return undefined
    return this.options.refinements.buddy || record.claim.state === 'failed' ? record.claim : undefined
  }

  changed(record: MemberRecord): void {
    const state = record.state(this.nowMs)
    const before = record.shown
    if (state === before) return
    record.shown = state
    record.sinceMs = this.nowMs
    this.#effects.push({ type: 'changed', member: record.view(this.nowMs), before })
  }

  /** Reports a change of a member's details, even if its state is the same. */
  detailsChanged(record: MemberRecord): void {
    if (record.state(this.nowMs) !== record.shown) this.changed(record)
    else this.#effects.push({ type: 'changed', member: record.view(this.nowMs), before: record.shown })
  }
}

/** An upper bound on a message's size without its claims. Numbers and length prefixes take at most 48 bytes. */
export function headBytes(from: MemberId, message: MessageBody): number {
  const bytes = 48 + textBytes(from)
  if (message.type === 'ping') return bytes + textBytes(message.to)
  if (message.type !== 'pingRequest') return bytes
  return bytes + textBytes(message.target) + textBytes(message.targetAddress)
}
