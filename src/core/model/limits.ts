/** The limits of the store's state machine. They decide replies, so they must be equal on every replica. */
export interface StoreModelLimits {
  /** The number of open sessions. Beyond it, the least recently used one is evicted. */
  readonly sessionsMax: number
  /** The replies kept for one session. Beyond it, the session's new commands fail with `overloaded`. */
  readonly sessionRepliesMax: number
  /** The same limit in bytes. */
  readonly sessionReplyBytesMax: number
  /** The bytes of all sessions' replies. Beyond it, the least recently used sessions are evicted. */
  readonly replyBytesMax: number
  /** The number of leases. Beyond it, `grantLease` fails with `overloaded`. */
  readonly leasesMax: number
}

export const storeModelLimits: StoreModelLimits = {
  sessionsMax: 10_000,
  sessionRepliesMax: 4_096,
  sessionReplyBytesMax: 64 * 1024 * 1024,
  replyBytesMax: 256 * 1024 * 1024,
  leasesMax: 1_000_000,
}
