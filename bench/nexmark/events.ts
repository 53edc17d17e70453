// An auction site, after the NEXMark benchmark (Tucker and others): of 50 events, 1 is a person, 3 are auctions and 46 are bids.
import { textHash } from '../../src/core/base/text-hash.ts'

export interface Person {
  readonly id: number
  readonly name: string
  readonly city: string
  readonly state: string
  readonly at: number
  readonly extra: string
}

export interface Auction {
  readonly id: number
  readonly seller: number
  readonly category: number
  readonly at: number
  readonly extra: string
}

export interface Bid {
  readonly auction: number
  readonly bidder: number
  readonly price: number
  readonly at: number
  readonly extra: string
}

export interface Tables {
  readonly person: Person
  readonly auction: Auction
  readonly bid: Bid
}

export const tables = ['person', 'auction', 'bid'] as const
/** No event is further out of order, so none is late on either side. */
export const maxDelaySeconds = 4

const startMs = Date.UTC(2024, 0, 1)
const eventsPerSecond = 2_000
/** Coarse times and prices, so that events meet the edges of windows and sessions, and the highest bids tie. */
const [tickMs, priceStep] = [50, 25]
const states = ['AZ', 'CA', 'ID', 'OR', 'WA', 'WY']
const cities = ['Bend', 'Boise', 'Cheyenne', 'Phoenix', 'San José', 'Seattle']
const letters = Array.from({ length: 4_096 }, (_, i) => (textHash(String(i)) >>> 0).toString(36)).join('')

/** The same for each call. As JSON, a person has about 200 bytes, an auction 500 and a bid 100. */
export function eventAt(index: number): { [Name in keyof Tables]: [Name, Tables[Name]] }[keyof Tables] {
  let draws = 0
  const below = (limit: number): number => (textHash(String(index), ++draws) >>> 0) % limit
  const text = (length: number): string => letters.slice(index % 20_000).slice(0, length)
  const [round, place] = [Math.floor(index / 50), index % 50]
  const delayMs = below(10) === 0 ? below(3_000) : 0
  const at = startMs + tickMs * Math.floor(((1_000 * index) / eventsPerSecond - delayMs) / tickMs)
  // Some ids are of people and auctions that come a little later.
  const recent = (newest: number, span: number): number => Math.max(0, newest + 10 - below(span))
  const hot = (newest: number): number => newest - (newest % 100)
  const person = (): number => (below(4) > 0 ? hot(round) : recent(round, 1_000))
  if (place === 0) {
    const [city = '', state = ''] = [cities[below(6)], states[below(6)]]
    return ['person', { id: round, name: `Person ${below(1e6)}`, city, state, at, extra: text(100) }]
  }
  if (place <= 3)
    return [
      'auction',
      { id: 3 * round + place, seller: person(), category: 10 + below(5), at, extra: text(430) },
    ]
  const auction = below(2) > 0 ? hot(3 * round) : recent(3 * round, 100)
  return ['bid', { auction, bidder: person(), price: priceStep * (1 + below(20_000)), at, extra: text(25) }]
}
