import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkNodeName } from './node-name.ts'

/** A node that has left permanently, with its final event count. */
export interface Departure {
  readonly node: string
  /** The node's total number of events. No clock may ever have a larger entry for it. */
  readonly finalCount: number
}

/**
 * The list of departed nodes that `VectorClock.prune` needs. All processes must add them in the same order,
 * for example from a replicated log.
 *
 * Record a departure only when its count is final: the node has reported it, or has been fenced off. A node
 * that returns must use a new name.
 */
export class Departures {
  readonly #list: Departure[] = []
  readonly #finalCounts = new Map<string, number>()

  /** Creates a list, optionally from earlier departures in their original order. */
  constructor(departures: Iterable<Departure> = []) {
    for (const departure of departures) this.add(departure)
  }

  /** The number of departed nodes in this list. A vector clock pruned with the list gets it as its `epoch`. */
  get epoch(): number {
    return this.#list.length
  }

  /** Records a departure. Throws `invalid-argument` if the node is already listed. */
  add({ node, finalCount }: Departure): void {
    checkNodeName('departure.node', node)
    if (this.#finalCounts.has(node))
      throw invalidArgument(
        'departure.node',
        node,
        'a node that has not departed yet (permanently left the system)',
      )
    wholeNumber('departure.finalCount', finalCount, 0)
    this.#list.push({ node, finalCount })
    this.#finalCounts.set(node, finalCount)
  }

  /** Tests whether a node has departed. */
  has(node: string): boolean {
    return this.#finalCounts.has(node)
  }

  /** Returns the departed nodes in this list, skipping the first `from`. */
  since(from: number): readonly Departure[] {
    return this.#list.slice(from)
  }
}
