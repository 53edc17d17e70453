import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { type GroupDescriptor, isSettled, released } from './group-descriptor.ts'
import { maxMovesPerNode, type Place, placeGroup, planGroups } from './plan-groups.ts'

const places = (...ids: number[]): Place[] => ids.map((id) => ({ id, isAvailable: true }))

const numbered = (size: number): Place[] => places(...Array.from({ length: size }, (_, i) => i + 1))
/** Members 1, 2, … at `REGION` or `REGION/ZONE`. */
const located = (...texts: string[]): Place[] =>
  texts.map((text, i) => ({
    id: i + 1,
    isAvailable: true,
    region: text.split('/')[0],
    zone: text.split('/')[1],
  }))

/** Creates so many groups, one after the other. */
function created(
  count: number,
  on: readonly Place[],
  replicas = 3,
  {
    prefix = 'g',
    before = [],
    leaderRegion,
  }: { prefix?: string; before?: readonly GroupDescriptor[]; leaderRegion?: string } = {},
): GroupDescriptor[] {
  const groups = [...before]
  while (groups.length < before.length + count) {
    const id = groups.length + 2
    const preference = { name: `${prefix}${id}`, leaderRegion }
    const members = placeGroup(groups, on, replicas, preference)
    groups.push({ id, ...preference, replicas, members, founders: members, placed: members, former: [] })
  }
  return groups
}

/** Plans and carries out until nothing changes. Fails when that has no end. */
function settled(groups: readonly GroupDescriptor[], on: readonly Place[]): GroupDescriptor[] {
  let now = [...groups]
  for (let step = 0; step < 500; step++) {
    const changed = planGroups(now, on)
    if (changed.length === 0) return now
    now = now.map((group) => {
      const next = changed.find(({ id }) => id === group.id) ?? group
      return { ...next, placed: next.members }
    })
  }
  return expect.fail('the plan never comes to rest')
}

const count = (groups: readonly GroupDescriptor[], of: (group: GroupDescriptor) => readonly number[]) => {
  const counts = new Map<number, number>()
  for (const id of groups.flatMap(of)) counts.set(id, (counts.get(id) ?? 0) + 1)
  return counts
}
const spread = (counts: ReadonlyMap<number, number>, on: readonly Place[]): number => {
  const all = on.map(({ id }) => counts.get(id) ?? 0)
  return Math.max(...all) - Math.min(...all)
}

describe('placing', () => {
  test('new groups go where the fewest copies are, and leaders to where the fewest lead', () => {
    const on = places(1, 2, 3, 4, 5)
    const groups = created(50, on)
    expect(groups.every(({ members }) => new Set(members).size === 3)).toBe(true)
    expect(
      spread(
        count(groups, ({ members }) => members),
        on,
      ),
    ).toBeLessThanOrEqual(1)
    expect(
      spread(
        count(groups, ({ members }) => [members[0] as number]),
        on,
      ),
    ).toBeLessThanOrEqual(2)
    expect(planGroups(settled(groups, on), on)).toEqual([])
  })

  test('a small cluster gives as many copies as it has members, and none to those that do not answer', () => {
    expect(placeGroup([], places(1, 2), 3)).toHaveLength(2)
    expect(placeGroup([], [...places(1, 2, 3), { id: 4, isAvailable: false }], 4)).not.toContain(4)
  })
})

describe('planning', () => {
  test('settled groups on the members that there are need nothing', () => {
    const groups = created(9, places(1, 2, 3))
    expect(planGroups(groups, places(1, 2, 3))).toEqual([])
  })

  test('copies of a member that is gone move to others, never back to one that had it, evenly', () => {
    const groups = created(20, places(1, 2, 3, 4))
    const on = places(1, 2, 4, 5)
    const after = settled(groups, on)
    for (const { members, former } of after) {
      expect(members).toHaveLength(3)
      expect(members).not.toContain(3)
      expect(members.some((id) => former.includes(id))).toBe(false)
    }
    expect(
      spread(
        count(after, ({ members }) => members),
        on,
      ),
    ).toBeLessThanOrEqual(2)
    expect(
      spread(
        count(after, ({ members }) => [members[0] as number]),
        on,
      ),
    ).toBeLessThanOrEqual(1)
  })

  test('a member that comes gets its share of copies and of leaders', () => {
    const on = places(1, 2, 3, 4, 5, 6)
    const after = settled(created(30, places(1, 2, 3)), on)
    expect(
      spread(
        count(after, ({ members }) => members),
        on,
      ),
    ).toBeLessThanOrEqual(1)
    expect(
      spread(
        count(after, ({ members }) => [members[0] as number]),
        on,
      ),
    ).toBeLessThanOrEqual(1)
  })

  test('several copies move at a time, but only a few to one member or from one leader', () => {
    for (const [on, moves] of [
      [places(1, 2, 3, 4), maxMovesPerNode],
      [numbered(20), 3 * maxMovesPerNode],
    ] as const) {
      let groups = created(60, places(1, 2, 3))
      for (let look = 0; look < 3; look++) {
        const changed = planGroups(groups, on)
        groups = groups.map((group) => changed.find(({ id }) => id === group.id) ?? group)
        expect(groups.filter((group) => !isSettled(group))).toHaveLength(moves)
      }
    }
  })

  test('a member that has not given up its copy yet gets none, one that has may', () => {
    const [group] = settled(created(1, places(1, 2, 3)), places(1, 2, 4))
    expect(group).toMatchObject({ members: [1, 2, 4], former: [3] })
    expect(settled([group as GroupDescriptor], places(1, 2, 3))[0]?.members).toEqual([1, 2])
    const given = released(group as GroupDescriptor, 3)
    expect(settled([given], places(1, 2, 3))[0]?.members).toEqual([1, 2, 3])
  })

  test('members come and go, and come again: every group always has the copies it wants', () => {
    const sets = [places(1, 2, 3), places(1, 2, 3, 4, 5), places(2, 4, 5), places(1, 3, 5), places(1, 2, 3)]
    let groups = created(12, places(1, 2, 3))
    for (const on of [...sets, ...sets]) {
      groups = settled(groups, on).map((group) => group.former.reduce(released, group))
      expect(groups.every(({ members }) => members.length === 3)).toBe(true)
      expect(
        spread(
          count(groups, ({ members }) => members),
          on,
        ),
      ).toBeLessThanOrEqual(1)
    }
  })

  test('a member that does not answer keeps its copies and its right to lead', () => {
    const groups = created(6, places(1, 2, 3))
    expect(planGroups(groups, [...places(1, 2), { id: 3, isAvailable: false }])).toEqual([])
  })

  test('a group made in a small cluster grows to the copies it wants', () => {
    const [group] = created(1, places(1))
    expect(group?.members).toEqual([1])
    expect(settled(created(1, places(1)), places(1, 2, 3))[0]?.members).toHaveLength(3)
  })

  test('without any member nothing is planned', () => {
    expect(planGroups(created(3, places(1, 2, 3)), [])).toEqual([])
  })
})

const copies = ({ members }: GroupDescriptor) => members
const leader = ({ members }: GroupDescriptor) => members.slice(0, 1)
/** As {@link settled}, and with the members that lose a copy saying so. */
function atRest(groups: readonly GroupDescriptor[], on: readonly Place[]): GroupDescriptor[] {
  const now = settled(groups, on).map((group) => group.former.reduce(released, group))
  return planGroups(now, on).length === 0 ? now : atRest(now, on)
}

describe('balance', () => {
  test('each sharded store is even by itself, and all groups together, at every size', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 3 }),
        fc.array(fc.integer({ min: 3, max: 12 }), { minLength: 1, maxLength: 3 }),
        (stores, sizes) => {
          let groups: GroupDescriptor[] = []
          for (const [i, shards] of stores.entries())
            groups = created(shards, numbered(3), 3, { prefix: `shard:s${i}:`, before: groups })
          for (const on of sizes.map(numbered)) {
            groups = atRest(groups, on)
            expect(spread(count(groups, copies), on)).toBeLessThanOrEqual(1)
            for (const i of stores.keys()) {
              const own = groups.filter(({ name }) => name.startsWith(`shard:s${i}:`))
              expect(spread(count(own, copies), on)).toBeLessThanOrEqual(1)
              expect(spread(count(own, leader), on)).toBeLessThanOrEqual(1)
            }
          }
        },
      ),
      { numRuns: 40 },
    )
  })

  test('a hundred members lead one shard of a hundred each', () => {
    const on = numbered(100)
    const groups = atRest(created(100, on, 3, { prefix: 'shard:s:' }), on)
    expect([spread(count(groups, copies), on), spread(count(groups, leader), on)]).toEqual([0, 0])
  })

  test('growing moves no more copies than the new members get', () => {
    const before = created(36, numbered(3))
    const moved = settled(before, numbered(9)).flatMap(({ former }) => former)
    expect(moved).toHaveLength(6 * 12)
  })

  test('pinned groups stay as they are until one of their members leaves', () => {
    const members = [1, 2, 3]
    const pinned = created(6, places(1, 2, 3)).map((group) => ({ ...group, members, isPinned: true }))
    expect(planGroups(pinned, located('eu', 'eu', 'eu', 'us', 'asia'))).toEqual([])
    const on = places(1, 2, 4, 5, 6, 7)
    expect(spread(count(atRest(pinned, on), copies), on)).toBe(0)
  })
})

describe('regions and zones', () => {
  const nine = located('eu', 'eu', 'eu', 'us', 'us', 'us', 'asia', 'asia', 'asia')
  const where = (on: readonly Place[], ids: readonly number[], part: 'region' | 'zone' = 'region') =>
    ids.map((id) => on[id - 1]?.[part]).sort()

  test('a new group has a copy in each region, however unequal they are', () => {
    const on = located('eu', 'eu', 'eu', 'eu', 'us', 'asia')
    for (const { members } of atRest(created(12, on), on))
      expect(where(on, members)).toEqual(['asia', 'eu', 'us'])
    for (const { members } of created(12, on)) expect(where(on, members)).toEqual(['asia', 'eu', 'us'])
  })

  test('copies that share a region are in different zones', () => {
    const on = located('eu/a', 'eu/a', 'eu/a', 'eu/b', 'eu/b', 'eu/c')
    for (const { members } of created(10, on)) expect(where(on, members, 'zone')).toEqual(['a', 'b', 'c'])
  })

  test('groups made in one region move apart when others join, and are even again', () => {
    const groups = atRest(created(18, nine.slice(0, 3)), nine)
    for (const { members } of groups) expect(where(nine, members)).toEqual(['asia', 'eu', 'us'])
    expect([spread(count(groups, copies), nine), spread(count(groups, leader), nine)]).toEqual([0, 0])
  })

  test('no region has the majority of five copies', () => {
    for (const { members } of atRest(created(7, nine.slice(0, 5), 5), nine))
      expect(where(nine, members).join()).not.toMatch(/(\b\w+),\1,\1/)
  })

  test('naming the region of one member moves nothing', () => {
    const groups = atRest(created(10, numbered(5)), numbered(5))
    expect(planGroups(groups, [...located('eu'), ...places(2, 3, 4, 5)])).toEqual([])
  })

  test('leaders go to the region that is asked for, which gets a copy for that, and are even there', () => {
    for (const replicas of [1, 3]) {
      const asked = created(12, nine, replicas).map((group) => ({ ...group, leaderRegion: 'us' }))
      for (const groups of [atRest(asked, nine), created(12, nine, replicas, { leaderRegion: 'us' })])
        expect(Object.fromEntries(count(groups, leader))).toEqual({ 4: 4, 5: 4, 6: 4 })
    }
  })

  test('a region that is away keeps its copies, and its leaders for when it is back', () => {
    const groups = created(9, nine, 3, { leaderRegion: 'us' })
    const without = nine.map((place) => ({ ...place, isAvailable: place.region !== 'us' }))
    expect(planGroups(groups, without)).toEqual([])
  })

  test('planning comes to rest wherever the members stand, with copies as far apart as can be', async () => {
    const text = fc.tuple(fc.constantFrom('eu', 'us', 'asia', 'af'), fc.constantFrom('a', 'b'))
    await fc.assert(
      fc.property(
        fc.array(text, { minLength: 3, maxLength: 10 }),
        fc.option(fc.constant('us'), { nil: undefined }),
        (texts, leaderRegion) => {
          const on = located(...texts.map((parts) => parts.join('/')))
          const regions = new Set(on.map(({ region }) => region))
          const before = created(15, numbered(3)).map((group) => ({ ...group, leaderRegion }))
          for (const group of atRest(before, on)) {
            expect(new Set(where(on, group.members)).size).toBe(Math.min(3, regions.size))
            if (regions.has(leaderRegion)) expect(where(on, leader(group))).toEqual([leaderRegion])
          }
        },
      ),
      { numRuns: 60 },
    )
  })
})
