import type { View } from '../directory.ts'

export interface Moves {
  readonly claim: readonly number[]
  readonly release: readonly number[]
}

/** A joining host gets its share in steps of an eighth of all partitions, so that few actors must wake at once. */
const stepCount = 8

// Decides which partitions one host claims or releases next, to even them out. Hosts with the same view agree, so
// they do not compete. Only free partitions, pinned ones and those beyond a host's share move.
export function planMoves(view: View, self: string): Moves {
  const { owners } = view
  const hosts = view.hosts.filter(({ isLeaving }) => isLeaving !== true)
  const owned = new Map(hosts.map(({ id }) => [id, [] as number[]]))
  // A pin names the host that a partition must move to. Those moves come first.
  const pins = new Map([...(view.pins ?? [])].filter(([, id]) => owned.has(id)))
  const pinned = [...pins.keys()]
  const forced = {
    claim: pinned.filter((each) => pins.get(each) === self && owners[each] === undefined),
    release: pinned.filter((each) => pins.get(each) !== self && owners[each]?.host.id === self),
  }
  if (forced.claim.length + forced.release.length > 0) return forced
  const free: number[] = []
  for (const [partition, owner] of owners.entries()) {
    if (pins.has(partition)) owned.get(pins.get(partition) as string)?.unshift(partition)
    else if (owner === undefined) free.push(partition)
    else owned.get(owner.host.id)?.push(partition)
  }
  let releasesLeft = free.length > 0 ? 0 : Math.ceil(owners.length / stepCount)
  // Play through the older hosts' moves first, to see what they leave for this one.
  for (const [rank, { id }] of hosts.entries()) {
    const share = Math.floor(owners.length / hosts.length) + (rank < owners.length % hosts.length ? 1 : 0)
    const current = owned.get(id) ?? []
    const claim = free.splice(0, Math.max(0, share - current.length))
    const release = current
      .slice(share)
      .filter((each) => !pins.has(each))
      .slice(0, releasesLeft)
    if (id === self) return { claim, release }
    releasesLeft -= release.length
  }
  return { claim: [], release: [] }
}
