import type { SeededRandom } from './seeded-random.ts'

/** The latency, loss and bandwidth of a network link, in one direction. */
export interface LinkConditions {
  /** Whether the link blocks all traffic. */
  readonly isBlocked: boolean
  /** The minimum latency, in milliseconds. */
  readonly delayMsMin: number
  /** The mean of the exponentially distributed latency added to `delayMsMin`, in milliseconds. */
  readonly delayMsMean: number
  /** The probability that a frame is lost. Streams retransmit it after at least 200 ms; datagrams do not. */
  readonly lossRate: number
  /** The probability that a datagram is duplicated. */
  readonly duplicateRate: number
  /** Datagrams only: probability that a frame is held back, so that later ones overtake it. */
  readonly reorderRate: number
  /** The link's bandwidth in bytes per millisecond, or `Infinity` for no limit. */
  readonly bytesPerMs: number
}

/** Changes the conditions of matching links. Rules for the same link are combined. */
export interface NetworkRule {
  /** Selects the sending hosts. */
  readonly from: (host: string) => boolean
  /** Selects the receiving hosts. */
  readonly to: (host: string) => boolean
  /** The conditions to apply to matching links. */
  readonly conditions: Partial<LinkConditions>
}

/** The default link: a lossless LAN with at least 0.1 ms of latency. */
export const defaultLink: LinkConditions = {
  isBlocked: false,
  delayMsMin: 0.1,
  delayMsMean: 0.1,
  lossRate: 0,
  duplicateRate: 0,
  reorderRate: 0,
  bytesPerMs: Number.POSITIVE_INFINITY,
}

const loopback: LinkConditions = { ...defaultLink, delayMsMin: 0.02, delayMsMean: 0.01 }

/** Computes the current conditions, such as delay and loss, of each one-way link in the simulated network. */
export class NetworkLinks {
  base: LinkConditions = defaultLink
  readonly #rules = new Set<NetworkRule>()
  readonly #effective = new Map<string, Map<string, LinkConditions>>()

  /** Activates a network rule. */
  add(rule: NetworkRule): void {
    this.#rules.add(rule)
    this.#effective.clear()
  }

  /** Removes a rule, and returns whether it was active. */
  remove(rule: NetworkRule): boolean {
    this.#effective.clear()
    return this.#rules.delete(rule)
  }

  /** Removes all network rules. */
  removeAll(): void {
    this.#rules.clear()
    this.#effective.clear()
  }

  /** Sets the link conditions that apply before any rules. */
  setBase(base: Partial<LinkConditions>): void {
    this.base = { ...this.base, ...base }
    this.#effective.clear()
  }

  /** Returns the current conditions of the link from one host to another. */
  get(from: string, to: string): LinkConditions {
    let row = this.#effective.get(from)
    if (row === undefined) {
      row = new Map()
      this.#effective.set(from, row)
    }
    let link = row.get(to)
    if (link === undefined) {
      link = from === to ? loopback : this.#compute(from, to)
      row.set(to, link)
    }
    return link
  }

  #compute(from: string, to: string): LinkConditions {
    let link = this.base
    for (const rule of this.#rules) if (rule.from(from) && rule.to(to)) link = combine(link, rule.conditions)
    return link
  }
}

/** Draws the microseconds that a frame is in flight once it has left. */
export function drawDelayUs(link: LinkConditions, random: SeededRandom): number {
  return Math.ceil((link.delayMsMin + random.exponential(link.delayMsMean)) * 1000)
}

/** Draws the microseconds by which losses delay a stream's frame. The retransmission timeout doubles from 200 ms. */
export function drawRetransmissionUs(link: LinkConditions, random: SeededRandom): number {
  let delayUs = 0
  for (let timeoutUs = 200_000; delayUs < 10_000_000 && random.chance(link.lossRate); timeoutUs *= 2)
    delayUs += timeoutUs
  return delayUs
}

function combine(link: LinkConditions, change: Partial<LinkConditions>): LinkConditions {
  const either = (a: number, b: number | undefined): number => 1 - (1 - a) * (1 - (b ?? 0))
  return {
    isBlocked: link.isBlocked || change.isBlocked === true,
    delayMsMin: link.delayMsMin + (change.delayMsMin ?? 0),
    delayMsMean: link.delayMsMean + (change.delayMsMean ?? 0),
    lossRate: either(link.lossRate, change.lossRate),
    duplicateRate: either(link.duplicateRate, change.duplicateRate),
    reorderRate: either(link.reorderRate, change.reorderRate),
    bytesPerMs: Math.min(link.bytesPerMs, change.bytesPerMs ?? Number.POSITIVE_INFINITY),
  }
}
