import { counted } from '../../../core/base/counted.ts'
import { takeInventory } from '../../inventory/take-inventory.ts'
import type { Althing } from '../../../blocks/althing.ts'
import { parseClusterUrl } from '../../../engines/open/cluster-url.ts'
import { operate } from '../cluster/operate.ts'

/** Describes what a migration leaves behind in the old cluster: other groups, sharded stores and users. */
export async function clusterLeftovers(
  { raw, world }: Althing,
  url: string,
  newUrl: string,
): Promise<string[]> {
  if (!url.startsWith('althing://')) return []
  const { endpoints, shards, group = shards === undefined ? 'default' : '' } = parseClusterUrl(url)
  const newEndpoints = newUrl.startsWith('althing://') ? parseClusterUrl(newUrl).endpoints : []
  // Within one cluster, all of this stays in use.
  if (newEndpoints.some((each) => endpoints.includes(each))) return []
  const { groups, shardedStores, access, unknown } = await takeInventory(raw, {
    without: ['keys', 'topics', 'blobs'],
    operate: (name) => operate(world, url, name, null),
  })
  const advice = `migrate it from althing://${endpoints.join(',')}`
  return [
    ...groups.filter((name) => name !== group).map((name) => `group ${name}: ${advice}/${name}`),
    ...shardedStores
      .filter((name) => name !== shards?.name)
      .map((name) => `sharded store ${name}: ${advice}?shards=${name}`),
    ...(access === undefined
      ? []
      : [
          `${counted(access.users, 'user')}, ${counted(access.roles, 'role')} and ${counted(access.tokens, 'token')}`,
        ]),
    ...unknown.map((part) => `perhaps ${part}`),
  ]
}
