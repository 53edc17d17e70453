import { counted } from '../../../core/base/counted.ts'
import { takeInventory } from '../../inventory/take-inventory.ts'
import type { Althing } from '../../../blocks/althing.ts'
import { parseClusterUrl } from '../../../engines/open/cluster-url.ts'
import { operate } from '../cluster/operate.ts'

/** What the old cluster has beside the store that moves, one line for each. */
export async function clusterLeftovers(
  { raw, world }: Althing,
  url: string,
  newUrl: string,
): Promise<string[]> {
  if (!url.startsWith('althing://')) return []
  const { endpoints, shards, group = shards === undefined ? 'default' : '' } = parseClusterUrl(url)
  const next = newUrl.startsWith('althing://') ? parseClusterUrl(newUrl).endpoints : []
  // Within one cluster, all of this stays in use.
  if (next.some((each) => endpoints.includes(each))) return []
  const { groups, shardedStores, access, unknown } = await takeInventory(raw, {
    without: ['keys', 'topics', 'blobs'],
    operate: (name) => operate(world, url, name, null),
  })
  const how = `migrate it from althing://${endpoints.join(',')}`
  return [
    ...groups.filter((name) => name !== group).map((name) => `group ${name}: ${how}/${name}`),
    ...shardedStores
      .filter((name) => name !== shards?.name)
      .map((name) => `sharded store ${name}: ${how}?shards=${name}`),
    ...(access === undefined
      ? []
      : [
          `${counted(access.users, 'user')}, ${counted(access.roles, 'role')} and ${counted(access.tokens, 'token')}`,
        ]),
    ...unknown.map((part) => `perhaps ${part}`),
  ]
}
