/** How long work may wait to share a request, in milliseconds. */
export interface Batching {
  /** The options of the agents' host. */
  readonly actors: { readonly linger?: number; readonly deliveryLinger: number }
  readonly signInMs: number
  readonly feedsMs: number
  /** Between two polls of a relay. */
  readonly pollMs: number
  /** Between two frames on a crowded link. Each wakes a gateway and the client. */
  readonly frameMs: number
}

/** Each request to the store wakes other processes, and many need a round of consensus. */
export const remoteBatching: Batching = {
  actors: { deliveryLinger: 250 },
  signInMs: 60,
  feedsMs: 20,
  pollMs: 200,
  frameMs: 18,
}

/** Reads are function calls, but each commit costs a sync. Larger batches would hold up the only event loop. */
export const embeddedBatching: Batching = {
  actors: { linger: 25, deliveryLinger: 200 },
  signInMs: 0,
  feedsMs: 0,
  pollMs: 200,
  frameMs: 0,
}
