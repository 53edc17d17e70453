import { expect, test } from 'vitest'
import { type Places, SharedPlaces } from './shared-places.ts'

/** In [0, 1), the same in each run. */
function seeded(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}

const bounds = { maxPlaces: 1_000, renewMs: 1_000 }

/** One of several gateways on a common log, each of which reads it at its own pace. */
class Reader {
  readonly places = new SharedPlaces(bounds, () => {})
  /** Where this gateway has each session. */
  readonly sessions = new Map<string, string>()
  #read = 0

  move(key: string, instanceId: string): void {
    this.sessions.set(key, instanceId)
    this.places.offer(key, instanceId)
  }

  hear(log: readonly { readonly batch: string; readonly places: Places }[]): boolean {
    const message = log[this.#read]
    if (message === undefined) return false
    this.#read += 1
    for (const [key, instanceId] of this.places.hear(message.batch, message.places, 0))
      this.sessions.set(key, instanceId)
    return true
  }
}

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'gateways that move the same sessions at the same time agree in the end (seed %d)',
  (seed) => {
    const random = seeded(seed)
    const among = (count: number): number => Math.floor(random() * count)
    const readers = Array.from({ length: 4 }, () => new Reader())
    const log: { readonly batch: string; readonly places: Places }[] = []
    /** Sent, and not yet in the log. */
    const underWay: { readonly reader: Reader; readonly batch: string; readonly places: Places }[] = []
    const send = (reader: Reader, batch: string): void => {
      const places = reader.places.take(batch, 3)
      if (places !== undefined) underWay.push({ reader, batch, places })
    }
    const arrive = (): void => {
      const [message] = underWay.splice(among(underWay.length), 1)
      if (message === undefined) return
      // Some are lost, some arrive though their sender was told of a failure.
      const fate = random()
      if (fate < 0.2) message.reader.places.failed(message.batch)
      if (fate > 0.1) log.push(message)
    }
    for (let i = 0; i < 2_000; i++) {
      const reader = readers[among(readers.length)] as Reader
      const step = random()
      if (step < 0.2) reader.move(`key ${among(10)}`, `worker ${among(5)}`)
      else if (step < 0.4) send(reader, `message ${i}`)
      else if (step < 0.6) arrive()
      else reader.hear(log)
    }
    for (let i = 0; readers.some(({ places }) => places.hasOffers) || underWay.length > 0; i++) {
      for (const [at, reader] of readers.entries()) {
        send(reader, `last ${i} of ${at}`)
        while (reader.hear(log));
      }
      arrive()
    }
    for (const reader of readers) while (reader.hear(log));
    const [first, ...others] = readers.map(({ sessions }) => [...sessions].toSorted())
    expect(first).toHaveLength(10)
    for (const other of others) expect(other).toEqual(first)
  },
)

test('past the bound no more is told, and what is known can still change', () => {
  const places = new SharedPlaces({ maxPlaces: 2, renewMs: 1_000 }, () => {})
  for (const key of ['a', 'b', 'c']) places.offer(key, 'worker-1')
  places.offer('a', 'worker-2')
  expect(places.take('message', 10)).toEqual(
    new Map([
      ['a', 'worker-2'],
      ['b', 'worker-1'],
    ]),
  )
})

test('what has expired is forgotten, unless it was told again', () => {
  const places = new SharedPlaces(bounds, () => {})
  places.hear(
    'first',
    new Map([
      ['a', 'worker-1'],
      ['b', 'worker-1'],
    ]),
    0,
  )
  places.hear('second', new Map([['a', 'worker-1']]), 500)
  places.forget('first')
  expect([places.find('a'), places.find('b')]).toEqual(['worker-1', undefined])
  expect(places.isKnown('a', 'worker-1', 1_499)).toBe(true)
  expect(places.isKnown('a', 'worker-1', 1_500)).toBe(false)
})
