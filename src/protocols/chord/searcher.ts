import { belongsTo } from './identifiers.ts'
import { Lookup, type LookupResult } from './lookup.ts'
import type { MessageBody, Messenger } from './messenger.ts'
import type { RoutingTable } from './routing-table.ts'
import type { ChordId, ChordMessage, ChordPeer } from './types.ts'

const candidatesSent = 4

type Found = (result: LookupResult) => void

/** Runs Chord lookups for this node, and answers other nodes' lookup requests from the routing table. */
export class Searcher {
  readonly #messenger: Messenger
  readonly #table: RoutingTable
  readonly #maxSuccessors: number

  constructor(messenger: Messenger, table: RoutingTable, maxSuccessors: number) {
    this.#messenger = messenger
    this.#table = table
    this.#maxSuccessors = maxSuccessors
  }

  /** Builds the reply to another node's `findSuccessor` request. */
  findSuccessorReply(id: ChordId): MessageBody {
    const closer = this.#table.closerTo(id, candidatesSent)
    return { type: 'successorFound', owners: this.#ownersHere(id), closer }
  }

  lookup(id: ChordId, found: Found, failed: () => void): void {
    const search = new Lookup(id, this.#table.closerTo(id, candidatesSent * 4))
    const owners = this.#ownersHere(id)
    if (owners[0]?.id === this.#messenger.self.id) return found(search.result(owners))
    search.owners = owners
    this.#continue(search, found, failed)
  }

  /** Looks up through `contact`, ignoring the routing table. Used to join, and to detect a second ring. */
  lookupFrom(contact: ChordPeer, id: ChordId, found: Found, failed: () => void): void {
    this.#continue(new Lookup(id, [contact]), found, failed)
  }

  #ownersHere(id: ChordId): readonly ChordPeer[] {
    const { predecessor, successors } = this.#table
    const { self } = this.#messenger
    if (successors.length === 0) return [self]
    const isOwn = predecessor !== undefined && belongsTo(predecessor.id, id, self.id)
    return isOwn ? [self, ...successors] : this.#table.ownersOf(id)
  }

  /** Asks the next closer node, until the list of owners is at least half full, or no node is left. */
  #continue(search: Lookup, found: Found, failed: () => void): void {
    const hasFewOwners = search.owners.length * 2 < this.#maxSuccessors
    const peer = hasFewOwners ? search.next() : undefined
    // All nodes of a short list may have crashed, so accept it only when no closer node is left to ask.
    const { owners } = search
    if (owners.length > 0 && peer === undefined) return found(search.result(owners))
    if (peer === undefined) return failed()
    const skipPeer = (): void => {
      search.failed()
      this.#continue(search, found, failed)
    }
    const answered = (reply: ChordMessage): void => {
      if (reply.type !== 'successorFound') return skipPeer()
      search.answered(reply.closer, reply.owners)
      this.#continue(search, found, failed)
    }
    this.#messenger.ask(peer, { type: 'findSuccessor', id: search.id }, skipPeer, answered, 'slow')
  }
}
