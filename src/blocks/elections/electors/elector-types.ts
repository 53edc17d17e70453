export const electorAlgorithms = ['bully', 'ring', 'raft', 'lock'] as const
export type ElectorAlgorithm = (typeof electorAlgorithms)[number]

/** The guarantees of an election algorithm. */
export interface ElectorGuarantees {
  /** No two nodes lead in the same term. Across restarts, bully and ring need a `folder` for this. */
  readonly oneLeaderPerTerm: 'always'
  /**
   * The assumption under which only one node at a time considers itself the leader: no delayed messages or
   * paused processes (`synchrony`), or clocks that run at nearly the same rate (`clock-rates`).
   */
  readonly oneLeaderAtATime: 'synchrony' | 'clock-rates'
  /** Which side has a leader during a network partition. */
  readonly inAPartition:
    | 'a leader in every part'
    | 'a leader where a majority is'
    | 'a leader where the store is reached'
  /** Each leader's term is greater than that of every leader before it. */
  readonly termsGrow: boolean
  /**
   * How a stale leader's writes are rejected: by the store (`enforced`), by a resource that tracks the
   * highest term (`by-term`), or not at all (`none`).
   */
  readonly fencing: 'enforced' | 'by-term' | 'none'
  /** Which candidate wins. */
  readonly elects: 'the greatest number' | 'any' | 'the first to come'
  readonly needs: 'nothing' | 'a majority of the members and a folder' | 'a store'
}

const bullyOrRing: ElectorGuarantees = {
  oneLeaderPerTerm: 'always',
  oneLeaderAtATime: 'synchrony',
  inAPartition: 'a leader in every part',
  termsGrow: false,
  fencing: 'none',
  elects: 'the greatest number',
  needs: 'nothing',
}

/** The guarantees of each election algorithm. */
export const electorGuarantees: Readonly<Record<ElectorAlgorithm, ElectorGuarantees>> = {
  bully: bullyOrRing,
  ring: bullyOrRing,
  raft: {
    oneLeaderPerTerm: 'always',
    oneLeaderAtATime: 'synchrony',
    inAPartition: 'a leader where a majority is',
    termsGrow: true,
    fencing: 'by-term',
    elects: 'any',
    needs: 'a majority of the members and a folder',
  },
  lock: {
    oneLeaderPerTerm: 'always',
    oneLeaderAtATime: 'clock-rates',
    inAPartition: 'a leader where the store is reached',
    termsGrow: true,
    fencing: 'enforced',
    elects: 'the first to come',
    needs: 'a store',
  },
}

/** The leader, as last known to this node. */
export interface ElectorLeader {
  readonly node: string
  readonly term: number
}

/** A term of leadership that this process has won. */
export interface ElectedTerm extends AsyncDisposable {
  readonly node: string
  readonly term: number
  /** Whether this node still leads, subject to {@link ElectorGuarantees.oneLeaderAtATime}. Evaluated on access. */
  readonly isLeader: boolean
  /** Fires with a `lost` error when this node loses the leadership. It does not fire on `resign`. */
  readonly lost: AbortSignal
  /** Gives up the leadership and the candidacy, so that another candidate takes over. Idempotent. */
  resign(): Promise<void>
}

/** A leader election with the same interface for every algorithm. See `guarantees` for their differences. */
export interface Elector extends AsyncDisposable {
  readonly algorithm: ElectorAlgorithm
  readonly guarantees: ElectorGuarantees
  /** The name under which others see this node as leader. */
  readonly node: string
  /** The last known leader, or `undefined` if none is known. */
  readonly leader: ElectorLeader | undefined
  /**
   * Becomes a candidate, and resolves when this node leads. After losing the leadership, the node remains a
   * candidate; call this again to await its next term.
   * @throws `conflict` if it is already campaigning, `aborted` (which ends the candidacy) or `closed`.
   */
  campaign(options?: { readonly signal?: AbortSignal }): Promise<ElectedTerm>
  /**
   * Yields the current leader, and then each change. A slow reader skips to the latest. Ends when the signal
   * aborts or the elector closes.
   */
  observe(options?: { readonly signal?: AbortSignal }): AsyncIterable<ElectorLeader | undefined>
  /** Ends the candidacy and all observers. Pending campaigns reject with `closed`. Idempotent. */
  close(): Promise<void>
}
