/**
 * The events, effects and messages of the Chord machine. "The paper" is Stoica et al., *Chord: A Scalable Peer-to-Peer
 * Lookup Protocol for Internet Applications*, IEEE/ACM Transactions on Networking 11(1), 2003. "Zave" is *Reasoning
 * About Identifier Spaces: How to Make Chord Correct*, IEEE Transactions on Software Engineering 43(12), 2017.
 */

/** A position on the ring: an integer from 0 to 2^52 - 1. */
export type ChordId = number

/** A Chord node's identifier and address. */
export interface ChordPeer {
  readonly id: ChordId
  readonly address: string
}

/** A versioned key-value pair stored on the ring. */
export interface ChordItem {
  readonly key: string
  readonly id: ChordId
  readonly value: Uint8Array
  readonly version: ChordVersion
}

/** An item's version. The higher counter wins, and the higher writer ID breaks ties. */
export interface ChordVersion {
  /**
   * The version number. It is greater than the writing node's previous one, and than any that the node found
   * on the item's replicas.
   */
  readonly counter: number
  readonly writer: ChordId
}

/** A message between Chord nodes. A reply carries the `request` number of its request. */
export type ChordMessage = { readonly from: ChordPeer; readonly to: ChordPeer; readonly request: number } & (
  | { readonly type: 'findSuccessor'; readonly id: ChordId }
  /**
   * A lookup reply. `owners` lists the owner and its successors, if known. `closer` lists nodes before the
   * identifier, nearest first.
   */
  | {
      readonly type: 'successorFound'
      readonly owners: readonly ChordPeer[]
      readonly closer: readonly ChordPeer[]
    }
  | { readonly type: 'getNeighbours' }
  | {
      readonly type: 'neighbours'
      readonly predecessor: ChordPeer | undefined
      readonly successors: readonly ChordPeer[]
    }
  /** The sender believes that it is the receiver's predecessor. */
  | { readonly type: 'notify' }
  | { readonly type: 'ping' }
  | { readonly type: 'pong' }
  /** Reports the version counter of a stored item, or 0 if there is none. */
  | { readonly type: 'getCounter'; readonly key: string }
  | { readonly type: 'counter'; readonly counter: number }
  | { readonly type: 'put'; readonly item: ChordItem }
  /** `isStored` is false if the node is not the owner, has a later version (`counter`), or missed a replica. */
  | { readonly type: 'putReply'; readonly isStored: boolean; readonly counter: number }
  | { readonly type: 'get'; readonly key: string }
  | { readonly type: 'getReply'; readonly value: Uint8Array | undefined }
  /** Sends items to a replica or, with `isRange`, to their new owner. */
  | { readonly type: 'handOver'; readonly items: readonly ChordItem[]; readonly isRange: boolean }
  | { readonly type: 'handedOver' }
  /** Tells the sender's neighbours that it is leaving, and who their new neighbours are. */
  | {
      readonly type: 'leave'
      readonly predecessor: ChordPeer | undefined
      readonly successors: readonly ChordPeer[]
    }
)

/** An input to the state machine. It has no clock, so each step also takes the monotonic time `nowMs`. */
export type ChordEvent =
  /** Runs due timers. Send it at `nextDeadlineMs` or a little after. */
  | { readonly type: 'tick' }
  | { readonly type: 'receive'; readonly message: ChordMessage }
  /** Join the ring that `contact` is in. Answered by `joined` or `joinFailed`. */
  | { readonly type: 'join'; readonly contact: ChordPeer }
  /** Hands over this node's keys and leaves the ring. The node stops after the `left` effect. */
  | { readonly type: 'leave' }
  /** Finds an owner. Yields `lookedUp` or `lookupFailed` with the same request number. */
  | { readonly type: 'lookup'; readonly request: number; readonly id: ChordId }
  | { readonly type: 'put'; readonly request: number; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'get'; readonly request: number; readonly key: string }

/**
 * An action or result for the caller to handle. The network may lose, duplicate or reorder messages. A peer
 * that does not reply in time is treated as crashed.
 */
export type ChordEffect =
  | { readonly type: 'send'; readonly message: ChordMessage }
  | { readonly type: 'joined' }
  | { readonly type: 'joinFailed' }
  | { readonly type: 'left' }
  /** A lookup's result: the owner and its successors. `hops` nodes replied, and `timeouts` nodes did not. */
  | {
      readonly type: 'lookedUp'
      readonly request: number
      readonly owners: readonly ChordPeer[]
      readonly hops: number
      readonly timeouts: number
    }
  | { readonly type: 'lookupFailed'; readonly request: number }
  /** The result of a put. If `isDone` is false, it was not acknowledged, but may still have been stored. */
  | { readonly type: 'putDone'; readonly request: number; readonly isDone: boolean }
  /** The result of a get. `value` is undefined if no replica has the key. `isDone` is false if none replied. */
  | {
      readonly type: 'getDone'
      readonly request: number
      readonly value: Uint8Array | undefined
      readonly isDone: boolean
    }
  /** All of this node's successors have failed. It must rejoin the ring. */
  | { readonly type: 'isolated' }

/** Options for constructing a Chord node. */
export interface ChordOptions {
  /** This node's identifier and address. */
  readonly self: ChordPeer
  /**
   * The length r of the successor list. The ring survives r - 1 adjacent nodes failing at once. With 2·log2
   * n, it very likely survives losing half its nodes. Default: 16.
   */
  readonly successorsMax: number
  /** The number of replicas of each item, including the owner's, up to `successorsMax + 1`. Default: 3. */
  readonly copies: number
  /** The interval between stabilization rounds, in milliseconds. Default: 1,000. */
  readonly stabiliseMs: number
  /** The interval between refreshes of one finger table entry, in milliseconds. Default: 1,000. */
  readonly fixFingersMs: number
  /** Milliseconds to wait before resending a request. Keep it above the longest round trip. Default: 500. */
  readonly timeoutMs: number
  /** Attempts before a peer is considered crashed. Lookups route around it after the first. Default: 3. */
  readonly tries: number
  /**
   * How often owners resend items to their replicas, in milliseconds. A replica that misses three refreshes
   * is returned to the owner. Default: 60,000.
   */
  readonly refreshMs: number
  /** The maximum number of items per node. Further puts are rejected. Default: 1,000,000. */
  readonly itemsMax: number
}

/** The default options of Chord nodes. */
export const chordDefaults: Omit<ChordOptions, 'self'> = {
  successorsMax: 16,
  copies: 3,
  stabiliseMs: 1_000,
  fixFingersMs: 1_000,
  timeoutMs: 500,
  tries: 3,
  refreshMs: 60_000,
  itemsMax: 1_000_000,
}

/** A Chord node's routing state: its predecessor, successors and finger table. */
export interface ChordPlace {
  readonly predecessor: ChordPeer | undefined
  /** The following nodes on the ring, nearest first. Empty if the node is alone. */
  readonly successors: readonly ChordPeer[]
  /** The finger table. Entry i is the first known node at or after this node's identifier + 2^i. */
  readonly fingers: readonly (ChordPeer | undefined)[]
}
