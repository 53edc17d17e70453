import { assert } from '../../core/base/assert.ts'
import { membersOf } from './configuration.ts'
import type { Core } from './core.ts'
import { Progress } from './progress.ts'
import type { NodeId } from './types.ts'

/** The parts of a leader that `Peers` needs. Paxos and Zab provide them too. */
export type LeadingMember = Pick<
  Core,
  'id' | 'options' | 'configuration' | 'durability' | 'nowMs' | 'emit'
> & {
  readonly log: { readonly lastIndex: number }
}

/**
 * The replication progress of each node that a leader sends to: the current voters and learners, and briefly also
 * removed members, so that they learn of their removal instead of campaigning.
 */
export class Peers {
  readonly #core: LeadingMember
  readonly #progress = new Map<NodeId, Progress>()
  /** The members of the configuration in effect. */
  #members: readonly NodeId[] = []
  /** When removed members are dropped, or `Infinity` while their removal is uncommitted. */
  #departureMs = Number.POSITIVE_INFINITY

  constructor(core: LeadingMember) {
    this.#core = core
    this.#add(core.log.lastIndex + 1, 0)
  }

  get all(): ReadonlyMap<NodeId, Progress> {
    return this.#progress
  }

  get(id: NodeId): Progress | undefined {
    return this.#progress.get(id)
  }

  values(): IterableIterator<Progress> {
    return this.#progress.values()
  }

  /**
   * Adds the newcomers of the configuration at the end of the log, and returns whether there are any. They are first
   * probed with just that entry, in the upcoming heartbeat `round`.
   */
  configurationChanged(round: number): boolean {
    this.#departureMs = Number.POSITIVE_INFINITY
    return this.#add(this.#core.log.lastIndex, round)
  }

  /** Called when the configuration has committed. Removed members get messages for one more election timeout. */
  configurationCommitted(): void {
    this.#departureMs = this.#core.nowMs + this.#core.options.electionTimeoutMs
  }

  dropDeparted(): void {
    if (this.#core.nowMs < this.#departureMs) return
    this.#departureMs = Number.POSITIVE_INFINITY
    for (const id of [...this.#progress.keys()]) if (!this.#members.includes(id)) this.#forget(id)
  }

  /** The responsive voter with the longest matching log, or `undefined` if no voter responds. */
  mostAdvancedVoter(): Progress | undefined {
    const { configuration, nowMs, options } = this.#core
    let best: Progress | undefined
    for (const voter of configuration.voters) {
      const peer = this.#progress.get(voter)
      if (peer === undefined || nowMs - peer.lastReplyMs >= options.electionTimeoutMs) continue
      if (best === undefined || peer.matchIndex > best.matchIndex) best = peer
    }
    return best
  }

  // These feed `Quorum.acknowledged`. A voting leader counts itself: with its own disk, and as responding now.
  readonly matchIndexOf = (id: NodeId): number =>
    id === this.#core.id ? this.#core.durability.persistedIndex : this.#voter(id).matchIndex

  readonly lastReplyMsOf = (id: NodeId): number =>
    id === this.#core.id ? this.#core.nowMs : this.#voter(id).lastReplyMs

  readonly ackedRoundOf = (id: NodeId): number =>
    id === this.#core.id ? Number.POSITIVE_INFINITY : this.#voter(id).ackedRound

  /** Gives each newcomer a fresh progress, even one that has just left, since it may have discarded its log. */
  #add(nextIndex: number, round: number): boolean {
    const { configuration, id: self, nowMs, options } = this.#core
    const before = this.#members
    this.#members = membersOf(configuration)
    const newcomers = this.#members.filter((id) => id !== self && !before.includes(id))
    for (const id of newcomers) {
      this.#forget(id)
      this.#progress.set(id, new Progress(id, nextIndex, round, nowMs, options))
    }
    return newcomers.length > 0
  }

  #forget(id: NodeId): void {
    if (this.#progress.get(id)?.state === 'snapshot') this.#core.emit({ type: 'cancelSnapshot', to: id })
    this.#progress.delete(id)
  }

  #voter(id: NodeId): Progress {
    const peer = this.#progress.get(id)
    assert(peer !== undefined, 'every other voter has a progress', { id })
    return peer
  }
}

/** Sends a snapshot only to a responsive peer. Transfers to the others would fail again and again. */
export function startSnapshot(leader: Pick<Core, 'nowMs' | 'options' | 'emit'>, peer: Progress): void {
  if (leader.nowMs - peer.lastReplyMs >= leader.options.electionTimeoutMs) return
  peer.becomeSnapshot()
  leader.emit({ type: 'sendSnapshot', to: peer.id })
}

/** Reports, once, that a peer has lost entries it had acknowledged. It can only rejoin under a new ID. */
export function reportLostData(leader: Pick<Core, 'emit'>, peer: Progress): void {
  if (peer.hasLostData) return
  peer.hasLostData = true
  leader.emit({ type: 'peerLostData', peer: peer.id, matchIndex: peer.matchIndex })
}
