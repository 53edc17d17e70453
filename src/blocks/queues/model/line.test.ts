import { expect, test } from 'vitest'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { Draft, type OrderedMap } from './draft.ts'
import { lastPlace, sortable } from './layout.ts'

const sorted = <Row extends readonly [string, string]>(rows: Iterable<Row>) =>
  [...rows].sort(([a], [b]) => (a < b ? -1 : 1))

test('places sort as their numbers do', () => {
  const places = [1 - 2 ** 53, -1_024, -33, -32, -31, -1, 0, 1, 31, 32, 2 ** 53 - 1].map(sortable)
  expect([...new Set(places)].sort()).toEqual(places)
})

test('an index in pages answers as a sorted list, and books every write', () => {
  const random = new SeededRandom(1)
  const [stored, expected] = [new Map<string, string>(), new Map<string, string>()]
  const map: OrderedMap = {
    get: (key) => stored.get(key),
    scan(from, end, limit, isDescending) {
      const rows = sorted(stored).filter(([key]) => key >= from && key < end)
      return (isDescending ? rows.reverse() : rows).slice(0, limit)
    },
  }
  const anyPlace = () => sortable(random.integer(-60, 60))
  for (let round = 0; round < 60 || expected.size > 0; round++) {
    const draft = new Draft(map, '', { writes: 0, chars: 0 })
    const line = draft.line('l/')
    const [from = '', end = ''] = [anyPlace(), round % 3 === 0 ? lastPlace : anyPlace()].sort()
    const within = sorted(expected).filter(([place]) => place >= from && place < end)
    expect(sorted(line.read(from, end, 20, false)).slice(0, 20)).toEqual(within.slice(0, 20))
    expect(sorted(line.read(from, end, 20, true)).slice(-20)).toEqual(within.slice(-20))
    for (let i = 0; i < 15; i++) {
      const [place, after] = [anyPlace(), i % 2 === 0 ? '' : anyPlace()]
      const value = random.integer(0, 59) > round ? 'x'.repeat(random.integer(1, 400)) : undefined
      line.set(place, value)
      if (value === undefined) expected.delete(place)
      else expected.set(place, value)
      expect(line.first(after)).toEqual(sorted(expected).find(([each]) => each > after))
    }
    const booked = -draft.room.writes
    draft.writeLines()
    expect(draft.writes.size).toBeLessThanOrEqual(booked)
    for (const [key, value] of draft.writes) {
      if (value === undefined) stored.delete(key)
      else stored.set(key, value)
    }
  }
  expect(stored.size).toBe(0)
})
