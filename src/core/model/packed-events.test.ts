import { expect, test } from 'vitest'
import type { KeyValue, WatchEvent } from '../contracts/store.ts'
import { KeySpace } from './key-space.ts'
import { eventKey, everyKey, isInRange } from './key-span.ts'

/** Revisions that create, replace and delete 20 keys, after one that has made the history large. */
function wideHistory(valueBytes: number) {
  const keys = new KeySpace()
  for (const bytes of [17 * 1024 * 1024, 0]) {
    keys.put('large', new Uint8Array(bytes), 0)
    keys.commit()
  }
  const revisions: { revision: number; events: readonly WatchEvent[]; kvs: KeyValue[] }[] = []
  const frozen = []
  for (let round = 0; round < 12; round++) {
    for (let i = 0; i < 20; i++) {
      if ((i + round) % 5 === 0) keys.delete(`k${i}`)
      else keys.put(`k${i}`, new Uint8Array(valueBytes + (i % 3)).fill(round), (i % 2) * 2 ** 40)
    }
    const events = keys.commit()?.events ?? []
    revisions.push({ revision: keys.revision, events, kvs: keys.keysIn(everyKey) })
    frozen.push(keys.freeze())
  }
  const unpacked = revisions.filter(
    ({ revision, events }) => keys.history.records(revision)[0]?.events === events,
  )
  return { keys, revisions, frozen, unpacked: unpacked.length }
}

test('a large history packs wide revisions, unless they only create keys or have large values', () => {
  expect(wideHistory(0).unpacked).toBe(2)
  expect(wideHistory(1_000).unpacked).toBe(12)
})

test.each([everyKey, { key: 'k11', end: 'k3' }, { key: 'k9', end: 'k9\0' }, { key: 'a', end: 'k0' }])(
  'packed revisions give the same events and past versions of %o',
  (span) => {
    const { keys, revisions, frozen } = wideHistory(0)
    const isWanted = (key: string) => isInRange(key, span.key, span.end)
    for (const [i, { revision, events, kvs }] of revisions.entries()) {
      const wanted = events.filter((event) => isWanted(eventKey(event)))
      expect([...keys.history.events(span, revision, revision)]).toStrictEqual(wanted)
      expect([...new KeySpace(frozen[i]).history.events(span, revision, Infinity)]).toStrictEqual(wanted)
      expect(keys.range({ ...span, revision }).kvs).toStrictEqual(kvs.filter(({ key }) => isWanted(key)))
      keys.compact(revision)
    }
    expect(keys.historyBytes).toBe(0)
  },
)
