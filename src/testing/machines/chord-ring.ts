import { firstWhere } from '../../core/base/first-where.ts'
import { ChordNode } from '../../protocols/chord/chord-node.ts'
import { belongsTo, type ChordHash, chordIdBits, fingerStart } from '../../protocols/chord/identifiers.ts'
import type {
  ChordEffect,
  ChordEvent,
  ChordId,
  ChordMessage,
  ChordOptions,
  ChordPeer,
  ChordPlace,
} from '../../protocols/chord/types.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import { MachineGroup } from './machine-group.ts'
import type { NetworkConditions } from './message-network.ts'

export type ChordAnswer = Extract<ChordEffect, { readonly request: number }>

/** Every message arrives, within a round trip of 200 ms. */
export const calm: NetworkConditions = { delayMsMin: 10, delayMsMax: 100, lossShare: 0, doubleShare: 0 }

/** Chord machines on a simulated network. */
export class ChordRing extends MachineGroup<ChordMessage, ChordEvent, ChordEffect, ChordNode> {
  readonly #hash: ChordHash
  readonly #options: Partial<ChordOptions>
  readonly #answers = new Map<number, ChordAnswer>()
  #request = 0

  constructor(
    random: SeededRandom,
    hash: ChordHash,
    options: Partial<ChordOptions>,
    conditions: NetworkConditions = calm,
  ) {
    super(random, conditions)
    this.#hash = hash
    this.#options = options
  }

  /** The ids of the nodes that are in the ring, in order. */
  get members(): ChordId[] {
    return [...this.machines]
      .filter(([, node]) => node.isIn)
      .map(([id]) => id)
      .sort((a, b) => a - b)
  }

  get running(): ChordId[] {
    return [...this.machines.keys()]
  }

  /** Starts all nodes with ideal successors and fingers, as in a ring that has long been stable. */
  startAll(ids: readonly ChordId[], maxSuccessors: number): void {
    const sorted = [...ids].sort((a, b) => a - b)
    for (const place of sorted.keys())
      this.#start(sorted[place] as ChordId, idealPlace(sorted, place, maxSuccessors))
  }

  join(id: ChordId, contact: ChordId): void {
    if (this.machines.has(id)) return
    this.#start(id)
    this.step(id, { type: 'join', contact: peer(contact) })
  }

  leave(id: ChordId): void {
    this.step(id, { type: 'leave' })
  }

  /** Sends a request to a node, and returns its number. Run the network, and then call `answer`. */
  ask(
    id: ChordId,
    what:
      | { readonly type: 'lookup'; readonly id: ChordId }
      | { readonly type: 'get'; readonly key: string }
      | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array },
  ): number {
    this.#request += 1
    const request = this.#request
    this.step(id, { ...what, request })
    return request
  }

  /** Takes the answer to a request, if it has arrived. */
  answer(request: number): ChordAnswer | undefined {
    const answer = this.#answers.get(request)
    this.#answers.delete(request)
    return answer
  }

  #start(id: ChordId, place?: ChordPlace): void {
    const options = { ...this.#options, self: peer(id) }
    this.add(id, new ChordNode(options, this.#hash, this.network.nowMs, place))
  }

  protected perform(id: ChordId, effect: ChordEffect): undefined {
    if (effect.type === 'send') {
      const { message } = effect
      this.network.send({ from: id, to: message.to.id, message }, message.type)
    } else if ('request' in effect) this.#answers.set(effect.request, effect)
    else if (effect.type === 'joinFailed' || effect.type === 'left') this.crash(id)
  }
}

export function peer(id: ChordId): ChordPeer {
  return { id, address: `node-${id}` }
}

/** The ideal predecessor, successors and fingers of the node at index `place` of a sorted list. */
export function idealPlace(sorted: readonly ChordId[], place: number, maxSuccessors: number): ChordPlace {
  const at = (index: number): ChordId =>
    sorted[((index % sorted.length) + sorted.length) % sorted.length] as ChordId
  const count = Math.min(maxSuccessors, sorted.length - 1)
  const self = at(place)
  const fingers = Array.from({ length: chordIdBits }, (_, finger) => {
    const owner = ownerOf(sorted, fingerStart(self, finger))
    return owner === self ? undefined : peer(owner)
  })
  return {
    predecessor: sorted.length === 1 ? undefined : peer(at(place - 1)),
    successors: Array.from({ length: count }, (_, next) => peer(at(place + 1 + next))),
    fingers,
  }
}

/** The first node of a sorted list at or after the id. */
export function ownerOf(sorted: readonly ChordId[], id: ChordId): ChordId {
  const at = firstWhere(sorted.length, (index) => (sorted[index] as ChordId) >= id)
  return sorted[at % sorted.length] as ChordId
}

/** Whether every node's predecessor and successor list are ideal. */
export function isIdeal(ring: ChordRing, maxSuccessors: number): boolean {
  const sorted = ring.members
  return sorted.every((id, index) => {
    const place = ring.node(id)?.place
    const ideal = idealPlace(sorted, index, maxSuccessors)
    const isSameList =
      place?.successors.length === ideal.successors.length &&
      place.successors.every((each, next) => each.id === ideal.successors[next]?.id)
    return isSameList && place?.predecessor?.id === ideal.predecessor?.id
  })
}

/**
 * Checks Zave's invariants (section 3): each member has a live successor, and following the first live successors
 * gives exactly one ring, which goes round once. Returns the violation, if any.
 */
export function ringViolation(ring: ChordRing): string | undefined {
  const { members } = ring
  if (members.length < 2) return undefined
  const alive = new Set(members)
  const next = new Map<ChordId, ChordId>()
  for (const id of members) {
    const successor = ring.node(id)?.place.successors.find((each) => alive.has(each.id))
    if (successor === undefined) return `OneLiveSuccessor: node ${id} has no live successor`
    next.set(id, successor.id)
  }
  // After as many steps as there are members, a walk along the successors has entered a cycle.
  const cycleNodeFrom = (id: ChordId): ChordId => members.reduce((node) => next.get(node) as ChordId, id)
  const start = cycleNodeFrom(members[0] as ChordId)
  const onRing = new Set<ChordId>()
  let at = start
  let turns = 0
  do {
    onRing.add(at)
    const to = next.get(at) as ChordId
    if (to <= at) turns += 1
    at = to
  } while (at !== start)
  if (turns !== 1) return `OrderedRing: the ring of ${start} goes round ${turns} times`
  const stray = members.find((id) => !onRing.has(cycleNodeFrom(id)))
  return stray === undefined ? undefined : `AtMostOneRing: ${stray} leads to another ring than ${members[0]}`
}

/**
 * Whether a crash stays within Zave's assumptions (section 3.3): every member keeps a live successor, and r + 1
 * members remain that no successor list skips. Members that are joining or leaving count as crashed.
 */
export function mayCrash(ring: ChordRing, victim: ChordId, maxSuccessors: number): boolean {
  const left = ring.members.filter((id) => id !== victim)
  const alive = new Set(left)
  const lists = left.map((id) => [id, ...(ring.node(id)?.place.successors ?? []).map((each) => each.id)])
  if (!lists.every(([, ...list]) => list.some((id) => alive.has(id)))) return false
  const isBetween = (from: ChordId | undefined, id: ChordId, to: ChordId): boolean =>
    from !== undefined && from !== id && to !== id && belongsTo(from, id, to)
  const isPassedOver = (id: ChordId): boolean =>
    lists.some((list) => list.some((to, i) => isBetween(list[i - 1], id, to)))
  return left.filter((id) => !isPassedOver(id)).length > maxSuccessors
}
