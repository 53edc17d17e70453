// How the members of a replicated cache find each other: the membership tag `cache/NAME` holds the cache's address.
import type { Membership } from '../../membership/membership.ts'

export const cacheTagPrefix = 'cache/'
/** This tag is present if the member's caches accept pre-shared TLS keys. */
const tlsTag = 'cache-tls'

/** The other members' addresses for a cache, and whether each accepts TLS. */
export function peersOf(members: Membership, tag: string): Map<string, boolean> {
  const peers = new Map<string, boolean>()
  for (const { id, tags } of members.live()) {
    const address = tags[tag]
    if (id !== members.self.id && address !== undefined) peers.set(address, tlsTag in tags)
  }
  return peers
}

/** Publishes the address, or withdraws it. Keeps the application's own tags. Throws as `setTags` does. */
export function announce(
  members: Membership,
  tag: string,
  address: string | undefined,
  hasTls: boolean,
): void {
  const { [tag]: announced, [tlsTag]: mark, ...others } = members.self.tags
  if (announced === address) return
  const tags = address === undefined ? others : { ...others, [tag]: address }
  const isMarked =
    (hasTls || mark !== undefined) && Object.keys(tags).some((name) => name.startsWith(cacheTagPrefix))
  try {
    members.setTags(isMarked ? { ...tags, [tlsTag]: '1' } : tags)
  } catch {
    // The TLS tag may not fit. Frames are encrypted with the secret anyway.
    members.setTags(tags)
  }
}
