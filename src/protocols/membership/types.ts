// The messages, events, effects and options of the SWIM gossip machine in `swim.ts`.

/** A member's unique name in its group, of 1 to 128 bytes. It stays the same across restarts. */
export type MemberId = string

/** The states that a claim can assert. At the same incarnation, a later one overrides an earlier one. */
export const claimStates = ['alive', 'suspect', 'failed', 'left'] as const
export type ClaimState = (typeof claimStates)[number]

/** What a member publishes about itself. Only that member changes it, each time with a new incarnation. */
export interface MemberDetails {
  /** The address at which other members reach it. */
  readonly address: string
  /** The user's labels, such as a role, a zone or a version. */
  readonly tags: Readonly<Record<string, string>>
  /** The reason why the member is degraded, or empty if it is healthy. */
  readonly degraded: string
}

/**
 * A statement about a member. Claims about one member are ordered by incarnation, then by state ({@link
 * claimStates}), and the greatest wins. So members that have heard the same claims agree, in any order and despite
 * repeats.
 */
export interface Claim {
  readonly id: MemberId
  /** Only the member itself raises it, to refute a claim or to change its details (SWIM, section 4.2). */
  readonly incarnation: number
  readonly state: ClaimState
  /** The member that suspects it or declared it failed, or else empty. */
  readonly by: MemberId
  /** Always present with `alive`. With other states, present only in a full state sync. */
  readonly details?: MemberDetails
}

/** Limits on the contents of claims. Texts are measured in UTF-8 bytes. */
export const membershipLimits = {
  maxIdBytes: 128,
  maxAddressBytes: 255,
  /** The total for all tag names and values. */
  maxTagBytes: 400,
  maxTags: 32,
  maxDegradedBytes: 100,
  /** A claim with a greater incarnation is ignored, since it could not be refuted. */
  maxIncarnation: 2 ** 48,
} as const

/** Identifies one process among all that ever use a member's name. */
export interface Life {
  /** The incarnation at which the process started. */
  readonly since: number
  /** A random number that breaks ties between processes with the same `since`. */
  readonly draw: number
}

/** Every message names its sender, and carries gossip. */
interface BaseMessage {
  readonly from: MemberId
  readonly claims: readonly Claim[]
}

export interface Ping extends BaseMessage {
  readonly type: 'ping'
  readonly seq: number
  /** The intended receiver. Another member may have taken over its address. */
  readonly to: MemberId
  /** The sender's local health score. */
  readonly score: number
  /** Sent only to a process with the same name, to settle which of the two stays. */
  readonly life?: Life
}

export interface Ack extends BaseMessage {
  readonly type: 'ack'
  readonly seq: number
  readonly score: number
  /** As in {@link Ping}. */
  readonly life?: Life
}

/** Asks another member to ping `target`. */
export interface PingRequest extends BaseMessage {
  readonly type: 'pingRequest'
  readonly seq: number
  readonly target: MemberId
  readonly targetAddress: string
}

/** A helper's report that its indirect ping has had no answer yet. It proves that the requester's network works. */
export interface Nack extends BaseMessage {
  readonly type: 'nack'
  readonly seq: number
}

/** Carries only claims. */
export interface Gossip extends BaseMessage {
  readonly type: 'gossip'
}

/** Tells the receiver that it answers slowly. */
export interface Slow extends BaseMessage {
  readonly type: 'slow'
  readonly roundTripMs: number
}

/** Asks for the receiver's full state, unless the digests match. */
export interface Sync extends BaseMessage {
  readonly type: 'sync'
  /** A hash of the members that the sender believes to be alive. */
  readonly digest: number
}

/** One part of a full state. The first page includes the sender. */
export interface Page extends BaseMessage {
  readonly type: 'page'
  /** Asks the receiver to send its own state too. */
  readonly wantsBack: boolean
}

export type SwimMessage = Ping | Ack | PingRequest | Nack | Gossip | Slow | Sync | Page

/**
 * A member's state, as this process sees it:
 * - `alive`: it responds.
 * - `degraded`: it responds slowly, or reports a problem.
 * - `suspect`: it missed a probe, and has not yet refuted the suspicion.
 * - `failed`: it did not refute the suspicion in time.
 * - `recovered`: it recently returned after being declared failed.
 * - `left`: it shut down gracefully.
 */
export type MemberState = 'alive' | 'degraded' | 'suspect' | 'failed' | 'recovered' | 'left'

/** What this process knows about a group member. */
export interface MemberView {
  /** A member's unique name in its group, of 1 to 128 bytes. It stays the same across restarts. */
  readonly id: MemberId
  /** The address at which other members reach this one. */
  readonly address: string
  /** The metadata that the member publishes. */
  readonly tags: Readonly<Record<string, string>>
  /**
   * A member's state, as this process sees it:
   * - `alive`: it responds.
   * - `degraded`: it responds slowly, or reports a problem.
   * - `suspect`: it missed a probe, and has not yet refuted the suspicion.
   * - `failed`: it did not refute the suspicion in time.
   * - `recovered`: it recently returned after being declared failed.
   * - `left`: it shut down gracefully.
   */
  readonly state: MemberState
  /** When the member entered this state, in milliseconds on the local monotonic clock. */
  readonly sinceMs: number
  /** A version number that the member increases to override older gossip about it. */
  readonly incarnation: number
  /** The reason, if the member is degraded. */
  readonly degraded: string
  /** The members that suspect this one, or that declared it failed. */
  readonly suspectedBy: readonly MemberId[]
  /** The round-trip time of the last ping to the member, in milliseconds. */
  readonly roundTripMs: number | undefined
  /** The health score that the member last reported. Lower is better, and 0 is healthy. */
  readonly healthScore: number | undefined
}

/** An input to the SWIM machine. */
export type SwimEvent =
  /** Send it when {@link Swim.dueMs} is reached. */
  | { readonly type: 'tick' }
  /** `replyTo` is the sender's address. */
  | { readonly type: 'receive'; readonly message: SwimMessage; readonly replyTo: string }
  /** Joins through any of these seeds. It retries until one answers, or until a `join` with no addresses. */
  | { readonly type: 'join'; readonly addresses: readonly string[] }
  | { readonly type: 'leave' }
  | { readonly type: 'setTags'; readonly tags: Readonly<Record<string, string>> }
  /** The application's reason for being degraded, or empty if it is healthy. */
  | { readonly type: 'setHealth'; readonly degraded: string }
  /** Adds a member that is known from elsewhere. It is believed alive until it fails to answer. */
  | { readonly type: 'introduce'; readonly id: MemberId; readonly address: string }
  /** Removes a member that is known from elsewhere to be gone. */
  | { readonly type: 'remove'; readonly id: MemberId }

/** An action for the caller to perform, in order. A message that cannot be sent may be dropped. */
export type SwimEffect =
  | { readonly type: 'send'; readonly to: string; readonly message: SwimMessage }
  /** `before` is absent for a member that was not known. */
  | { readonly type: 'changed'; readonly member: MemberView; readonly before: MemberState | undefined }
  /** A member that failed or left was dropped from the list, to make room or because `forgetMs` has passed. */
  | { readonly type: 'forgotten'; readonly id: MemberId }
  /** A seed has answered, so this member is in the group. */
  | { readonly type: 'joined'; readonly by: MemberId }
  /** This member has announced its departure as often as any claim is gossiped. */
  | { readonly type: 'leaveTold' }
  /** A process at another address uses this member's name. With `yields`, it was first, and this one has stopped. */
  | { readonly type: 'conflict'; readonly address: string; readonly yields: boolean }

export interface SwimOptions {
  readonly id: MemberId
  readonly address: string
  readonly tags: Readonly<Record<string, string>>
  /** The initial incarnation. Raising it on a restart saves a refutation. In a name conflict, the lower stays. */
  readonly incarnation: number
  /** The protocol period. One other member is probed in each. */
  readonly probeIntervalMs: number
  /** How long a ping may go unanswered before helpers are asked. It must be less than the period. */
  readonly probeTimeoutMs: number
  /** The number of helpers to ask: the paper's `k`. */
  readonly indirectProbes: number
  /** Each member gossips each claim `lambda * ln(members + 1)` times. */
  readonly lambda: number
  /** A suspicion lasts at least `suspicionAlpha * max(1, log10(members))` periods. */
  readonly suspicionAlpha: number
  /** An unconfirmed suspicion lasts this many times the minimum. */
  readonly suspicionBeta: number
  /** The number of independent confirmations that shortens a suspicion to the minimum. */
  readonly suspicionConfirmations: number
  /** Switches for Lifeguard's refinements, and for our handling of local stalls. */
  readonly refinements: Refinements
  /** The highest local health score. The period and the timeout stretch by up to this plus 1. */
  readonly scoreMax: number
  /** A round trip longer than this is slow. */
  readonly slowMs: number
  /** How late this member's own timer must be to count as a stall. */
  readonly stallMs: number
  /** How long a member stays degraded after a stall of a whole period. */
  readonly degradedHoldMs: number
  /** How long a member that has returned is shown as `recovered`. */
  readonly recoveredMs: number
  /** How often the full state is compared with a peer's. */
  readonly syncIntervalMs: number
  /** How often a failed member is contacted. */
  readonly reconnectIntervalMs: number
  /** How long a member that failed or left is remembered. */
  readonly forgetMs: number
  /** The most members, including this one. Further ones are ignored. */
  readonly maxMembers: number
  /** The largest encoded message. */
  readonly messageBytesMax: number
}

export interface Refinements {
  /** Probes less eagerly while this member's own probes fail (LHA-Probe), and sends `nack`s. */
  readonly localHealth: boolean
  /** Shortens a suspicion as more members confirm it (LHA-Suspicion). */
  readonly dynamicSuspicion: boolean
  /** Tells a suspect about the suspicion in the first message to it (Buddy System). */
  readonly buddy: boolean
  /** Suspects nobody right after a local stall. */
  readonly stallAware: boolean
}

/** The default options. The remaining times follow from the probe interval and timeout: see {@link swimTimes}. */
export const swimDefaults = {
  tags: {},
  incarnation: 1,
  probeIntervalMs: 1_000,
  probeTimeoutMs: 500,
  indirectProbes: 3,
  lambda: 3,
  suspicionAlpha: 5,
  suspicionBeta: 6,
  suspicionConfirmations: 3,
  refinements: { localHealth: true, dynamicSuspicion: true, buddy: true, stallAware: true },
  scoreMax: 8,
  forgetMs: 24 * 60 * 60 * 1_000,
  maxMembers: 10_000,
  messageBytesMax: 1_400,
} as const satisfies Partial<SwimOptions>

type SwimTime =
  'slowMs' | 'stallMs' | 'degradedHoldMs' | 'recoveredMs' | 'syncIntervalMs' | 'reconnectIntervalMs'

/** Derives the other times. The defaults give 250 ms, 250 ms, 10 s, 60 s, 30 s and 5 s. */
export function swimTimes(
  probeIntervalMs: number,
  probeTimeoutMs: number,
): Readonly<Record<SwimTime, number>> {
  return {
    slowMs: probeTimeoutMs / 2,
    stallMs: probeTimeoutMs / 2,
    degradedHoldMs: 10 * probeIntervalMs,
    recoveredMs: 60 * probeIntervalMs,
    syncIntervalMs: 30 * probeIntervalMs,
    reconnectIntervalMs: 5 * probeIntervalMs,
  }
}

/** Counters of this member's gossip activity since it started. */
export interface SwimStats {
  readonly probes: number
  readonly probesFailed: number
  readonly indirectProbes: number
  readonly messagesSent: number
  /** The number of suspicions that this member raised. */
  readonly suspicions: number
  /** The number of members that this member declared failed. */
  readonly failures: number
  readonly refutations: number
  readonly stalls: number
  /** The number of members ignored because the group was full. */
  readonly refusedMembers: number
}
