import { describe, expect, test } from 'vitest'
import { Copies, silenceMs } from './copies.test-support.ts'
import { multiPrimary, quorum } from './random-run.test-support.ts'

describe.each([
  ['quorum', quorum],
  ['multi-primary', multiPrimary],
] as const)('%s', (_, style) => {
  const open = (ids = [1, 2, 3]): Copies => new Copies(style, { onPartition: 'continue' }, { ids })

  test.each([
    ['refuse', false, false],
    ['read-only', true, false],
    ['continue', true, true],
  ] as const)('onPartition %s in the minority: reads %s, writes %s', (onPartition, reads, writes) => {
    const copies = open()
    copies.isolate(1)
    const works = (call: () => unknown): boolean => {
      try {
        call()
        return true
      } catch (error) {
        expect(error).toMatchObject({ code: 'unavailable', outcome: 'none' })
        return false
      }
    }
    expect(works(() => copies.get(1, 'k', { onPartition }))).toBe(reads)
    expect(works(() => copies.put(1, 'k', 'v', { onPartition }))).toBe(writes)
    expect(works(() => copies.put(2, 'k', 'v', { onPartition }))).toBe(true)
  })

  test('a read with a bound on staleness needs word from every copy within it', () => {
    const copies = open()
    copies.run(silenceMs)
    copies.isolate(1)
    copies.put(1, 'k', 'v')
    expect(copies.get(2, 'k', { maxStalenessMs: 10_000 })).toBeUndefined()
    expect(() => copies.get(2, 'k', { maxStalenessMs: 100 })).toThrow(/an update from node 1/)
    copies.heal(silenceMs)
    expect(copies.get(2, 'k', { maxStalenessMs: 0 })).toBe('v')
  })

  test('a tombstone stays while a copy is away, however long, and then ends', () => {
    const copies = open()
    copies.put(1, 'k', 'v')
    copies.run(silenceMs)
    copies.isolate(3)
    copies.call(1, 'write', 'k')
    copies.run(30 * silenceMs)
    expect(copies.state(1).tombstones).toBe(1)
    copies.heal()
    expect([1, 2, 3].map((id) => [copies.state(id).get('k'), copies.state(id).bytes])).toEqual(
      Array(3).fill([undefined, 0]),
    )
  })

  test('a write that is delivered after its tombstone has ended stays deleted', () => {
    const copies = open()
    copies.delayMs = () => 20 * silenceMs
    copies.put(1, 'k', 'v')
    copies.delayMs = () => 1
    copies.run(4 * silenceMs)
    copies.call(1, 'write', 'k')
    copies.run(10 * silenceMs)
    expect(copies.state(2).tombstones).toBe(0)
    copies.run(10 * silenceMs)
    expect([1, 2, 3].map((id) => copies.valueAt(id, 'k'))).toEqual([undefined, undefined, undefined])
  })

  test('a delete beats an older write that it has not seen', () => {
    const copies = open()
    copies.isolate(1)
    copies.put(1, 'k', 'v')
    copies.call(2, 'write', 'k')
    copies.heal()
    expect(copies.get(1, 'k')).toBeUndefined()
  })

  test('a missing key tells the causes of deletes, also at a copy that came after their tombstones', () => {
    const copies = open()
    const after = [[9, 1, 5]] as const
    copies.call(1, 'write', 'k', { after })
    copies.heal()
    copies.move([4, 2, 3])
    copies.heal()
    expect(copies.call(4, 'read', 'k')).toMatchObject({ items: [], after })
  })

  test('a move waits for a leaving copy that is cut off, and so keeps what only that one has', () => {
    const copies = open()
    copies.hearsViews = (id) => id !== 1
    copies.isolate(1)
    copies.move([4, 2, 3])
    copies.run(20 * silenceMs)
    copies.put(1, 'k', 'only here')
    expect(copies.isMoving).toBe(true)
    copies.heal()
    expect([copies.isMoving, copies.get(4, 'k')]).toEqual([false, 'only here'])
  })

  test('a copy that leaves serves until the others have its data, and its last write is kept', () => {
    const copies = open([1])
    copies.move([2])
    let last = 0
    expect(() => {
      while (last < 1_000) {
        copies.put(1, 'k', `v${last + 1}`)
        last += 1
      }
    }).toThrow(/moving to another node/)
    copies.heal()
    expect([last > 1, copies.get(2, 'k')]).toEqual([true, `v${last}`])
  })

  test('a copy that was lost is replaced, and sessions forget it', () => {
    const copies = open()
    const { floor } = copies.put(1, 'k', 'v')
    copies.run(10)
    copies.loseDisk(1)
    copies.move([4, 2, 3], [1])
    copies.heal(12 * silenceMs)
    expect(copies.call(4, 'read', 'k', { floor })).toMatchObject({ count: 1, forget: [1] })
  })

  test('a snapshot that is ahead of the journal is not set back by it', () => {
    const copies = open([1])
    copies.put(1, 'k', 'first')
    copies.diskMs = () => 50
    copies.ask(1, copies.request(1, 'write', 'k', { value: Uint8Array.of(0x61) }), () => {})
    copies.run(30)
    copies.ask(1, copies.request(1, 'write', 'k', { value: Uint8Array.of(0x62) }), () => {})
    copies.snapshot(1)
    copies.run(30)
    copies.crash(1)
    copies.start(1)
    expect(copies.get(1, 'k')).toBe('b')
  })

  test('an empty copy does not believe an old view that calls it a holder', () => {
    const copies = open()
    copies.loseDisk(1)
    copies.disks.set(1, { isFounder: false, snapshot: undefined, entries: [] })
    copies.start(1)
    expect(() => copies.get(1, 'k')).toThrow(/catching up/)
  })
})
