import type { Mutation } from './mutation.ts'

export const placeMutations: readonly Mutation[] = [
  {
    name: 'balance-crowds-a-region',
    file: 'cluster/groups/plan-groups.ts',
    find: 'this.#flawAfter(shift) <= this.#places.flawOf(shift.group.members, shift.group.leaderRegion)',
    replace: 'true',
    source: 'an even load is worth less than a region that can be lost',
    test: 'cluster/groups/plan-groups.test.ts',
  },
  {
    name: 'only-all-groups-are-even',
    file: 'cluster/groups/shares.ts',
    find: "return name.slice(0, name.lastIndexOf(':') + 1)",
    replace: 'return name.slice(0, 0)',
    source: 'a busy store on few nodes is not evened out by an idle one on the others',
    test: 'cluster/groups/plan-groups.test.ts',
  },
  {
    name: 'operators-move-undone',
    file: 'cluster/groups/group-registry.ts',
    find: '{ ...moveTo(group, members), isPinned: true }',
    replace: 'moveTo(group, members)',
    source: 'the balancer would move the copies back at its next look',
    test: 'cluster/groups/places.test.ts',
  },
  {
    name: 'far-member-never-fit-to-lead',
    file: 'cluster/members/pace.ts',
    find: 'this.#wasInTime = !isLate',
    replace: 'this.#wasInTime = false',
    source: 'a far follower is always a round trip of entries behind',
    test: 'cluster/groups/places.test.ts',
  },
  {
    name: 'distance-forgotten',
    file: 'cluster/client/node-load.ts',
    find: 'isDistant ? latencyMs : 0',
    replace: '0',
    source: 'a slow node is tried again after a while, but a far one stays far',
    test: 'cluster/groups/places.test.ts',
  },
  {
    name: 'only-former-copies-asked',
    file: 'blocks/shards/adapters/shard-link.ts',
    find: 'failed.length = 0\n      return undefined',
    replace: 'failed.length = 0',
    source: 'after a cluster has shrunk, none of the copies that a client knew may be left',
    test: 'cluster/groups/moved-shard.test.ts',
  },
]
