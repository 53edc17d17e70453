// The load-balancing algorithms, shared by the gateway and by client-side balancers.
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
  /** Always greater than 0. */
  readonly weight: number
  /** The number of requests and tunnels in flight. */
  readonly load: number
  /** For `least-latency`: how long a reply is expected to take. Default 0: only load counts. */
  readonly latencyMs?: number
}

export interface Balancer {
  /** Returns `undefined` only if there are no candidates. `key` identifies the client: its address for `ip-hash`. */
  pick(candidates: readonly Candidate[], key: string): Candidate | undefined
}

export interface BalancerDependencies {
  readonly random: Pick<Random, 'float'>
  /** For the hash policies: all instances with a weight, even those that are no candidate ({@link placeOnRing}). */
  readonly ring: HashRing
  /** For the hash policies: caps an instance's sessions at this multiple of its fair share. Default: no cap. */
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

/** An instance of this weight gets the ring's standard number of points. */
const weightUnit = 100

// Puts exactly these instances on the hash ring. More points give more even shares, so small weights are scaled up
// until the largest gets at least half the standard number. The scale is a power of two, so that it seldom changes
// when an instance joins or leaves.
export function placeOnRing(ring: HashRing, weights: ReadonlyMap<string, number>): void {
  for (const id of ring.members().keys()) if (!weights.has(id)) ring.remove(id)
  let largest = 0
  for (const weight of weights.values()) largest = Math.max(largest, weight)
  let unit = weightUnit
  while (largest > 0 && largest < unit / 2) unit /= 2
  for (const [id, weight] of weights) ring.add(id, Math.max(0.01, weight / unit))
}

/** Picks the first candidate in the key's ring order, so excluding an instance moves only that instance's keys. */
class ConsistentHashBalancer implements Balancer {
  readonly #dependencies: BalancerDependencies

  constructor(dependencies: BalancerDependencies) {
    this.#dependencies = dependencies
  }

  pick(candidates: readonly Candidate[], key: string): Candidate | undefined {
    const { ring, sessionsOn } = this.#dependencies
    const byId = new Map(candidates.map((candidate) => [candidate.id, candidate]))
    let preferred: Candidate | undefined
    const capacityOf = this.#capacity(candidates)
    for (const id of ring.walk(key)) {
      const candidate = byId.get(id)
      if (candidate === undefined) continue
      preferred ??= candidate
      if (sessionsOn(id) + 1 <= capacityOf(candidate)) return candidate
    }
    return preferred
  }

  /** Each candidate's session limit, by hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2016). */
  #capacity(candidates: readonly Candidate[]): (candidate: Candidate) => number {
    const { loadFactor: factor, sessionsOn } = this.#dependencies
    if (factor === undefined) return () => Number.POSITIVE_INFINITY
    let sessions = 1 // The one that is being placed.
    let weights = 0
    for (const candidate of candidates) {
      sessions += sessionsOn(candidate.id)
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
      const newCredit = (this.#credit.get(candidate.id) ?? 0) + candidate.weight
      credit.set(candidate.id, newCredit)
      total += candidate.weight
      if (best === undefined || newCredit > (credit.get(best.id) as number)) best = candidate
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

/** Picks the cheaper of two random candidates (Mitzenmacher, 2001): near the best choice, without a stampede. */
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

/** Breaks ties at random, or all gateways would pick the same instance first. */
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

/** The load per weight after one more request, so that an idle instance of low weight does not look best. */
function relativeLoad(candidate: Candidate): number {
  return (candidate.load + 1) / candidate.weight
}

/** Estimates the wait as if the requests in flight were served one after another. */
function expectedWait(candidate: Candidate): number {
  return relativeLoad(candidate) * (1 + (candidate.latencyMs ?? 0))
}
