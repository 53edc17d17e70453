import { Feed } from '../in-sync/feed.ts'
import type { Relay, Route } from '../in-sync/style.ts'
import type { SyncCore } from '../in-sync/sync-core.ts'
import type { Message, NodeId } from '../raft/types.ts'
import { decodeRoute, encodeRoute } from './route-codec.ts'

/** The replicas that `id` forwards to: the next in `line`, the chain. The tail feeds all replicas that are `behind`. */
export function successorsOf(id: NodeId, { line, behind }: Route): readonly NodeId[] {
  const position = line.indexOf(id)
  if (position < 0) return []
  return position === line.length - 1 ? behind : line.slice(position + 1, position + 2)
}

/**
 * One replica's link in chain replication. It forwards entries, the commit index and the head's heartbeat rounds as
 * they arrive, and has no timer. After a repair, it asks its new successor where their logs agree, and resumes there.
 * That replaces the paper's list of sent updates.
 */
export class ChainLink implements Relay {
  readonly #core: SyncCore
  #route: Route | undefined
  #epoch = 0
  #feed: Feed | undefined
  /** The commit index that was last announced to the successors. */
  #commitIndex = 0

  constructor(core: SyncCore) {
    this.#core = core
  }

  get feed(): Feed | undefined {
    return this.#feed
  }

  /** Sends the route to each replica directly, because a broken chain could not carry the news of its repair. */
  announce(route: Route, round: number): void {
    const data = encodeRoute({ route, round })
    for (const to of [...route.line.slice(1), ...route.behind])
      this.#core.send(to, { type: 'protocol', data })
  }

  receive({ from, data }: Extract<Message, { type: 'protocol' }>): void {
    const core = this.#core
    const announcement = decodeRoute(data)
    if (announcement?.route.line[0] !== from) return
    const { route, round } = announcement
    core.follow(from, round)
    if (this.#epoch !== core.term || route.sinceRound > (this.#route?.sinceRound ?? 0)) this.#setRoute(route)
    // This reply lets the head distinguish a failed replica from one whose predecessor sends it nothing.
    const matchIndex = core.isPrefixOfLeader ? core.durability.persistedIndex : 0
    const noConflict = { rejectedIndex: 0, conflictTerm: 0, conflictIndex: 0 }
    core.send(from, { type: 'appendEntriesReply', success: true, matchIndex, round, ...noConflict })
  }

  passOn(): void {
    const { term, round, commitIndex, isPrefixOfLeader } = this.#core
    if (this.#epoch !== term) this.#setRoute(undefined)
    // Entries left over from an earlier epoch must not reach the successor as part of this epoch.
    if (this.#route === undefined || !isPrefixOfLeader) return
    const feed = (this.#feed ??= this.#makeFeed(this.#route))
    if (round > feed.round) feed.beginRound(round)
    feed.replicate()
    if (commitIndex > this.#commitIndex) feed.announceCommit()
    this.#commitIndex = commitIndex
  }

  #setRoute(route: Route | undefined): void {
    this.#feed?.close()
    this.#feed = undefined
    this.#route = route
    this.#epoch = this.#core.term
  }

  #makeFeed(route: Route): Feed {
    const feed = new Feed(this.#core)
    const successors = successorsOf(this.#core.id, route)
    feed.setPeers(successors, successors, route.sinceRound)
    return feed
  }
}
