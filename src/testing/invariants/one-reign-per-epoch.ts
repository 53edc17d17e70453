import type { NodeId } from '../../protocols/raft/types.ts'
import { isElected, type MemberStep, type RaftInvariant } from './cluster-view.ts'

/**
 * Checks that an epoch has one leader, which leads it only once, so that an index and an epoch identify one entry.
 * The leader may begin again only if it crashed before its first write, since it has sent nothing until then.
 */
export class OneReignPerEpoch implements RaftInvariant {
  readonly name = 'one-reign-per-epoch'
  readonly #leaders = new Map<number, NodeId>()

  check({ member: { id, durable }, before, after }: MemberStep): string | undefined {
    if (!isElected({ before, after })) return undefined
    const first = this.#leaders.get(after.term) ?? id
    this.#leaders.set(after.term, first)
    if (first !== id) return `leads epoch ${after.term}, as node ${first} did`
    return durable.term === after.term && durable.vote === id ? `leads epoch ${after.term} again` : undefined
  }
}
