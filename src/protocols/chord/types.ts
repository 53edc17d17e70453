/**
 * The vocabulary of the Chord machine: what goes in (events), what comes out (effects), what travels (messages).
 *
 * References: "paper" is Stoica, Morris, Liben-Nowell, Karger, Kaashoek, Dabek and Balakrishnan, *Chord: A Scalable Peer-to-Peer Lookup Protocol for Internet Applications*,
 * IEEE/ACM Transactions on Networking 11(1), 2003; "Zave" is Zave, *Reasoning About Identifier Spaces: How to Make Chord Correct*, IEEE Transactions on Software Engineering 43(12), 2017.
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
  /** Greater than the writer's previous counter, and than any it found on the item's replicas. */
  readonly counter: number
  readonly writer: ChordId
}

/** A message between Chord nodes. A reply carries the `request` number of its request. */
export type ChordMessage = { readonly from: ChordPeer; readonly to: ChordPeer; readonly request: number } & (
  | { readonly type: 'findSuccessor'; readonly id: ChordId }
  /** `owners`: the node at or after the identifier and those that follow it, if the list of the answerer reaches so far; `closer`: nodes before it, the nearest first. */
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
  /** The sender takes itself for the receiver's predecessor. */
  | { readonly type: 'notify' }
  | { readonly type: 'ping' }
  | { readonly type: 'pong' }
  /** The counter of the version that the receiver has, 0 for none. */
  | { readonly type: 'getCounter'; readonly key: string }
  | { readonly type: 'counter'; readonly counter: number }
  | { readonly type: 'put'; readonly item: ChordItem }
  /** `isStored` false: the receiver is not responsible (any more), has a later version, of `counter`, or did not reach all that are to hold a copy. */
  | { readonly type: 'putReply'; readonly isStored: boolean; readonly counter: number }
  | { readonly type: 'get'; readonly key: string }
  | { readonly type: 'getReply'; readonly value: Uint8Array | undefined }
  /** Copies for one that holds them, or (`isRange`) all keys that the receiver owns from now on. */
  | { readonly type: 'handOver'; readonly items: readonly ChordItem[]; readonly isRange: boolean }
  | { readonly type: 'handedOver' }
  /** The sender goes: to its predecessor with what follows, to its successor with what comes before. */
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
  /** Hand the keys over and go. Answered by `left`, after which the machine does nothing. */
  | { readonly type: 'leave' }
  /** Answered by `lookedUp` or `lookupFailed` of the same request. */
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
  /** `owners`: the node responsible for the identifier, and those after it. `hops`: nodes asked that answered; `timeouts`: that did not. */
  | {
      readonly type: 'lookedUp'
      readonly request: number
      readonly owners: readonly ChordPeer[]
      readonly hops: number
      readonly timeouts: number
    }
  | { readonly type: 'lookupFailed'; readonly request: number }
  /** `isDone` false: nobody took it; it may have been stored all the same where an answer was lost. */
  | { readonly type: 'putDone'; readonly request: number; readonly isDone: boolean }
  /** `value` undefined: no node that should have it does; `isDone` false: none of them answered. */
  | {
      readonly type: 'getDone'
      readonly request: number
      readonly value: Uint8Array | undefined
      readonly isDone: boolean
    }
  /** All of the successor list has failed: more at once than the machine is made for. It must join anew. */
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
