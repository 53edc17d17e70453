import { expect, onTestFinished, test, vi } from 'vitest'
import { SeededRandom } from '../../load/seeded-random.ts'
import { type Delivery, FanOut, keptEvents } from './fan-out.ts'
import { replayMs, Subscription } from './subscription.ts'

/** A relay and a worker, with a network between them. The version of an event is its position. */
class Pair {
  readonly authors: string[] = []
  readonly wanted = new Set<string>()
  readonly deliveries: Delivery[] = []
  /** Like a worker, it drops the events of authors that it does not follow at that moment. */
  readonly heard = new Set<number>()
  relay = new FanOut()
  travel = async (): Promise<unknown> => undefined
  readonly subscription = new Subscription({
    poll: async (poll) => {
      await this.travel()
      const delivery = await this.relay.poll(poll)
      await this.travel()
      return delivery
    },
    authors: () => this.wanted,
    pageSubjects: () => [],
    deliver: (delivery) => {
      this.deliveries.push(delivery)
      for (const each of delivery.events)
        if (this.wanted.has(each.author) && 'version' in each) this.heard.add(each.version)
    },
  })

  constructor() {
    this.relay.begin(0)
  }

  set(author: string, isWanted: boolean): void {
    this.wanted[isWanted ? 'add' : 'delete'](author)
    this.subscription.set(author, isWanted)
  }

  publish(author: string): number {
    const version = this.authors.push(author) - 1
    this.relay.take({ author, version }, version)
    return version
  }

  moveRelay(): void {
    this.relay.close()
    this.relay = new FanOut()
    this.relay.begin(0)
    for (const [version, author] of this.authors.entries()) this.relay.take({ author, version }, version)
  }
}

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'a worker gets all events of its authors and others only while it has very many, despite delays, losses and moves (seed %i)',
  async (seed) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'], now: 0 })
    onTestFinished(() => void vi.useRealTimers())
    const [random, pair] = [new SeededRandom(seed), new Pair()]
    const hasCrowd = seed % 2 === 0
    let isOver = false
    pair.travel = () =>
      new Promise((resolve, reject) =>
        setTimeout(random.below(10) === 0 ? reject : resolve, random.below(200)),
      )
    const receive = (): unknown => isOver || pair.subscription.receive().then(receive, receive)
    receive()
    const times: number[] = []
    const wantedSince = new Map<string, number>()
    for (let step = 0; step < 600; step++) {
      if (hasCrowd && (step === 100 || step === 350))
        for (let i = 0; i < 6_000; i++) pair.set(`crowd${i}`, step === 100)
      const author = `a${Math.floor(step / 10) + random.below(3)}`
      times[pair.publish(random.below(4) === 0 ? 'stranger' : author)] = Date.now()
      if (random.below(5) === 0) {
        pair.set(author, !pair.wanted.has(author))
        wantedSince.set(author, pair.wanted.has(author) ? Date.now() : Infinity)
      }
      if (random.below(40) === 0) pair.moveRelay()
      await vi.advanceTimersByTimeAsync(random.below(200))
    }
    await vi.advanceTimersByTimeAsync(10_000)
    isOver = true
    const { heard, authors } = pair
    const due = authors.flatMap((author, at) =>
      (times[at] as number) > (wantedSince.get(author) ?? Infinity) - replayMs ? at : [],
    )
    expect(due.length).toBeGreaterThan(50)
    expect(due.filter((at) => !heard.has(at))).toEqual([])
    const unwanted = pair.deliveries.flatMap(({ events }) =>
      events.filter(({ author }) => !wantedSince.has(author)),
    )
    expect(unwanted.length > 0).toBe(hasCrowd)
    expect(unwanted.filter((each) => 'version' in each && (each.version < 50 || each.version > 500))).toEqual(
      [],
    )
    expect(pair.deliveries.filter(({ hasGap }) => hasGap)).toEqual([])
  },
)

test('many subjects and events travel in several polls', async () => {
  const pair = new Pair()
  for (let i = 0; i < 12_000; i++) pair.set(`a${i}`, true)
  for (let i = 0; i < 12_000; i += 7) pair.publish(`a${i}`)
  pair.relay.close()
  for (let i = 0; i < 3; i++) await pair.subscription.receive()
  expect(pair.heard.size).toBe(pair.authors.length)
})

test.each([
  [2 * keptEvents - 1, false],
  [2 * keptEvents, true],
])('a worker that is %i events behind is told of a gap: %s', async (count, hasGap) => {
  const pair = new Pair()
  pair.set('ada', true)
  await pair.subscription.receive()
  for (let i = 0; i < count; i++) pair.publish('ada')
  await pair.subscription.receive()
  expect([pair.deliveries.some((each) => each.hasGap), pair.heard.size < count]).toEqual([hasGap, hasGap])
})
