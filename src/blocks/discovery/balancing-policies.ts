import type { Random } from '../../core/contracts/world.ts'
import type { HashRing } from '../../protocols/ring/hash-ring.ts'

/** How an instance is chosen for a new session, or for each request when sessions are off. */
export const balancerNames = [
  'consistent-hash',
  'round-robin',
  'random',
  'two-choices',
  'least-connections',
  'least-latency',
  'ip-hash',
] as const

export type BalancerName = (typeof balancerNames)[number]

export interface Candidate {
  readonly id: string
  /** > 0. */
  readonly weight: number
  /** Requests and tunnels under way. */
  readonly load: number
  /** For `least-latency`: how long a reply is expected to take. Default 0: only load counts. */
  readonly latencyMs?: number
}

export interface Balancer {
  /** One of `candidates`; `undefined` only when there is none. `key` is the client's: with `ip-hash` its address. */
  pick(candidates: readonly Candidate[], key: string): Candidate | undefined
}

export interface BalancerDependencies {
  readonly random: Pick<Random, 'float'>
  /** For `consistent-hash` and `ip-hash`: holds every instance that has a weight, candidate or not ({@link placeOnRing}). */
  readonly ring: HashRing
  /** For the same: bound each instance's sessions to this multiple of its fair share. Default: not bounded. */
  readonly loadFactor?: number
  readonly sessionsOn: (instanceId: string) => number
}

export function createBalancer(name: BalancerName, dependencies: BalancerDependencies): Balancer {
  switch (name) {
    case 'consistent-hash':
    case 'ip-hash':
      return new ConsistentHashBalancer(dependencies)
    case 'round-robin':
      return new RoundRobinBalancer()
    case 'random':
      return { pick: (candidates) => pickWeighted(candidates, dependencies.random) }
    case 'two-choices':
      return { pick: (candidates) => pickOfTwo(candidates, dependencies.random, relativeLoad) }
    case 'least-latency':
      return { pick: (candidates) => pickOfTwo(candidates, dependencies.random, expectedWait) }
    case 'least-connections':
      return { pick: (candidates) => pickLeastLoaded(candidates, dependencies.random) }
  }
}

/** Of this weight an instance has all points of a member of the ring. */
const weightUnit = 100

/**
 * These instances, and no others, stand on the ring. Shares are as even as there are points, so where all weights are small, such as 1 for each, they count for more:
 * the largest for half to all of a member's points. In steps of two, so that an instance that comes or goes seldom changes what the others count for.
 */
export function placeOnRing(ring: HashRing, weights: ReadonlyMap<string, number>): void {
  for (const id of ring.members().keys()) if (!weights.has(id)) ring.remove(id)
  let largest = 0
  for (const weight of weights.values()) largest = Math.max(largest, weight)
  let unit = weightUnit
  while (largest > 0 && largest < unit / 2) unit /= 2
  for (const [id, weight] of weights) ring.add(id, Math.max(0.01, weight / unit))
}

/** The first candidate in the key's ring order, so that an instance that is no candidate passes on its own keys only. */
class ConsistentHashBalancer implements Balancer {
  readonly #ring: HashRing
  readonly #loadFactor: number | undefined
  readonly #sessionsOn: (instanceId: string) => number

  constructor(dependencies: BalancerDependencies) {
    this.#ring = dependencies.ring
    this.#loadFactor = dependencies.loadFactor
    this.#sessionsOn = dependencies.sessionsOn
  }

  pick(candidates: readonly Candidate[], key: string): Candidate | undefined {
    const byId = new Map(candidates.map((candidate) => [candidate.id, candidate]))
    let preferred: Candidate | undefined
    const capacityOf = this.#capacity(candidates)
    for (const id of this.#ring.walk(key)) {
      const candidate = byId.get(id)
      if (candidate === undefined) continue
      preferred ??= candidate
      if (this.#sessionsOn(id) + 1 <= capacityOf(candidate)) return candidate
    }
    return preferred
  }

  /** Bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2016) over the candidates. */
  #capacity(candidates: readonly Candidate[]): (candidate: Candidate) => number {
    const factor = this.#loadFactor
    if (factor === undefined) return () => Number.POSITIVE_INFINITY
    let sessions = 1
    let weights = 0
    for (const candidate of candidates) {
      sessions += this.#sessionsOn(candidate.id)
      weights += candidate.weight
    }
    return (candidate) => Math.ceil((factor * sessions * candidate.weight) / weights)
  }
}

/** Smooth weighted round robin (as in nginx): with weights 5, 1, 1 it gives a a b a c a a, never five in a row. */
class RoundRobinBalancer implements Balancer {
  #credit = new Map<string, number>()

  pick(candidates: readonly Candidate[]): Candidate | undefined {
    const credit = new Map<string, number>()
    let total = 0
    let best: Candidate | undefined
    for (const candidate of candidates) {
      const own = (this.#credit.get(candidate.id) ?? 0) + candidate.weight
      credit.set(candidate.id, own)
      total += candidate.weight
      if (best === undefined || own > (credit.get(best.id) as number)) best = candidate
    }
    if (best !== undefined) credit.set(best.id, (credit.get(best.id) as number) - total)
    this.#credit = credit
    return best
  }
}

function pickWeighted(
  candidates: readonly Candidate[],
  random: Pick<Random, 'float'>,
): Candidate | undefined {
  let total = 0
  for (const candidate of candidates) total += candidate.weight
  let left = random.float() * total
  for (const candidate of candidates) {
    left -= candidate.weight
    if (left < 0) return candidate
  }
  return candidates.at(-1)
}

/** The cheaper of two drawn at random (Mitzenmacher, 2001): close to the best choice, without everybody making it at once. */
function pickOfTwo(
  candidates: readonly Candidate[],
  random: Pick<Random, 'float'>,
  costOf: (candidate: Candidate) => number,
): Candidate | undefined {
  const first = pickWeighted(candidates, random)
  if (first === undefined || candidates.length === 1) return first
  const second = pickWeighted(
    candidates.filter((candidate) => candidate !== first),
    random,
  ) as Candidate
  return costOf(second) < costOf(first) ? second : first
}

/** Ties are broken at random: else all gateways would load the same instance first. */
function pickLeastLoaded(
  candidates: readonly Candidate[],
  random: Pick<Random, 'float'>,
): Candidate | undefined {
  const least = Math.min(...candidates.map(relativeLoad))
  return pickWeighted(
    candidates.filter((candidate) => relativeLoad(candidate) === least),
    random,
  )
}

/** As it would be with one more: so an idle instance of little weight is not taken for the best. */
function relativeLoad(candidate: Candidate): number {
  return (candidate.load + 1) / candidate.weight
}

/** Requests under way count as if they were served one after the other. */
function expectedWait(candidate: Candidate): number {
  return relativeLoad(candidate) * (1 + (candidate.latencyMs ?? 0))
}
