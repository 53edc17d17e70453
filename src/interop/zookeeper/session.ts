// A ZooKeeper session, as one connection holds it. It is backed by a lease that lasts a margin longer than its
// timeout.
//
// A client counts its timeout from the last answer that it got. So an answer may leave only within the margin after a
// confirmed renewal was sent: the lease then lasts for a whole timeout after that answer.
import type { ByteString } from '../../core/base/bytes.ts'
import type { Compare, LeaseId } from '../../core/contracts/store.ts'
import type { Renewable, Renewals } from './renewals.ts'

export const sessionsPrefix: ByteString = '/althing/zookeeper/sessions/'
export const minSessionTimeoutMs = 2_000
export const maxSessionTimeoutMs = 600_000

export function sessionKey(lease: LeaseId): ByteString {
  return sessionsPrefix + String(lease)
}

export function negotiatedTimeoutMs(askedMs: number): number {
  return Math.min(maxSessionTimeoutMs, Math.max(minSessionTimeoutMs, askedMs))
}

/** A session's lease lasts this much longer than its timeout. */
export function marginMsOf(timeoutMs: number): number {
  return Math.min(2_000, Math.ceil(timeoutMs / 3))
}

export interface SessionClaim {
  readonly id: bigint
  readonly password: Uint8Array
  readonly timeoutMs: number
  /** When the last renewal that is known to have succeeded was sent. */
  readonly renewedMs: number
  /** The revision at which this connection took the session. Absent for a read-only connection, which never renews. */
  readonly revision?: number
}

export class Session implements Renewable {
  readonly id: bigint
  readonly lease: LeaseId
  readonly password: Uint8Array
  readonly timeoutMs: number
  readonly revision: number
  readonly isReadOnly: boolean
  /** A condition that holds for as long as the session lives and no other connection has taken it. */
  readonly fence: Compare
  /** `moved` means that another connection has taken the session. */
  state: 'live' | 'moved' | 'ended' = 'live'
  /** Called when the session was renewed or has ended. */
  onChange: () => void = () => {}
  readonly #renewals: Renewals
  readonly #marginMs: number
  #renewedMs: number

  constructor(claim: SessionClaim, renewals: Renewals) {
    this.id = claim.id
    this.lease = claim.revision === undefined ? 0 : Number(claim.id)
    this.password = claim.password
    this.timeoutMs = claim.timeoutMs
    this.revision = claim.revision ?? 0
    this.isReadOnly = claim.revision === undefined
    this.fence = { target: 'modRevision', key: sessionKey(this.lease), op: '=', value: this.revision }
    this.#renewals = renewals
    this.#marginMs = marginMsOf(claim.timeoutMs)
    this.#renewedMs = claim.renewedMs
  }

  /** Whether an answer may leave now. Asks for a renewal early enough that a busy client never waits for one. */
  coversAnswer(nowMs: number): boolean {
    if (this.isReadOnly) this.#renewedMs = nowMs
    const ageMs = nowMs - this.#renewedMs
    if (ageMs > this.#marginMs / 2 && this.state === 'live') this.#renewals.want(this)
    return ageMs <= this.#marginMs
  }

  /** Whether the client has been silent, or renewals have failed, for a whole timeout. The lease may soon end. */
  hasLapsed(nowMs: number): boolean {
    return nowMs - this.#renewedMs > this.timeoutMs
  }

  renewed(sentMs: number): void {
    this.#renewedMs = Math.max(this.#renewedMs, sentMs)
    this.onChange()
  }

  end(): void {
    this.state = 'ended'
    this.onChange()
  }
}
