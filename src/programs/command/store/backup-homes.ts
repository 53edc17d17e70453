// Keeps a cluster's backup consistent when actors have homes: further stores, which are other groups here.
import type { BackupGap } from '../../../cluster/backup/backup-format.ts'
import type { ClusterStoreOptions } from '../../../cluster/client/cluster-client.ts'
import { asAlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { connectCluster } from '../../../engines/cluster/cluster-store.ts'
import type { BackupSource } from './backup-plan.ts'
import { loadHomesPlugin } from '../../load-plugins.ts'
import type { FreezeGroup } from '../../../server/backup/backup-types.ts'

interface Options {
  readonly world: World
  readonly client: ClusterStoreOptions
  readonly sources: readonly BackupSource[]
  readonly all: boolean
}

interface Group extends BackupSource {
  readonly store: Store
}

/** Begins ("freezes") the backups of each store and its homes at one moment. A failure is returned as a gap. */
export async function freezeHomes(options: Options, freeze: FreezeGroup): Promise<BackupGap[]> {
  const { world, client, sources } = options
  const groups = sources.map((each): Group => {
    const group = each.group === 1 ? undefined : each.name
    return { ...each, store: connectCluster(world, { ...client, group, timeoutMs: 10_000 }, {}) }
  })
  const gaps: BackupGap[] = []
  for (const main of groups) {
    try {
      gaps.push(...(await freezeWithHomes(options, main, groups, freeze)))
    } catch (error) {
      const part = `group ${main.name} in step with its homes (${asAlthingError(error).message})`
      gaps.push({ part, reason: 'unreadable' })
    }
  }
  await Promise.all(groups.map(({ store }) => store.close()))
  return gaps
}

async function freezeWithHomes(
  { world, all }: Options,
  main: Group,
  groups: readonly Group[],
  freeze: FreezeGroup,
): Promise<BackupGap[]> {
  const plugin = await loadHomesPlugin()
  const homes = await plugin.list(main.store).catch((error: unknown) => {
    // A backup needs only the permission `admin`, which may not include reading keys.
    if (!isAlthingError(error, 'permission-denied')) throw error
    if (groups.length > 1)
      process.stderr.write(
        `althing: without permission to read group ${main.name}, the backup cannot check it for actors with homes\n`,
      )
    return []
  })
  const groupByHome = new Map<string, Group>()
  const gaps: BackupGap[] = []
  for (const home of homes) {
    const holdsHome = await Promise.all(groups.map(({ store }) => home.isIn(store)))
    const group = groups.find((_, i) => holdsHome[i])
    if (group === undefined)
      gaps.push({
        part: `${home.title} (${all ? '' : 'omit --group, and '}see --exec)`,
        reason: all ? 'elsewhere' : 'asked',
      })
    else groupByHome.set(home.name, group)
  }
  if (homes.length === 0 || gaps.length > 0) return gaps
  const groupOf = (name: string): Group => {
    const group = groupByHome.get(name)
    if (group === undefined) throw refusal('unavailable', `the home '${name}' was added during the backup`)
    return group
  }
  await plugin.whilePaused(
    { world, store: main.store, openHome: async (name) => groupOf(name).store },
    async (names) => {
      for (const { group } of new Set([...names.map(groupOf), main])) await freeze(group)
    },
  )
  return []
}
